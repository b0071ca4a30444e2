/**
 * The key-value machine: tables of single operations, lists, malformed input and the size of the
 * state.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { hashItem, lanesOfHex, MultisetHash } from '../../../../node/state/hash.ts'
import { ITEM_OVERHEAD_BYTES } from '../../../../node/state/kv/key-operations.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { LIST_BYTES_MAX } from '../../../../node/state/kv/queries.ts'
import {
  APPENDED_BYTES_MAX,
  type Condition,
  decodeKvGot,
  decodeKvList,
  decodeKvResult,
  encodeKvOperation,
  encodeKvQuery,
  KV_OPERATION_TYPES,
  type KvOperation,
  type KvResult,
  OPERATIONS,
} from '../../../../protocol/protocol.ts'

const NONE: Condition = { type: 'none' }

function utf8(text: string): Uint8Array {
  return new TextEncoder().encode(text)
}

function run(machine: KvMachine, operation: KvOperation): KvResult {
  return decodeKvResult(machine.apply(encodeKvOperation(operation)))
}

function put(machine: KvMachine, key: string, value: string, condition = NONE) {
  return run(machine, { type: 'put', key: utf8(key), value: utf8(value), condition })
}

function remove(machine: KvMachine, key: string, condition = NONE) {
  return run(machine, { type: 'delete', key: utf8(key), condition })
}

function get(machine: KvMachine, key: string): [string, number] | null {
  const got = decodeKvGot(machine.query(encodeKvQuery({ type: 'get', key: utf8(key) })))
  return got === null ? null : [new TextDecoder().decode(got.value), got.revision]
}

function list(
  machine: KvMachine,
  prefix: string,
  options: { after?: string; limit?: number; keysOnly?: boolean } = {},
) {
  const answer = machine.query(
    encodeKvQuery({
      type: 'list',
      prefix: utf8(prefix),
      after: options.after === undefined ? null : utf8(options.after),
      limit: options.limit ?? 1000,
      keysOnly: options.keysOnly ?? false,
    }),
  )
  return decodeKvList(answer)
}

function keys(answer: { items: readonly { key: Uint8Array }[] }): string[] {
  return answer.items.map((item) => new TextDecoder().decode(item.key))
}

const operations = suite('kv operations')

operations('each operation that changes something has the next revision', () => {
  const machine = new KvMachine()
  assert.equal(put(machine, 'k', 'v'), { succeeded: true, revision: 1, existed: false })
  assert.equal(get(machine, 'k'), ['v', 1])
  assert.equal(put(machine, 'k', 'v'), { succeeded: true, revision: 2, existed: true })
  const refused = put(machine, 'k', 'w', { type: 'absent' })
  assert.equal(refused, { succeeded: false, revision: 2, existed: true })
  assert.equal(remove(machine, 'l'), { succeeded: true, revision: 0, existed: false })
  assert.equal(put(machine, 'l', 'w'), { succeeded: true, revision: 3, existed: false })
  assert.equal(remove(machine, 'k'), { succeeded: true, revision: 4, existed: true })
  assert.is(get(machine, 'k'), null)
  assert.equal(put(machine, 'k', 'x'), { succeeded: true, revision: 5, existed: false })
  assert.is(machine.size, 2)
})

operations('a state restored from a snapshot goes on behind its last revision', () => {
  const machine = new KvMachine()
  put(machine, 'k', 'v')
  remove(machine, 'k')
  const restorer = new KvMachine().restorer()
  for (const piece of machine.pieces()) restorer.write(piece)
  const restored = restorer.finish()
  assert.is(restored.hash(), machine.hash())
  assert.not.equal(restored.hash(), new KvMachine().hash(), 'though both are empty')
  assert.is(put(restored, 'k', 'v').revision, 3)
  restored.skip(1000)
  assert.is(put(restored, 'k', 'v').revision, 1004)
})

/**
 * What each operation makes of an absent key and of `1`, with the value `2`. Null means that the
 * key is absent.
 */
const EXAMPLES: Readonly<
  Record<KvOperation['type'], readonly [absent: string | null, present: string | null]>
> = {
  put: ['2', '2'],
  delete: [null, null],
  append: ['2', '12'],
  increment: ['2', '3'],
}

