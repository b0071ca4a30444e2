/** Rule 59: when the request of a follower confirms the leader without a round of heartbeats. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { askerOf, askingBody } from '../../node/replica/linearizable-reads.ts'
import { change, changeHeld, demote, promote } from '../support/raft/membership.ts'
import { Cluster } from '../support/raft/raft-cluster.ts'

/** Returns the nodes whose request n1 answers although no heartbeat is answered. */
function confirming(cluster: Cluster, termAhead = 0): string {
  const leader = cluster.node('n1')
  cluster.isolate('n1')
  const others = cluster.nodes.filter((one) => one !== leader)
  for (const [at, { peer }] of others.entries())
    leader.raft.readIndex(at, { peer, term: leader.raft.term + termAhead })
  cluster.settle()
  for (const { index } of leader.reads) assert.is(index, leader.raft.log.commitIndex)
  return leader.reads.map(({ requestId }) => others[requestId]?.name).join(' ')
}

function led(size: number, ...learners: number[]): Cluster {
  const cluster = new Cluster({ size })
  const leader = cluster.lead('n1')
  if (learners.length > 0) change(cluster, leader, ...learners.map(demote))
  return cluster
}

test('a voter of three confirms; a learner, a voter of four or five, and another term do not', () => {
  assert.is(confirming(led(4, 4)), 'n2 n3')
  assert.equal(
    [led(4), led(5)].map((one) => confirming(one)),
    ['', ''],
  )
  assert.equal(
    [1, -1].map((ahead) => confirming(led(3), ahead)),
    ['', ''],
  )
})

test('in a joint configuration the two must be a majority of each half', () => {
  const joint = (...changes: ReturnType<typeof demote>[]): string => {
    const cluster = led(5, 4, 5)
    changeHeld(cluster, cluster.node('n1'), ...changes)
    return confirming(cluster)
  }
  assert.is(joint(demote(3), promote(4)), 'n2')
  assert.is(joint(promote(4), promote(5)), '')
  assert.is(joint(demote(1), promote(4)), '')
})

test('a leader that has committed no entry of its term is not confirmed', () => {
  const cluster = new Cluster({ size: 3 })
  cluster.hold = ({ message }) => message.type === 'appendResponse'
  cluster.campaign('n1')
  cluster.settle()
  assert.is(cluster.node('n1').raft.role, 'leader')
  assert.is(confirming(cluster), '')
})

test('every term survives the wire, and an empty request has none', () => {
  for (const term of [0, 1, 256, 2 ** 32 + 7, 2 ** 52 + 1])
    assert.is(askerOf('n2', askingBody(term))?.term, term)
  assert.is(askerOf('n2', new Uint8Array(0)), undefined)
})

test.run()
