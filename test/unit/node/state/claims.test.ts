/**
 * Claims in the key-value machine, and the callers that wait for a permit: against the model, and
 * by example.
 */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ClaimWaiters } from '../../../../node/replica/claim-waiters.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { decodeUtf8, toBytes, toPut, toTransaction } from '../../../../protocol/kv/transaction.ts'
import {
  type ClaimRequest,
  decodeClaimResult,
  decodeKvResult,
  decodeRangeDeleteResult,
  decodeTransactionResult,
  encodeKvOperation,
  encodeKvQuery,
  encodeMultiKeyOperation,
  encodeQueuePage,
  rangeOf,
} from '../../../../protocol/protocol.ts'
import { encodedOperations } from '../../../support/kv-codecs.ts'
import { KvModel } from '../../../support/kv-model.ts'

const QUEUES = ['lock/a/', 'lock//', 'election/a/']
const QUEUE = toBytes('lock/a/')

function machineAt(level: number): KvMachine {
  const machine = new KvMachine()
  machine.useLevel(level)
  return machine
}

function claim(machine: KvMachine, places = 1): ClaimRequest {
  const operation = { type: 'claim', queue: QUEUE, ttlMs: 1000, places, value: QUEUE } as const
  const { lease, token } = decodeClaimResult(machine.apply(encodeMultiKeyOperation(operation)))
  return { queue: QUEUE, lease, token, places }
}

function revoke(machine: KvMachine, { lease }: { lease: number }): void {
  machine.apply(encodeMultiKeyOperation({ type: 'revokeLease', lease }))
}

function restored(machine: KvMachine): KvMachine {
  const restorer = machine.restorer()
  for (const piece of machine.clone().pieces()) restorer.write(piece.slice())
  return restorer.finish()
}

const test = suite('claims')

test('any operations on claims and their neighbours, at both levels and across snapshots', async () => {
  const ends = ['', '1', '2', '3', '01', '2/2', 'state']
  const key = fc
    .constantFrom('lo', ...QUEUES.flatMap((queue) => ends.map((end) => queue + end)))
    .map(toBytes)
  const lease = fc.integer({ min: 1, max: 3 })
  const operation = encodedOperations({
    ...{ key, lease, value: fc.constant(toBytes('1')), ttlMs: fc.constant(1000) },
    condition: fc.constant({ type: 'none' }),
  })
  // Random puts seldom hit a claim.
  const oldClaim = fc
    .tuple(fc.constantFrom(...QUEUES), lease)
    .map(([queue, id]) => encodeKvOperation(toPut(queue + id, '', { lease: id })))
  const steps = fc.array(fc.oneof(operation, operation, oldClaim), { minLength: 20, maxLength: 60 })
  const property = fc.property(steps, fc.nat(40), fc.nat(60), (operations, raisedAt, copiedAt) => {
    let machine = new KvMachine()
    const model = new KvModel()
    for (const [at, bytes] of operations.entries()) {
      if (at === copiedAt) machine = restored(machine)
      model.level = at < raisedAt ? 1 : 2
      machine.useLevel(model.level)
      if (machine.levelOf(bytes) > model.level) continue
      assert.equal(machine.apply(bytes), model.apply(bytes))
    }
    for (const prefix of ['', 'lock/', ...QUEUES].map(toBytes)) {
      for (const [after, limit] of [
        [null, 1],
        [null, 3],
        [toBytes('lock//'), 100],
      ] as const) {
        const query = { type: 'queues', prefix, after, limit } as const
        assert.equal(machine.query(encodeKvQuery(query)), encodeQueuePage(model.queues(query)))
      }
    }
    for (const { item } of model.events) {
      const queue = toBytes(decodeUtf8(item.key).replace(/[^/]*$/, ''))
      if (!QUEUES.includes(decodeUtf8(queue))) continue
      for (const places of [0, 1, 2]) {
        const request = { queue, lease: item.lease, token: item.createRevision, places }
        assert.is(machine.claimStatusOf(request), model.claimStatusOf(request))
      }
    }
  })
  await fc.assert(property, { seed: 23, numRuns: 300 })
})

test('from level 2 only the end of its lease changes a claim', () => {
  for (const level of [1, 2]) {
    const machine = machineAt(level)
    const first = claim(machine)
    const key = `lock/a/${first.lease}`
    machine.apply(encodeKvOperation(toPut('lock/a/state', 'open', {})))
    const range = encodeMultiKeyOperation({ type: 'deleteRange', ...rangeOf(toBytes('lo')) })
    assert.is(decodeRangeDeleteResult(machine.apply(range)).deleted, level === 1 ? 2 : 1)
    if (level === 1) continue
    const put = decodeKvResult(machine.apply(encodeKvOperation(toPut(key, 'x', {}))))
    const both = toTransaction({
      do: [
        ['put', 'other', ''],
        ['delete', key],
      ],
    })
    const { refused } = decodeTransactionResult(machine.apply(encodeMultiKeyOperation(both)))
    assert.equal([put.refused, refused, machine.size], ['claimed', 'claimed', 1])
    assert.is(machine.claimStatusOf(first), 'held')
    machine.advance(2000)
    assert.equal([machine.claimStatusOf(first), machine.size], ['gone', 0])
  }
})

test('an old key that becomes a claim queues behind the holder', () => {
  const machine = machineAt(2)
  machine.apply(encodeKvOperation(toPut('lock/a/2', '', {})))
  const holder = claim(machine)
  machine.apply(encodeMultiKeyOperation({ type: 'grantLease', ttlMs: 1000 }))
  machine.apply(encodeKvOperation(toPut('lock/a/2', '', { lease: 2 })))
  assert.is(machine.claimStatusOf(holder), 'held')
  assert.is(machine.claimStatusOf({ ...holder, lease: 2, token: machine.revision }), 'waiting')
})

test('a release wakes only those that hold now, and an end only its own caller', () => {
  for (const historyBytes of [1 << 20, 0]) {
    const machine = machineAt(2)
    machine.configure({ historyBytes })
    const waits = new ClaimWaiters()
    const claims = Array.from({ length: 100 }, () => claim(machine, 3))
    waits.applied(machine)
    const woken: number[] = []
    for (const one of claims.slice(3)) waits.wait(one, () => woken.push(one.lease))
    for (const lease of [2, 50, 1]) revoke(machine, { lease })
    waits.applied(machine)
    assert.equal(
      woken.sort((a, b) => a - b),
      [4, 5, 50],
    )
    waits.tick(19_000)
    assert.is(waits.count, 94)
    waits.tick(1_000)
    assert.equal([waits.count, woken.length], [0, 97])
  }
})

test('a node that lags behind says waiting, and wakes the caller when it has the claim', () => {
  const leader = machineAt(2)
  const follower = machineAt(2)
  const request = claim(leader)
  const waits = new ClaimWaiters()
  const statuses = [follower.claimStatusOf(request)]
  waits.wait(request, () => statuses.push(follower.claimStatusOf(request)))
  claim(follower)
  waits.applied(follower)
  assert.equal(statuses, ['waiting', 'held'])
})

test.run()
