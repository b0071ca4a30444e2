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

test('a session keeps its order if the old leader refuses before the new one is heard', () => {
  let roomBytes = 1e9
  const { cluster, leader, follower, other, session } = start({
    options: { roomTo: () => roomBytes },
  })
  const write = (sequence: number, key: string): void => {
    const head = { session, sequence, firstOutstanding: 1, timeoutMs: 60_000 }
    follower.replica.request(10 + sequence, put(head, key, `${sequence}`))
    cluster.drain(follower)
  }
  cluster.hold = ({ from, to }) => from === other.peer && to === follower.peer
  leader.replica.raft.transferLeadership(other.peer)
  write(1, 'held')
  write(2, 'later')
  roomBytes = 0
  write(3, 'held')
  cluster.settle()
  write(4, 'later')
  cluster.hold = null
  cluster.release()
  cluster.settle()
  roomBytes = 1e9
  for (const id of [11, 12, 13, 14]) assert.ok(cluster.answerOf(follower, id).ok)
  const values = ['held', 'later'].map((key, at) => {
    follower.replica.request(20 + at, get(key))
    return valueIn(cluster.answerOf(follower, 20 + at))
  })
  assert.equal(values, ['3', '4'])
})

test.run()
