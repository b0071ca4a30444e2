/** Keys with a time to live of their own, in the key-value machine. */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { MalformedError } from '../../../../protocol/bytes.ts'
import { type PutAttributes, toBytes, toPut } from '../../../../protocol/kv/transaction.ts'
import {
  decodeKvGot,
  decodeKvOperation,
  decodeKvResult,
  decodeKvTtl,
  decodeLeaseList,
  decodeLeaseResult,
  encodeKvOperation,
  encodeKvQuery,
  encodeMultiKeyOperation,
  KEY_TTL_MS_MAX,
  type KvItem,
  type KvOperation,
  type KvResult,
} from '../../../../protocol/protocol.ts'
import { wideOperations } from '../../../support/kv-codecs.ts'

const YEAR_MS = 365 * 24 * 60 * 60 * 1000

function put(machine: KvMachine, key: string, attributes: PutAttributes): KvResult {
  return decodeKvResult(machine.apply(encodeKvOperation(toPut(key, 'v', attributes))))
}

function get(machine: KvMachine, key: string): KvItem | null {
  return decodeKvGot(machine.query(encodeKvQuery({ type: 'get', key: toBytes(key) })))
}

const test = suite('keys that expire')

test('a key is deleted after its time, and less than a second later', async () => {
  const ttlMs = fc.oneof(fc.integer({ min: 1, max: 3000 }), fc.constant(KEY_TTL_MS_MAX))
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: YEAR_MS }), ttlMs, (nowMs, ttlMs) => {
      const machine = new KvMachine()
      machine.advance(nowMs)
      put(machine, 'a', { ttlMs })
      const dueMs = machine.dueMs as number
      assert.ok(dueMs >= nowMs + ttlMs && dueMs < nowMs + ttlMs + 600)
      machine.advance(dueMs - 1)
      assert.is(machine.size, 1)
      machine.advance(dueMs)
      assert.equal([machine.size, machine.bytes, machine.dueMs], [0, 0, null])
    }),
  )
})

test('nobody ends or prolongs the keys of others through their shared lease', () => {
  const machine = new KvMachine()
  put(machine, 'mine', { ttlMs: 5000 })
  put(machine, 'yours', { ttlMs: 5100 })
  const { lease } = get(machine, 'mine') as KvItem
  assert.is(get(machine, 'yours')?.lease, lease)
  machine.advance(4000)
  for (const type of ['keepLease', 'revokeLease'] as const) {
    const { refused } = decodeLeaseResult(machine.apply(encodeMultiKeyOperation({ type, lease })))
    assert.is(refused, 'no-lease')
  }
  assert.ok(put(machine, 'joined', { lease }).succeeded)
  assert.is(put(machine, 'guessed', { lease: lease + 500 }).refused, 'no-lease')
  put(machine, 'mine', { ttlMs: 5000 })
  machine.advance(5499)
  assert.is(machine.size, 3)
  machine.advance(5500)
  assert.equal([machine.size, get(machine, 'mine')?.version], [1, 2])
})

test('a deadline takes any number of keys, and deletes 10,000 for each time entry', () => {
  const machine = new KvMachine()
  for (let i = 0; i < 10_003; i++) put(machine, `k${i}`, { ttlMs: 1000 })
  assert.ok(put(machine, 'joined', { lease: get(machine, 'k0')?.lease }).succeeded)
  assert.equal(machine.counts, { keys: 10_004, leases: 0 })
  machine.advance(1500)
  assert.equal([machine.size, machine.dueMs], [4, 1500])
  machine.advance(1501)
  assert.equal([machine.size, machine.dueMs], [0, null])
})

test('the list of leases has a shared one only for who asks for it, with times that fit', () => {
  const machine = new KvMachine()
  put(machine, 'a', { ttlMs: YEAR_MS })
  const { lease } = get(machine, 'a') as KvItem
  const after = (id: number) =>
    decodeLeaseList(machine.query(encodeKvQuery({ type: 'leases', after: id, limit: 9 })))
  assert.equal(after(0), { leases: [], more: false })
  const longest = 2 ** 32 - 1
  assert.equal(after(lease - 1).leases, [{ lease, ttlMs: longest, remainingMs: longest, keys: 1 }])
})

test('what remains of a key is never more than it was given, and at most half a second less', () => {
  const machine = new KvMachine()
  const left = (key: string, nowMs: number) =>
    decodeKvTtl(machine.query(encodeKvQuery({ type: 'ttl', key: toBytes(key) }), nowMs))
  for (const ttlMs of [900, 901, 1400, YEAR_MS]) {
    put(machine, 'a', { ttlMs })
    const lostMs = ttlMs - 300 - (left('a', 300) as number)
    assert.ok(lostMs >= 0 && lostMs < 500, `${lostMs} of ${ttlMs}`)
  }
  machine.apply(encodeMultiKeyOperation({ type: 'grantLease', ttlMs: 5000 }))
  put(machine, 'leased', { lease: 1 })
  put(machine, 'a', {})
  assert.equal(
    ['leased', 'a', 'absent'].map((key) => left(key, 300)),
    [4700, Number.POSITIVE_INFINITY, null],
  )
})

test('a time that is none, or one beside a lease, is refused by the caller and by the decoder', () => {
  for (const ttlMs of [0, -1, 1.5, Number.NaN, KEY_TTL_MS_MAX + 1, '5' as never, null as never]) {
    assert.throws(() => toPut('a', '', { ttlMs }), /"ttlMs" must be an integer/)
  }
  assert.equal(toPut('a', '', { ttlMs: 5, lease: 1 }), toPut('a', '', { lease: 1 }))
  for (const wrong of [{ ttlMs: 0 }, { ttlMs: KEY_TTL_MS_MAX + 1 }, { ttlMs: 5, lease: 1 }]) {
    const bytes = encodeKvOperation({ ...toPut('a', ''), ...wrong } as KvOperation)
    assert.throws(
      () => decodeKvOperation(bytes),
      (error: unknown) => error instanceof MalformedError,
    )
  }
})

test('it needs level 2 and the present time, wherever it stands in a transaction', async () => {
  const machine = new KvMachine()
  const needs = (bytes: Uint8Array) => [machine.levelOf(bytes), machine.needsLogTime(bytes)]
  assert.equal(needs(encodeKvOperation(toPut('a', '', { ttlMs: 5 }))), [2, true])
  assert.equal(needs(encodeKvOperation(toPut('a', '', { lease: 5 }))), [1, false])
  const bytes = fc.uint8Array({ maxLength: 5 })
  await fc.assert(
    fc.property(wideOperations({ key: bytes, value: bytes, keyTtlMs: fc.constant(5) }), (one) => {
      if (one.type !== 'transaction') return
      const has = [...one.do, ...one.else].some((step) => 'ttlMs' in step)
      assert.equal(needs(encodeMultiKeyOperation(one)), [has ? 2 : 1, has])
    }),
    { numRuns: 300 },
  )
})

test.run()
