/**
 * What the key-value machine does beyond one key: numbers of items, counters, transactions, range
 * deletes, leases, and the history of it all.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import {
  type Comparison,
  DELETED_KEYS_MAX,
  decodeKvEvent,
  decodeKvGot,
  decodeKvList,
  decodeKvResult,
  decodeLeaseList,
  decodeLeaseResult,
  decodeRangeDeleteResult,
  decodeTransactionResult,
  encodeKvOperation,
  encodeKvQuery,
  encodeMultiKeyOperation,
  type ItemQuery,
  type KvItem,
  type KvOperation,
  type KvResult,
  type LeaseOperation,
  type MultiKeyOperation,
  rangeOf,
  type TransactionStep,
} from '../../../../protocol/protocol.ts'

const condition = { type: 'none' } as const

function utf8(text: string): Uint8Array {
  return new TextEncoder().encode(text)
}

function text(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes)
}

function put(key: string, value = '', more: { lease?: number; mediaType?: string } = {}) {
  return { type: 'put', key: utf8(key), value: utf8(value), condition, ...more } as const
}

function remove(key: string): KvOperation {
  return { type: 'delete', key: utf8(key), condition }
}

function increment(key: string, step: string): KvOperation {
  return { type: 'increment', key: utf8(key), value: utf8(step), condition }
}

function query(key: string): ItemQuery {
  return { type: 'get', key: utf8(key) }
}

function deleteRange(prefix: string) {
  return { type: 'deleteRange', ...rangeOf(utf8(prefix)) } as const
}

function run(machine: KvMachine, operation: KvOperation): KvResult {
  return decodeKvResult(machine.apply(encodeKvOperation(operation)))
}

function lease(machine: KvMachine, operation: LeaseOperation) {
  return decodeLeaseResult(machine.apply(encodeMultiKeyOperation(operation)))
}

function transact(
  machine: KvMachine,
  parts: { if?: Comparison[]; do?: TransactionStep[]; else?: TransactionStep[] },
) {
  const transaction = { type: 'transaction', if: [], do: [], else: [], ...parts } as const
  return decodeTransactionResult(machine.apply(encodeMultiKeyOperation(transaction)))
}

function get(machine: KvMachine, key: string): KvItem | null {
  return decodeKvGot(machine.query(encodeKvQuery(query(key))))
}

function keys(machine: KvMachine): string {
  const list = { type: 'list', prefix: utf8(''), after: null, limit: 1000, keysOnly: true } as const
  const { items } = decodeKvList(machine.query(encodeKvQuery(list)))
  return items.map(({ key }) => text(key)).join(' ')
}

/**
 * `+key=value@revision` for a put, `-key@revision` for a delete, with what was there before in
 * brackets.
 */
function history(machine: KvMachine, from = 1): string {
  const changes = machine.changesFrom(from)
  if (changes === null) return 'compacted'
  const shown = [...changes].map(({ event }) => {
    const { type, item, previous } = decodeKvEvent(event)
    const before = previous === null ? '' : `(${text(previous.value)}@${previous.revision})`
    const after = type === 'put' ? `+${text(item.key)}=${text(item.value)}` : `-${text(item.key)}`
    return `${after}@${item.revision}${before}`
  })
  return shown.join(' ')
}

function restored(machine: KvMachine): KvMachine {
  const restorer = machine.restorer()
  for (const piece of machine.clone().pieces()) restorer.write(piece.slice())
  return restorer.finish()
}

const test = suite('key-value machine, beyond one key')

test('an item knows when it was made, and how often it was written since', () => {
  const machine = new KvMachine()
  run(machine, put('other'))
  run(machine, put('k', 'a', { mediaType: 'text/plain' }))
  run(machine, { type: 'append', key: utf8('k'), value: utf8('b'), condition })
  const numbers = { revision: 3, createRevision: 2, version: 2, lease: 0, mediaType: 'text/plain' }
  assert.equal(get(machine, 'k'), { key: utf8('k'), value: utf8('ab'), ...numbers })
  run(machine, put('k', 'c'))
  assert.is(get(machine, 'k')?.mediaType, '')
  run(machine, remove('k'))
  run(machine, put('k', 'd'))
  const { revision, createRevision, version } = get(machine, 'k') ?? {}
  assert.equal([revision, createRevision, version], [6, 6, 1])
})