for (const type of KV_OPERATION_TYPES) {
  operations(`${type}: the value that it leaves, and by how much it grows the state`, () => {
    const got = [null, '1'].map((before) => {
      const machine = new KvMachine()
      if (before !== null) put(machine, 'k', before)
      const { hasValue } = OPERATIONS[type]
      const parts = { type, key: utf8('k'), condition: NONE, ...(hasValue && { value: utf8('2') }) }
      const operation = encodeKvOperation(parts as KvOperation)
      const growth = machine.growth(operation)
      const bytes = machine.bytes
      const result = decodeKvResult(machine.apply(operation))
      const changes = (before === null ? 0 : 1) + (type === 'delete' && before === null ? 0 : 1)
      const count = type === 'increment' ? { count: Number(before ?? 0) + 2 } : {}
      const expected = { succeeded: true, revision: changes, existed: before !== null }
      assert.equal(result, { ...expected, ...count })
      assert.is(growth, Math.max(0, machine.bytes - bytes))
      return get(machine, 'k')?.[0] ?? null
    })
    assert.equal(got, EXAMPLES[type])
  })
}

operations('an append that would make a value too long changes nothing', () => {
  const machine = new KvMachine()
  const append = (length: number): KvResult => {
    const value = new Uint8Array(length)
    return run(machine, { type: 'append', key: utf8('k'), value, condition: NONE })
  }
  const refused = { succeeded: false, refused: 'too-long' as const }
  assert.equal(append(APPENDED_BYTES_MAX + 1), { ...refused, revision: 0, existed: false })
  assert.is(append(APPENDED_BYTES_MAX).succeeded, true)
  const before = machine.hash()
  assert.equal(append(1), { ...refused, revision: 1, existed: true })
  assert.is(append(0).succeeded, true)
  assert.is.not(machine.hash(), before, 'the revision is another')
})

operations('from level 6 on, appends fill a value of 1.5 MiB', () => {
  const machine = new KvMachine()
  const append = (length: number) =>
    run(machine, { type: 'append', key: utf8('k'), value: new Uint8Array(length), condition: NONE })
  machine.useLevel(5)
  assert.equal([append(65_536).refused, append(1).refused], [undefined, 'too-long'])
  machine.useLevel(6)
  assert.equal([append(1_507_328).refused, append(1).refused], [undefined, 'too-long'])
})

const value = (text: string): Condition => ({ type: 'value', value: utf8(text) })
const revision = (number: number): Condition => ({ type: 'revision', revision: number })
const CONDITION_TABLE: [string, Condition, onPresent: boolean, onAbsent: boolean][] = [
  ['none', NONE, true, true],
  ['absent', { type: 'absent' }, false, true],
  ['exists', { type: 'exists' }, true, false],
  ['the same value', value('v'), true, false],
  ['another value', value('w'), false, false],
  ['a longer value', value('vv'), false, false],
  ['the empty value', value(''), false, false],
  ['the same revision', revision(3), true, false],
  ['another revision', revision(2), false, false],
  ['revision 0, which no key has', revision(0), false, false],
]

for (const [name, condition, onPresent, onAbsent] of CONDITION_TABLE) {
  operations(`condition: ${name}`, () => {
    for (const write of [
      put,
      (m: KvMachine, k: string, _v: string, c: Condition) => remove(m, k, c),
    ]) {
      const present = new KvMachine()
      present.skip(2)
      put(present, 'k', 'v')
      const before = present.hash()
      const here = write(present, 'k', 'new', condition)
      assert.equal(here, { succeeded: onPresent, revision: onPresent ? 4 : 3, existed: true })
      assert.is(present.hash() === before, !onPresent)
      const absent = new KvMachine()
      const there = write(absent, 'k', 'new', condition)
      const revision = onAbsent && write === put ? 1 : 0
      assert.equal(there, { succeeded: onAbsent, revision, existed: false })
      if (!onAbsent) assert.is(absent.size, 0)
    }
  })
}

operations('malformed operations answer a failed result and change nothing', () => {
  const machine = new KvMachine()
  put(machine, 'k', 'v')
  const before = machine.hash()
  const whole = encodeKvOperation({
    type: 'put',
    key: utf8('k'),
    value: utf8('w'),
    condition: value('v'),
  })
  const malformed = [
    new Uint8Array(0),
    new Uint8Array([1]),
    new Uint8Array([9, 0, 0, 0, 0, 0]),
    new Uint8Array([1, 9, 0, 0, 0, 0]),
    new Uint8Array([1, 0, 255, 255, 255, 255]),
    new Uint8Array([2, 0, 0, 0, 0, 1, 107, 1]),
    whole.subarray(0, 8),
    whole.subarray(0, whole.length - 2),
  ]
  for (const operation of malformed) {
    const result = decodeKvResult(machine.apply(operation))
    assert.equal(result, { succeeded: false, revision: 0, existed: false, refused: 'malformed' })
  }
  assert.is(machine.hash(), before)
})

