/**
 * The queue that spreads bulk work over event-loop turns, and the order of one connection's
 * messages in it.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { TurnQueue } from '../../../base/turn-queue.ts'
import { pacedInOrder } from '../../../node/gateway/ws/paced-in-order.ts'

const KIB = 1024

function queued(sizes: number[]) {
  const queue = new TurnQueue()
  const done: number[] = []
  for (const [at, bytes] of sizes.entries()) queue.run(bytes, () => done.push(at))
  const connect = () => pacedInOrder({ queueBulk: (bytes, work) => queue.run(bytes, work) })
  return { done, connect }
}

test('a turn ends with the work that brings it to 256 KiB', async () => {
  const { done } = queued([100, 100, 100, 1000, 1, 255, 1].map((size) => size * KIB))
  for (const expected of [[0, 1, 2], [3], [4, 5], [6]]) {
    assert.equal(done.splice(0), expected)
    await nextTurn()
  }
})

test('beyond a backlog of 32 MiB the oldest work runs at once, also if it is empty', () => {
  assert.equal(queued(Array(36).fill(KIB * KIB)).done, [0, 1, 2, 3])
  assert.is(queued(Array(40_000).fill(0)).done.length, 40_000 - 32 * KIB)
})

test('a small message waits only for a large one of its own connection', async () => {
  const { connect } = queued([KIB * KIB])
  const loud = connect()
  const quiet = connect()
  const order: string[] = []
  loud(KIB * KIB, () => order.push('large'))
  loud(1, () => order.push('small'))
  quiet(1, () => order.push('quiet'))
  await nextTurn()
  assert.equal(order, ['quiet', 'large'])
  await nextTurn()
  quiet(KIB * KIB, () => {})
  loud(1, () => order.push('later'))
  assert.equal(order, ['quiet', 'large', 'small', 'later'])
})

test('each connection gets all its messages in their order', async () => {
  const message = fc.record({
    from: fc.nat(2),
    bytes: fc.constantFrom(0, 100, 40 * KIB, 300 * KIB, 20_000 * KIB),
    endsTurn: fc.boolean(),
  })
  const property = fc.property(fc.array(message, { minLength: 20 }), async (messages) => {
    const { connect } = queued([])
    const all = [0, 1, 2].map(() => ({ take: connect(), sent: [0], got: [0] }))
    for (const [at, { from, bytes, endsTurn }] of messages.entries()) {
      const { take, sent, got } = all[from] as (typeof all)[0]
      sent.push(at)
      take(bytes, () => got.push(at))
      if (endsTurn) await nextTurn()
    }
    for (const _ of messages) await nextTurn()
    for (const { sent, got } of all) assert.equal(got, sent)
  })
  await fc.assert(property, { seed: 38 })
})

test.run()
