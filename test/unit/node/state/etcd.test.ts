// long
/**
 * etcd's requests in the key-value machine: against the model among native operations and
 * snapshots, and by example.
 */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { runWhole } from '../../../../base/pure/slices.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { Dice } from '../../../../node/testing/dice.ts'
import type { KvRequest } from '../../../../protocol/etcd/messages.ts'
import { type EtcdRequest, encodeEtcdRequest } from '../../../../protocol/etcd/requests.ts'
import { decodeEtcdResult, withLists } from '../../../../protocol/etcd/results.ts'
import {
  decodeClaimResult,
  decodeKvEvent,
  decodeLeaseList,
  decodeLeaseResult,
  decodeRangePage,
  encodeKvOperation,
  encodeKvQuery,
  encodeMultiKeyOperation,
  MALFORMED_RESULT,
} from '../../../../protocol/protocol.ts'
import {
  deleteRange,
  EtcdRequests,
  latin1,
  put,
  range,
  span,
  txn,
} from '../../../support/etcd-requests.ts'
import { encodedOperations } from '../../../support/kv-codecs.ts'
import { KvModel, wordOf } from '../../../support/kv-model.ts'
import { rounds } from '../../../support/short-run.ts'

const ALL = span('\0', '\0')
const KEYS = ['a', 'a/1', 'a/2', 'b', 'lock/a/1', 'lock/a/2', 'lock/a/3', 'z']
const LEASES = [0n, 1n, 2n, 3n, 9n, -1n, 2n ** 63n - 1n, 8_000_000_000_000_002n]

function started(): KvMachine {
  const machine = new KvMachine()
  machine.useLevel(2)
  return machine
}

function restored(machine: KvMachine): KvMachine {
  const restorer = machine.restorer()
  for (const piece of machine.clone().pieces()) restorer.write(piece.slice())
  const copy = restorer.finish()
  copy.useLevel(2)
  assert.is(copy.hash(), machine.hash())
  assert.is(copy.bytes, machine.bytes)
  return copy
}

// biome-ignore lint/suspicious/noExplicitAny: tests look into it.
type Result = any

function apply(machine: KvMachine, request: EtcdRequest): Result {
  return decodeEtcdResult(machine.apply(encodeEtcdRequest(request)))
}

function query(machine: KvMachine, request: EtcdRequest): Result {
  const result = decodeEtcdResult(machine.query(encodeEtcdRequest(request)))
  return result === 'long' ? readLong(machine, request) : result
}

function readLong(machine: KvMachine, request: EtcdRequest): Result {
  const { body, lists } = runWhole(machine.beginLongRead(encodeEtcdRequest(request)).work)
  return withLists(
    body,
    lists.map((list) => list.toArray()),
  )
}

function nativeGrant(machine: KvMachine): number {
  const operation = encodeMultiKeyOperation({ type: 'grantLease', ttlMs: 1000 })
  return decodeLeaseResult(machine.apply(operation)).lease
}

function fill(machine: KvMachine, count: number, value: string, lease = 0n): void {
  for (let at = 0; at < count; at++) apply(machine, put(`k${at}`, value, { lease }))
}

/** Both kinds of query read what the model has, now and in the past. */
function checkReads(machine: KvMachine, model: KvModel, request: KvRequest, past: number): void {
  const answer = query(machine, request)
  if (answer !== 'misrouted') {
    // A query may reach further back than the replicated history, but need not.
    const oldest = answer === 'compacted' ? model.etcd.oldestReadable : model.etcd.compacted
    assert.equal(answer, model.etcd.answerAt(model.revision, request, oldest))
    assert.equal(readLong(machine, request), answer)
  }
  const asked = { from: latin1('a/'), to: latin1('z'), revision: past, limit: 3, keysOnly: false }
  const page = decodeRangePage(machine.query(encodeKvQuery({ type: 'range', ...asked })))
  assert.ok(page.oldestRevision <= model.etcd.oldestReadable)
  const isThere = past >= page.oldestRevision && past <= model.revision
  const items = [...(isThere ? model.etcd.itemsAt(past) : [])].filter(
    ([key]) => key >= 'a/' && key < 'z',
  )
  const expected = items.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, item]) => item)
  assert.equal([page.items, page.more], [expected.slice(0, 3), expected.length > 3])
}

const test = suite('etcd in the state machine')