test('a counter', () => {
  const machine = new KvMachine()
  const steps: [step: string, count: number][] = [
    ['5', 5],
    ['-7', -2],
    ['0', -2],
    ['9007199254740991', 9007199254740989],
  ]
  for (const [step, count] of steps) assert.is(run(machine, increment('n', step)).count, count)
  assert.is(text(get(machine, 'n')?.value ?? utf8('')), '9007199254740989')
  const tooLarge = run(machine, increment('n', '3'))
  assert.equal(tooLarge, { succeeded: false, revision: 4, existed: true, refused: 'not-a-number' })
  run(machine, put('n', '007'))
  assert.is(run(machine, increment('n', '1')).refused, 'not-a-number')
  for (const step of ['', '1.5', '1e3', '+1', '-0', '01', '99999999999999999']) {
    assert.is(run(machine, increment('n', step)).refused, 'malformed', step)
  }
  assert.is(machine.revision, 5)
})

test('each comparison, for a key that is there and for one that is not', () => {
  const machine = new KvMachine()
  const { lease: id } = lease(machine, { type: 'grantLease', ttlMs: 1000 })
  run(machine, put('k', 'm'))
  run(machine, put('k', 'm', { lease: id }))
  const table: [
    key: string,
    target: string,
    relation: string,
    operand: string | number,
    holds: boolean,
  ][] = [
    ['k', 'value', '=', 'm', true],
    ['k', 'value', '!=', 'm', false],
    ['k', 'value', '<', 'n', true],
    ['k', 'value', '>', 'm', false],
    ['k', 'revision', '=', 2, true],
    ['k', 'revision', '>', 2, false],
    ['k', 'createRevision', '=', 1, true],
    ['k', 'createRevision', '<', 1, false],
    ['k', 'version', '=', 2, true],
    ['k', 'lease', '=', id, true],
    ['k', 'lease', '!=', 0, true],
    ['none', 'value', '=', '', false],
    ['none', 'value', '!=', 'm', false],
    ['none', 'version', '=', 0, true],
    ['none', 'revision', '<', 1, true],
  ]
  for (const [key, target, relation, operand, holds] of table) {
    const value = typeof operand === 'string' ? utf8(operand) : operand
    const comparison = { key: utf8(key), target, relation, operand: value } as Comparison
    const { succeeded } = transact(machine, { if: [comparison] })
    assert.is(succeeded, holds, `${key}.${target} ${relation} ${operand}`)
  }
})

test('a transaction changes everything at one revision, and its queries see what was there before', () => {
  const machine = new KvMachine()
  for (const key of ['a', 'b/1', 'b/2', 'c']) run(machine, put(key, key))
  const isThere = { key: utf8('a'), target: 'version', relation: '>', operand: 0 } as const
  const isAbsent = { ...isThere, relation: '=' } as const
  const steps = [
    query('a'),
    put('a', 'new'),
    deleteRange('b/'),
    increment('n', '2'),
    query('a'),
    remove('x'),
  ]
  const done = transact(machine, { if: [isThere], do: steps, else: [put('no')] })
  assert.equal([done.succeeded, done.revision, done.results.length], [true, 5, 6])
  const [before, written, deleted, counted, stillBefore, nothing] = done.results as Uint8Array[]
  assert.is(text(decodeKvGot(before as Uint8Array)?.value as Uint8Array), 'a')
  assert.is(text(decodeKvGot(stillBefore as Uint8Array)?.value as Uint8Array), 'a')
  assert.equal(decodeKvResult(written as Uint8Array), {
    succeeded: true,
    revision: 5,
    existed: true,
  })
  assert.equal(decodeRangeDeleteResult(deleted as Uint8Array), {
    revision: 5,
    deleted: 2,
    more: false,
  })
  assert.is(decodeKvResult(counted as Uint8Array).count, 2)
  assert.is(decodeKvResult(nothing as Uint8Array).revision, 0)
  assert.is(history(machine, 5), '+a=new@5(a@1) -b/1@5(b/1@2) -b/2@5(b/2@3) +n=2@5')
  const other = transact(machine, { if: [isThere, isAbsent], do: [put('no')], else: [query('c')] })
  assert.equal([other.succeeded, other.revision, other.refused], [false, 0, undefined])
  assert.is(keys(machine), 'a c n')
  assert.is(machine.revision, 5)
})