operations('what is stored does not change with the buffers it came from', () => {
  const machine = new KvMachine()
  const operation = encodeKvOperation({
    type: 'put',
    key: utf8('key'),
    value: utf8('value'),
    condition: NONE,
  })
  machine.apply(operation)
  operation.fill(0)
  assert.equal(get(machine, 'key'), ['value', 1])
  const query = encodeKvQuery({ type: 'get', key: utf8('key') })
  machine.query(query).fill(0)
  assert.equal(get(machine, 'key'), ['value', 1])
})

operations('the size counts keys, values and an overhead, and returns to zero', () => {
  const machine = new KvMachine()
  put(machine, 'abc', '12345')
  assert.is(machine.bytes, ITEM_OVERHEAD_BYTES + 8)
  put(machine, 'abc', '1')
  assert.is(machine.bytes, ITEM_OVERHEAD_BYTES + 4)
  put(machine, '', '')
  assert.is(machine.bytes, 2 * ITEM_OVERHEAD_BYTES + 4)
  remove(machine, 'abc')
  remove(machine, '')
  assert.is(machine.bytes, 0)
})

operations.run()

const lists = suite('kv lists')

lists('by prefix, in the order of bytes', () => {
  const machine = new KvMachine()
  for (const key of ['b', 'a/2', 'a/10', 'a', 'a/', 'a0', '', 'a/\u00e9', 'a/~']) {
    put(machine, key, 'v')
  }
  assert.equal(keys(list(machine, 'a/')), ['a/', 'a/10', 'a/2', 'a/~', 'a/\u00e9'])
  assert.equal(keys(list(machine, '')), [
    '',
    'a',
    'a/',
    'a/10',
    'a/2',
    'a/~',
    'a/\u00e9',
    'a0',
    'b',
  ])
  assert.equal(keys(list(machine, 'c')), [])
  assert.equal(keys(list(machine, 'a/', { after: 'a/2' })), ['a/~', 'a/\u00e9'])
  assert.equal(keys(list(machine, 'a/', { after: 'a/15' })), ['a/2', 'a/~', 'a/\u00e9'])
  assert.equal(keys(list(machine, 'a/', { after: 'a' })), ['a/', 'a/10', 'a/2', 'a/~', 'a/\u00e9'])
  assert.equal(keys(list(machine, 'a/', { after: 'b' })), [])
  assert.equal(keys(list(machine, '', { after: '' })).length, 8)
})

lists('a prefix of 0xff bytes has no upper bound', () => {
  const machine = new KvMachine()
  for (const key of [[255], [255, 255], [255, 255, 1], [254]]) {
    run(machine, {
      type: 'put',
      key: new Uint8Array(key),
      value: utf8('v'),
      condition: NONE,
    })
  }
  const answer = machine.query(
    encodeKvQuery({
      type: 'list',
      prefix: new Uint8Array([255, 255]),
      after: null,
      limit: 9,
      keysOnly: false,
    }),
  )
  assert.equal(
    decodeKvList(answer).items.map((item) => [...item.key]),
    [
      [255, 255],
      [255, 255, 1],
    ],
  )
})

lists('limit and more', () => {
  const machine = new KvMachine()
  for (let i = 1; i <= 5; i++) put(machine, `k${i}`, 'v')
  put(machine, 'z', 'outside')
  assert.is(list(machine, 'k', { limit: 4 }).more, true)
  assert.is(list(machine, 'k', { limit: 5 }).more, false)
  assert.equal(keys(list(machine, 'k', { limit: 2, after: 'k2' })), ['k3', 'k4'])
  assert.is(list(machine, 'k', { limit: 2, after: 'k3' }).more, false)
})