test('answers as the model does, among native operations, expiry, snapshots and a short history', async () => {
  const natives = await fc.sample(
    encodedOperations({
      key: fc.constantFrom(...KEYS).map(latin1),
      value: fc.constantFrom('1', 'x'.repeat(9000)).map(latin1),
      condition: fc.constant({ type: 'none' }),
      lease: fc.constantFrom(1, 2, 3, 9, 8e15 + 1),
      ttlMs: fc.constant(1000),
      keyTtlMs: fc.constant(700),
    }),
    { seed: 1, numRuns: 200 },
  )
  let forgetful = 0
  const seeds = Number(process.env.MACHINE_SEEDS ?? rounds('seeds', { short: 2, long: 8 }))
  for (let seed = 1; seed <= seeds; seed++) {
    const dice = new Dice(seed)
    const model = Object.assign(new KvModel(), { level: 2 })
    const revision = (): number => model.revision
    const material = { keys: KEYS, ends: ['\0', 'm'], leases: LEASES, ttls: [2, 9e9], revision }
    const requests = new EtcdRequests(dice, material)
    const machines = [started(), started()] as [KvMachine, KvMachine]
    for (const machine of machines) machine.configure({ historyBytes: 65_536 })
    model.limitHistory(65_536)
    for (let step = 0; step < 300; step++) {
      const operation =
        dice.below(4) === 0 ? dice.pick(natives) : encodeEtcdRequest(requests.next())
      const expected = model.apply(operation)
      for (const machine of machines) {
        const bytesMax = machine.bytes + machine.growth(operation)
        assert.equal(machine.apply(operation), expected, `seed ${seed}, step ${step}`)
        assert.ok(operation[0] !== 22 || machine.bytes <= bytesMax, 'it grows as announced')
      }
      if (dice.below(20) === 0) {
        const timeMs = model.timeMs + dice.between(1, 1500)
        for (const one of [model, ...machines]) one.advance(timeMs)
      }
      if (dice.below(20) === 0) machines[1] = restored(machines[1])
      assert.is(machines[0].hash(), machines[1].hash())
      checkReads(machines[1], model, requests.kv(), requests.revision())
    }
    const { firstRevision } = model
    const events = [...(machines[1].changesFrom(firstRevision) ?? [])].map(({ event }) =>
      decodeKvEvent(event),
    )
    assert.equal(
      events,
      model.events.filter(({ item }) => item.revision >= firstRevision),
    )
    if (firstRevision > 1) forgetful++
  }
  assert.ok(forgetful > 0, 'a history was cut')
})

test('at level 1 a request is malformed, and needs level 2', () => {
  const machine = new KvMachine()
  const operation = encodeEtcdRequest(put('a', '1'))
  assert.equal(machine.apply(operation), MALFORMED_RESULT)
  assert.equal([machine.levelOf(operation), machine.hash()], [2, new KvMachine().hash()])
})

test('an empty store moves to revision 1 before it answers, also in a snapshot', () => {
  const machine = started()
  assert.is(query(machine, range(ALL)), 'misrouted')
  assert.is(apply(machine, range(span('a'))).revision, 1)
  assert.is(apply(restored(machine), put('a', '1')).revision, 2)
})

test('a chosen id is the same in both APIs, and the id of a native lease never comes back', () => {
  const machine = started()
  apply(machine, { type: 'grant', id: 2n, ttl: 9e9 })
  assert.equal([nativeGrant(machine), nativeGrant(machine)], [1, 3])
  assert.is(apply(machine, { type: 'grant', id: 1n, ttl: 5 }), 'lease-exists')
  apply(machine, { type: 'revoke', id: 1n })
  assert.is(apply(machine, { type: 'grant', id: 1n, ttl: 5 }).id, 1n)
  const kept = machine.apply(encodeMultiKeyOperation({ type: 'keepLease', lease: 1 }))
  assert.is(decodeLeaseResult(kept).refused, 'no-lease')
  const page = restored(machine).query(encodeKvQuery({ type: 'leases', after: 0, limit: 9 }))
  const listed = decodeLeaseList(page).leases.map(({ lease, ttlMs }) => [lease, ttlMs])
  assert.equal(listed, [
    [2, 0xffff_ffff],
    [3, 1000],
    [8e15 + 1, 5000],
  ])
  assert.equal(query(machine, { type: 'leases' }).ids, [2n, 3n, 1n])
})