test('a step that is refused leaves nothing of its transaction behind', () => {
  const machine = new KvMachine()
  run(machine, put('word', 'x'))
  const hash = machine.hash()
  const long = new Uint8Array(64 * 1024)
  const refused: [reason: string, step: TransactionStep][] = [
    ['not-a-number', increment('word', '1')],
    ['no-lease', put('l', '', { lease: 7 })],
    ['too-long', { type: 'append', key: utf8('word'), value: long, condition }],
  ]
  for (const [reason, step] of refused) {
    const result = transact(machine, { do: [put('a'), deleteRange('b'), step] })
    assert.equal(result, { succeeded: false, revision: 0, results: [], refused: reason })
  }
  assert.is(machine.hash(), hash)
})

test('the queries of a transaction answer 64 KiB at most, and its lists end earlier', () => {
  const machine = new KvMachine()
  for (const key of ['large', 'larger']) run(machine, put(key, 'x'.repeat(40_000)))
  assert.is(transact(machine, { do: [query('large')] }).succeeded, true)
  assert.is(transact(machine, { do: [query('large'), query('large')] }).refused, 'too-long')
  const list = { type: 'list', prefix: utf8('l'), after: null, limit: 10, keysOnly: false } as const
  const [page] = transact(machine, { do: [list] }).results
  const { items, more } = decodeKvList(page as Uint8Array)
  assert.equal([items.map(({ key }) => text(key)), more], [['large'], true])
})

test('a limit on the history that is no size is ignored', () => {
  const machine = new KvMachine()
  run(machine, put('a'))
  const hash = machine.hash()
  for (const historyBytes of [0.5, -1, 2 ** 60, '1', true]) machine.configure({ historyBytes })
  assert.is(machine.hash(), hash)
})

test('two writes of one key in one list are malformed', () => {
  const machine = new KvMachine()
  const malformed = [
    [put('a'), put('a')],
    [put('a'), remove('a')],
    [put('ab'), deleteRange('a')],
    [deleteRange('a'), deleteRange('ab')],
    [deleteRange(''), put('z')],
  ]
  for (const steps of malformed) {
    assert.is(transact(machine, { do: steps }).refused, 'malformed')
    assert.is(transact(machine, { else: steps }).refused, 'malformed')
  }
  const apart = [put('a'), put('a\0'), deleteRange('b'), put('c'), deleteRange('d')]
  assert.is(transact(machine, { do: apart }).succeeded, true)
  assert.is(transact(machine, { do: [put('a')], else: [put('a')] }).succeeded, true)
})

test('a range delete is bounded, and says that there is more', () => {
  const machine = new KvMachine()
  const count = DELETED_KEYS_MAX + 5
  for (let i = 0; i < count; i++) run(machine, put(`k${i}`))
  assert.is(transact(machine, { do: [deleteRange('k')] }).refused, 'too-many')
  const halves = [deleteRange('k1'), { type: 'deleteRange', from: utf8('k2'), to: null } as const]
  assert.is(transact(machine, { do: halves }).refused, 'too-many', 'also of several ranges')
  const answers = [0, 1, 2].map(() => {
    return decodeRangeDeleteResult(machine.apply(encodeMultiKeyOperation(deleteRange('k'))))
  })
  assert.equal(answers, [
    { revision: count + 1, deleted: DELETED_KEYS_MAX, more: true },
    { revision: count + 2, deleted: 5, more: false },
    { revision: 0, deleted: 0, more: false },
  ])
})

