/** A cluster whose data has a level below 7 serves nothing until it is raised (rule 74). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { raiseFeatureLevel } from '../../../../node/members/feature-level.ts'
import { encodeCommandBatch } from '../../../../node/state/command-batch.ts'
import {
  get,
  openSession,
  ReplicaCluster,
  type ReplicaNode,
} from '../../../support/raft/raft-replicas.ts'

for (const featureLevel of [1, 6]) {
  test(`at level ${featureLevel}, requests wait for level 7, and an absent member does not delay it`, () => {
    const cluster = new ReplicaCluster({ featureLevel })
    const leader = cluster.elect()
    const [follower, absent] = cluster.followers() as [ReplicaNode, ReplicaNode]
    cluster.crash(absent)
    const write = openSession()
    assert.ok(write.type === 'command')
    for (const node of [leader, follower]) {
      node.replica.request(1, write)
      node.replica.request(2, get('key'))
    }
    // A follower of 0.7.0 forwards at any level.
    const body = encodeCommandBatch([write.command])
    leader.replica.receive(follower.peer, {
      type: 'forward',
      requestId: 9,
      request: 'command',
      body,
    })
    cluster.tick(30)
    const kinds = () => leader.disk.entries.map(({ kind }) => kind)
    assert.equal([leader.answers, follower.answers], [[], []])
    assert.equal(kinds(), ['configuration', 'noop'])

    raiseFeatureLevel(leader.replica, { linkTo: () => null })
    for (const node of [leader, follower])
      assert.equal([cluster.answerOf(node, 1).ok, cluster.answerOf(node, 2).ok], [true, true])
    assert.is(kinds()[2], 'configuration')
    assert.is(follower.replica.committed?.featureLevel, 7)
  })
}

test.run()