test('the ids of ended leases take no room once the history has forgotten them', () => {
  const machine = started()
  machine.configure({ historyBytes: 65_536 })
  for (let id = -1n; id > -5000n; id--) {
    apply(machine, { type: 'grant', id, ttl: 5 })
    apply(machine, put('a', 'x'.repeat(200), { lease: id }))
    apply(machine, { type: 'revoke', id })
  }
  const aliasBytes = [...machine.clone().pieces()].at(-1)?.length ?? 0
  assert.ok(aliasBytes < 24 * 1200, `${aliasBytes} bytes`)
  const past = range(span('a'), { revision: machine.revision - 1 })
  assert.is(query(restored(machine), past).kvs[0].lease, -4999n)
})

test('a claim is not put or deleted, and a range delete leaves it', () => {
  const machine = started()
  const claim = {
    type: 'claim',
    queue: latin1('lock/a/'),
    ttlMs: 1000,
    places: 1,
    value: latin1(''),
  } as const
  const key = `lock/a/${decodeClaimResult(machine.apply(encodeMultiKeyOperation(claim))).lease}`
  assert.is(apply(machine, txn([put('a', '1'), put(key, '')])), 'claimed')
  assert.is(apply(machine, deleteRange(span(key))), 'claimed')
  apply(machine, put('b', '1'))
  assert.is(apply(machine, deleteRange(ALL)).deleted, 1)
  assert.equal(
    query(machine, range(ALL)).kvs.map((kv: Result) => wordOf(kv.key)),
    [key],
  )
})

test('a key that expires has a lease that tells its time, and that nobody can renew or revoke', () => {
  const machine = started()
  const expiring = { key: latin1('a'), value: latin1('1'), ttlMs: 10_000 }
  machine.apply(encodeKvOperation({ type: 'put', condition: { type: 'none' }, ...expiring }))
  const id = query(machine, range(span('a'))).kvs[0].lease
  const { ttl, keys } = query(machine, { type: 'timeToLive', id, keys: true })
  assert.equal([ttl, keys], [9, [latin1('a')]])
  assert.is(apply(machine, { type: 'keepAlive', id }).ttl, 0)
  assert.is(apply(machine, { type: 'revoke', id }), 'lease-not-found')
  apply(machine, put('a', '2', { ignoreLease: true }))
  machine.advance(11_000)
  assert.is(machine.size, 0)
})

test('a lease and a range delete take more than 10,000 keys, at one revision', () => {
  for (const end of [{ type: 'revoke', id: 7n } as const, deleteRange(ALL)]) {
    const machine = started()
    apply(machine, { type: 'grant', id: 7n, ttl: 5 })
    fill(machine, 10_050, '', 7n)
    assert.ok(machine.extraWork(encodeEtcdRequest(end)) > 10_000)
    assert.equal([apply(machine, end).revision, machine.size], [10_052, 0])
  }
})

test('a write whose answer is too large changes nothing, and a failed comparison leaves large reads to a query', () => {
  const machine = started()
  fill(machine, 9, 'x'.repeat(1_000_000))
  const before = machine.hash()
  assert.is(apply(machine, txn([put('a', '1'), range(ALL)])), 'answer-too-large')
  assert.is(apply(machine, deleteRange(ALL, true)), 'answer-too-large')
  const absent = { ...span('k0'), result: 0, target: 0, value: latin1(''), number: 0n }
  const swap = txn([put('k0', '')], [absent], [range(span('k0'))])
  assert.is(machine.extraWork(encodeEtcdRequest(swap)), 0)
  assert.is(apply(machine, swap), 'misrouted')
  assert.is(query(machine, swap).responses[0].kvs[0].value.length, 1_000_000)
  assert.is(query(machine, range(ALL)).kvs.length, 9)
  assert.is(machine.hash(), before)
  apply(machine, deleteRange(span('k0')))
  assert.is(query(machine, swap), 'misrouted')
})

test('a write that would look at millions of keys changes nothing', () => {
  const machine = started()
  fill(machine, 2000, '')
  const ends = Array.from({ length: 100 }, (_, at) =>
    deleteRange(span(`k${1000 + at}`, `k${1000 + at}.`)),
  )
  const counts = Array(28).fill(range(ALL, { countOnly: true }))
  assert.is(apply(machine, txn([...ends, ...counts])), 'too-much-work')
  assert.is(machine.size, 2000)
})

test.run()