test('the work of an operation is what it touches besides the keys that it names', () => {
  const machine = new KvMachine()
  machine.advance(50_000)
  const { lease: id } = lease(machine, { type: 'grantLease', ttlMs: 5000 })
  for (let i = 0; i < 1000; i++) run(machine, put(`k${i}`, '', { lease: i < 300 ? id : 0 }))
  run(machine, put('long', 'x'.repeat(60_000)))
  const workOf = (operation: MultiKeyOperation) =>
    machine.extraWork(encodeMultiKeyOperation(operation))
  const steps = [put('a'), query('long'), deleteRange('k99')]
  assert.is(machine.extraWork(encodeKvOperation(put('k1'))), 0)
  assert.is(machine.extraWork(encodeKvOperation({ ...put('k1', 'x'), type: 'append' })), 0)
  assert.is(machine.extraWork(encodeKvOperation({ ...put('long', 'x'), type: 'append' })), 14)
  assert.is(workOf(deleteRange('k')), 1000)
  assert.is(workOf({ type: 'transaction', if: [], do: steps, else: [deleteRange('k1')] }), 11 + 111)
  const append = { ...put('long', 'x'), type: 'append' } as const
  assert.is(workOf({ type: 'transaction', if: [], do: [put('a')], else: [put('b'), append] }), 14)
  assert.is(workOf({ type: 'transaction', if: [], do: [put('a'), put('long')], else: [] }), 0)
  const listed = (prefix: string, limit: number) => {
    const range = { prefix: Buffer.from(prefix), after: null, limit, keysOnly: false }
    return workOf({ type: 'transaction', if: [], do: [{ type: 'list', ...range }], else: [] })
  }
  assert.equal([listed('none', 1000), listed('k', 1000), listed('k', 80)], [0, 125, 10])
  assert.is(workOf({ type: 'revokeLease', lease: id }), 300)
  assert.is(workOf({ type: 'keepLease', lease: id }), 0)
})

test('only a transaction of a few small single-key writes is applied without slices', () => {
  const mayPause = (steps: TransactionStep[]) =>
    new KvMachine().mayPause(
      encodeMultiKeyOperation({ type: 'transaction', if: [], do: [put('a')], else: steps }),
    )
  const three = [put('b'), remove('c'), increment('d', '1')]
  const append = { ...put('b'), type: 'append' } as const
  assert.not.ok(mayPause(three))
  for (const steps of [
    [...three, put('e')],
    [deleteRange('b')],
    [query('b')],
    [append],
    [put('b', 'x'.repeat(4096))],
  ])
    assert.ok(mayPause(steps))
})

test('the range of a prefix that is a Buffer ends behind it, and leaves it as it is', () => {
  const prefix = Buffer.from('ab')
  const { from, to } = rangeOf(prefix)
  assert.equal(
    [prefix, from, to].map((bytes) => `${Buffer.from(bytes ?? [])}`),
    ['ab', 'ab', 'ac'],
  )
})

test('leases that are over together end one after the other when they have many keys', () => {
  const machine = new KvMachine()
  machine.advance(50_000)
  for (const count of [6000, 6000, 3]) {
    const { lease: id } = lease(machine, { type: 'grantLease', ttlMs: 5000 })
    for (let i = 0; i < count; i++) run(machine, put(`${id}/${i}`, '', { lease: id }))
  }
  machine.advance(60_000)
  assert.is(machine.size, 3)
  assert.ok((machine.dueMs ?? 60_001) <= 60_000, 'the next time entry is due')
  machine.advance(60_001)
  assert.equal([machine.size, machine.dueMs], [0, null])
})

