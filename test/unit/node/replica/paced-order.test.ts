/** A write that waits for room on the line stays behind the retry of an earlier one. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { get, put, type ReplicaNode, start, valueIn } from '../../../support/raft/raft-replicas.ts'

for (const role of ['follower', 'leader'])
  test(`a session at a ${role} keeps its order through a change of leader`, () => {
    let roomBytes = 1e9
    const { cluster, leader, session } = start({ options: { roomTo: () => roomBytes } })
    const node = role === 'leader' ? leader : (cluster.followers()[0] as ReplicaNode)
    cluster.isolate(leader.name)
    for (const sequence of [1, 2]) {
      const write = { session, sequence, firstOutstanding: 1, timeoutMs: 60_000 }
      node.replica.request(10 + sequence, put(write, 'key', `${sequence}`))
      cluster.settle()
      roomBytes = 0
    }
    if (role === 'follower') cluster.crash(leader)
    else {
      for (let ticks = 0; ticks < 300 && leader.replica.raft.role === 'leader'; ticks++)
        cluster.tick()
      for (let ticks = 0; ticks < 300 && (cluster.leader ?? leader) === leader; ticks++)
        cluster.tick()
      cluster.heal()
    }
    cluster.settle()
    roomBytes = 1e9
    for (const id of [11, 12]) assert.ok(cluster.answerOf(node, id).ok)
    node.replica.request(13, get('key'))
    assert.is(valueIn(cluster.answerOf(node, 13)), '2')
  })

test.run()
