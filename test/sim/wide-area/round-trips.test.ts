/** Counts the round trips of reads between homes, and follows where the leader stands. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Cluster } from './line-cluster.ts'

const LINE = {
  rttMs: 30,
  jitterMs: 1,
  lossPpm: 0,
  uplinkBytesPerSecond: 2_500_000,
  reaches: () => true,
}
const FAR_LEADER = { ...LINE, lan: [1, 2] }

function assertCalm(cluster: Cluster, work = () => cluster.idle(60_000)): void {
  const { term } = cluster.node(0).status()
  work()
  assert.is(cluster.node(0).status().term, term)
}

test('a linearizable read takes one round trip at each of three voters', () => {
  const cluster = new Cluster(1, LINE)
  cluster.idle(1000)
  assert.equal(
    [0, 1, 2].map((at) => Math.round(cluster.readMs(at) / LINE.rttMs)),
    [1, 1, 1],
  )
})

test('leadership moves once to the LAN, and stays where an operator then puts it', () => {
  const cluster = new Cluster(1, FAR_LEADER)
  const seconds = cluster.until(() => cluster.node(1).isLeader || cluster.node(2).isLeader)
  assert.ok(seconds > 15 && seconds < 30, `${seconds} s`)
  cluster.idle(1000)
  assert.ok(cluster.readMs(1) < 5)
  assertCalm(cluster)
  cluster.choose(0)
  assertCalm(cluster)
})

test('a transfer to the present leader keeps it', () => {
  const cluster = new Cluster(2, FAR_LEADER)
  cluster.choose(0)
  assertCalm(cluster)
})

test('a leader whose uplink is full stays', () => {
  const cluster = new Cluster(3, { ...LINE, uplinkBytesPerSecond: 200_000 })
  assertCalm(cluster, () => assert.ok(cluster.burst(0) > 30))
})

test.run()