test('a lease takes its keys with it, at one revision', () => {
  const machine = new KvMachine()
  machine.advance(50_000)
  const { lease: id } = lease(machine, { type: 'grantLease', ttlMs: 5000 })
  const { lease: other } = lease(machine, { type: 'grantLease', ttlMs: 1000 })
  for (const key of ['c', 'a', 'b']) run(machine, put(key, '', { lease: id }))
  run(machine, put('d', '', { lease: other }))
  run(machine, put('b'))
  run(machine, put('d', '', { lease: id }))
  machine.advance(52_000)
  assert.is(lease(machine, { type: 'keepLease', lease: other }).refused, 'no-lease')
  assert.equal(lease(machine, { type: 'keepLease', lease: id }), { lease: id, ttlMs: 5000 })
  machine.advance(56_900)
  const all = decodeLeaseList(
    machine.query(encodeKvQuery({ type: 'leases', after: 0, limit: 9 }), 56_900),
  )
  assert.equal(all, {
    leases: [{ lease: id, ttlMs: 5000, remainingMs: 100, keys: 3 }],
    more: false,
  })
  const copies = [machine, machine.clone(), restored(machine)]
  for (const copy of copies) {
    copy.advance(57_100)
    assert.is(keys(copy), 'b')
    assert.is(history(copy, 7), '-a@7(@2) -c@7(@1) -d@7(@6)')
    assert.is(copy.dueMs, null)
  }
  assert.is(new Set(copies.map((copy) => copy.hash())).size, 1)
})

test('the puts of a transaction together keep within the limit on the keys of a lease', () => {
  const machine = new KvMachine()
  const { lease: id } = lease(machine, { type: 'grantLease', ttlMs: 5000 })
  const { lease: other } = lease(machine, { type: 'grantLease', ttlMs: 5000 })
  for (let i = 1; i < DELETED_KEYS_MAX; i++) run(machine, put(`k${i}`, '', { lease: id }))
  const two = [put('a', '', { lease: id }), put('b', '', { lease: id })]
  assert.is(transact(machine, { do: two }).refused, 'too-many')
  const one = [
    put('a', '', { lease: id }),
    put('b', '', { lease: other }),
    put('k1', '', { lease: id }),
  ]
  assert.is(transact(machine, { do: one }).succeeded, true)
  assert.is(run(machine, put('c', '', { lease: id })).refused, 'too-many')
})

test('revoking a lease ends it now', () => {
  const machine = new KvMachine()
  const { lease: id } = lease(machine, { type: 'grantLease', ttlMs: 5000 })
  run(machine, put('a', '', { lease: id }))
  const bytes = machine.bytes
  assert.equal(lease(machine, { type: 'revokeLease', lease: id }), { lease: id, ttlMs: 0 })
  assert.is(lease(machine, { type: 'revokeLease', lease: id }).refused, 'no-lease')
  assert.is(run(machine, put('a', '', { lease: id })).refused, 'no-lease')
  assert.is(keys(machine), '')
  assert.ok(bytes > 0 && machine.bytes === 0)
})

test('a snapshot holds numbers, leases and history', () => {
  const machine = new KvMachine()
  const { lease: id } = lease(machine, { type: 'grantLease', ttlMs: 5000 })
  run(machine, put('a', '1', { lease: id, mediaType: 'a/b' }))
  run(machine, put('a', '2', { lease: id, mediaType: 'a/b' }))
  run(machine, remove('b'))
  const copy = restored(machine)
  assert.equal(get(copy, 'a'), get(machine, 'a'))
  assert.is(history(copy), '+a=1@1 +a=2@2(1@1)')
  assert.equal([copy.hash(), copy.bytes, copy.revision], [machine.hash(), machine.bytes, 2])
  copy.skip(1000)
  assert.is(history(copy, 1001), 'compacted')
  assert.is(run(copy, put('a')).revision, 1003)
})

test.run()