lists('an answer stays near a mebibyte, and the pages join without gap', () => {
  const machine = new KvMachine()
  const large = 'x'.repeat(100_000)
  for (let i = 1; i <= 30; i++) put(machine, `k${String(i).padStart(2, '0')}`, large)
  const found: string[] = []
  for (let after: string | undefined, pages = 0; pages < 20; pages++) {
    const page = list(machine, 'k', after === undefined ? {} : { after })
    const bytes = page.items.reduce((sum, item) => sum + item.key.length + item.value.length, 0)
    assert.ok(bytes <= LIST_BYTES_MAX, `${bytes} bytes in one page`)
    found.push(...keys(page))
    after = found.at(-1)
    if (!page.more) break
  }
  assert.is(found.length, 30)
  assert.equal(found, [...found].sort())
  assert.is(list(machine, 'k', { keysOnly: true }).items.length, 30)
  assert.ok(list(machine, 'k', { keysOnly: true }).items.every((item) => item.value.length === 0))
})

lists('an item larger than the bound is an answer of its own', () => {
  const machine = new KvMachine()
  put(machine, 'a', 'x'.repeat(LIST_BYTES_MAX + 1))
  put(machine, 'b', 'y')
  assert.equal(keys(list(machine, '')), ['a'])
  assert.is(list(machine, '').more, true)
  assert.equal(keys(list(machine, '', { after: 'a' })), ['b'])
})

lists.run()

const hashes = suite('kv hash')

hashes('what a hash prints is read again, and nothing else is', () => {
  for (const [a, b] of [
    [0, 1],
    [-1, 2 ** 31 - 1],
    [-(2 ** 31), 0x0badcafe],
  ] as const) {
    const text = new MultisetHash({ a, b }).hex()
    assert.is(text, [a, b].map((lane) => (lane >>> 0).toString(16).padStart(8, '0')).join(''))
    assert.equal(lanesOfHex(text), { a, b })
  }
  for (const text of ['', '0', '0123456789abcde', '0123456789ABCDEF', '0123456789abcdeg']) {
    assert.is(lanesOfHex(text), null)
  }
})

hashes('the format and two fixed values, so that members of one version agree', () => {
  assert.is(new KvMachine().hash(), '0000000000000000')
  const machine = new KvMachine()
  put(machine, 'k', 'v')
  assert.match(machine.hash(), /^[0-9a-f]{16}$/)
  assert.is(machine.hash(), 'f364ce5571cef1d9')
  machine.skip(2 ** 40 + 3)
  put(machine, 'a longer key', 'and a value of some length')
  assert.is(machine.hash(), 'fc9c20eb5236c1de')
})

hashes('key, value, revision and the border between key and value all count', () => {
  const variants: [string, string, number][] = [
    ['k', 'v', 1],
    ['k', 'w', 1],
    ['l', 'v', 1],
    ['k', 'v', 2],
    ['k', 'v', 1 + 2 ** 32],
    ['kv', '', 1],
    ['', 'kv', 1],
    ['k', 'v\0', 1],
    ['k\0', 'v', 1],
  ]
  const seen = new Set(
    variants.map(([key, text, index]) => {
      const lanes = hashItem(utf8(key), utf8(text), index)
      return `${lanes.a},${lanes.b}`
    }),
  )
  assert.is(seen.size, variants.length)
})

hashes(
  'each lane spreads: 20,000 near-equal items, no collision of both, every bit about half set',
  () => {
    const both = new Set<string>()
    const ones = new Array<number>(64).fill(0)
    const count = 20_000
    for (let i = 0; i < count; i++) {
      const { a, b } = hashItem(utf8(`key${i}`), utf8('v'), i)
      both.add(`${a},${b}`)
      for (let bit = 0; bit < 32; bit++) {
        ones[bit] = (ones[bit] as number) + ((a >>> bit) & 1)
        ones[bit + 32] = (ones[bit + 32] as number) + ((b >>> bit) & 1)
      }
    }
    assert.is(both.size, count)
    for (const set of ones)
      assert.ok(Math.abs(set / count - 0.5) < 0.03, `a bit is set in ${set} of ${count}`)
  },
)

hashes('removing is exact', () => {
  const hash = new MultisetHash()
  const items = Array.from({ length: 100 }, (_, i) => hashItem(utf8(`k${i}`), utf8(`v${i}`), i))
  for (const item of items) hash.add(item)
  const full = hash.hex()
  for (const item of items.slice(50)) hash.remove(item)
  for (const item of items.slice(50).reverse()) hash.add(item)
  assert.is(hash.hex(), full)
  for (const item of items) hash.remove(item)
  assert.is(hash.hex(), '0000000000000000')
})

hashes.run()
