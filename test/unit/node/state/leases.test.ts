/** Leases by themselves: when they end, what belongs to them, clones and snapshots. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { runWhole } from '../../../../base/pure/slices.ts'
import { Leases } from '../../../../node/state/kv/leases.ts'
import { unpackBytes } from '../../../../node/state/sessions/kept-reply.ts'
import { MalformedError } from '../../../../protocol/bytes.ts'

const KEY = Uint8Array.of(200)
const LOWER_KEY = Uint8Array.of(9, 9)

/** Ends a lease as the keyspace does, and returns its keys. */
function end(leases: Leases, id: number): Uint8Array[] {
  const keys = runWhole(leases.endingKeys(id)).map(unpackBytes)
  for (const key of keys) leases.detach(id, key)
  leases.remove(id)
  return keys
}

const test = suite('leases')

test('a lease ends after its time and one tick, and keeping it alive begins it anew', () => {
  const leases = new Leases()
  assert.is(leases.dueMs, null)
  assert.equal(leases.advance(1000), [])
  const first = leases.grant(5000) as number
  const second = leases.grant(2000) as number
  assert.equal([first, second], [1, 2])
  assert.is(leases.dueMs, 3100)
  assert.equal(leases.advance(3099), [])
  assert.is(leases.keep(second, 1), 2000)
  assert.is(leases.dueMs, 5199)
  assert.equal(leases.advance(6100), [first, second])
  end(leases, first)
  assert.is(leases.keep(first, 1), null)
  assert.is(leases.has(second), true)
  end(leases, second)
  assert.is(leases.dueMs, null)
  assert.is(leases.grant(1000), 3)
})

test('a short lease ends in time behind a long one', () => {
  const leases = new Leases()
  leases.grant(60_000)
  assert.equal(leases.advance(1000), [])
  const short = leases.grant(1000) as number
  assert.equal(leases.advance(2099), [])
  assert.equal(leases.advance(2100), [short])
})

test('its keys come in their order, however they were attached', () => {
  const leases = new Leases()
  const id = leases.grant(1000) as number
  leases.attach(id, KEY)
  leases.attach(id, LOWER_KEY)
  leases.attach(id, Uint8Array.of(1))
  leases.detach(id, Uint8Array.of(1))
  assert.is(leases.keysOf(id), 2)
  assert.equal(end(leases, id), [LOWER_KEY, KEY])
  assert.equal(end(leases, id), [])
})

test('a clone and its origin change apart', () => {
  const leases = new Leases()
  const id = leases.grant(1000) as number
  leases.attach(id, KEY)
  const clone = new Leases(leases)
  assert.equal(clone.lanes, leases.lanes)
  leases.attach(id, LOWER_KEY)
  assert.is(clone.keysOf(id), 1)
  clone.detach(id, KEY)
  assert.equal(end(leases, id), [LOWER_KEY, KEY])
  assert.is(clone.has(id), true)
})

test('the list says what remains', () => {
  const leases = new Leases()
  leases.advance(500)
  for (const ttlMs of [1000, 2000, 3000]) leases.grant(ttlMs)
  const all = leases.list(0, 10, 500)
  assert.equal(
    all.leases.map(({ remainingMs }) => remainingMs),
    [1000, 2000, 3000],
  )
  assert.is(all.more, false)
  const page = leases.list(1, 1, 2000)
  assert.equal(page, { leases: [{ lease: 2, ttlMs: 2000, remainingMs: 500, keys: 0 }], more: true })
})

test('a snapshot holds them all, and damage is refused', () => {
  const leases = new Leases()
  leases.advance(77)
  for (const ttlMs of [1000, 2000, 3000]) leases.grant(ttlMs)
  end(leases, 2)
  const bytes = leases.encode()
  const copy = Leases.decode(bytes)
  assert.equal(copy.lanes, leases.lanes)
  assert.is(copy.dueMs, leases.dueMs)
  assert.is(copy.grant(1000), 4)
  const isMalformed = (error: unknown) => error instanceof MalformedError
  assert.throws(() => Leases.decode(bytes.subarray(0, -1)), isMalformed)
  const head = bytes.subarray(0, 16)
  const rest = bytes.subarray(16)
  assert.throws(() => Leases.decode(Uint8Array.from([...head, ...rest, ...rest])), isMalformed)
})

test.run()
