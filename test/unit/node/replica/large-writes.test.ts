/**
 * Writes that no Append or no record could carry: they are refused before they enter the log,
 * wherever they come from.
 */

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { PeerFrame } from '../../../../node/frames.ts'
import { encodeCommandBatch } from '../../../../node/state/command-batch.ts'
import { COMMAND_HEADER_BYTES, encodeCommand } from '../../../../protocol/protocol.ts'
import {
  errorOf,
  openSession,
  outcomeOf,
  put,
  ReplicaCluster,
  type ReplicaNode,
  sessionIn,
} from '../../../support/raft/raft-replicas.ts'
import { SESSION_KEY } from '../../../support/session-key.ts'

/** As in raft/entry-codec.ts. */
const PAYLOAD_BYTES_MAX = 8 * 1024 * 1024

function start() {
  const cluster = new ReplicaCluster()
  const leader = cluster.elect()
  const [follower] = cluster.followers() as [ReplicaNode]
  leader.replica.request(1, openSession())
  const opened = cluster.answerOf(leader, 1)
  cluster.tick(3)
  return { cluster, leader, follower, session: sessionIn(opened) }
}

const large = suite('large writes')

large('a forwarded write that no Append can carry is refused, and writes go on', () => {
  const { cluster, leader, follower, session } = start()
  const before = leader.replica.raft.log.lastIndex
  // It fits into a forward frame, and one more header does not.
  const large = encodeCommand({
    kind: 'operation',
    session,
    sessionKey: SESSION_KEY,
    sequence: 1,
    firstOutstanding: 1,
    operation: new Uint8Array(15_728_600 - COMMAND_HEADER_BYTES).fill(1),
  })
  assert.is(large.length, 15_728_600)
  const frame: PeerFrame = {
    type: 'forward',
    requestId: 78,
    request: 'command',
    body: encodeCommandBatch([large]),
  }
  leader.replica.receive(follower.peer, frame)
  const { frames } = leader.replica.drain()
  const reply = frames.get(follower.peer)?.find((one) => one.type === 'forwardReply')
  assert.is(reply?.type === 'forwardReply' && reply.replies[0]?.outcome, 'too-large')
  assert.is(leader.replica.raft.log.lastIndex, before)
  follower.replica.request(3, put({ session, sequence: 2 }, 'k', 'v'))
  assert.equal(outcomeOf(cluster.answerOf(follower, 3)), { status: 'done', succeeded: true })
})

large('a leader that cannot send its Appends steps down, and another one takes over', () => {
  const { cluster, leader, follower, session } = start()
  leader.replica.raft.resign('frame-too-large')
  assert.is(leader.replica.raft.role, 'follower')
  cluster.elect()
  follower.replica.request(3, put({ session, sequence: 1 }, 'k', 'v'))
  assert.equal(outcomeOf(cluster.answerOf(follower, 3)), { status: 'done', succeeded: true })
  assert.ok(
    leader.events.some(({ event, fields }) => {
      return event === 'leader.resigned' && fields.reason === 'frame-too-large'
    }),
  )
})

large('a write that is too large for the log is refused at once, wherever it is sent', () => {
  const { cluster, leader, follower, session } = start()
  const value = 'x'.repeat(PAYLOAD_BYTES_MAX)
  for (const node of [leader, follower]) {
    node.replica.request(5, put({ session, sequence: 1 }, 'k', value))
    assert.equal(errorOf(cluster.answerOf(node, 5)), { code: 'too-large', maybeApplied: false })
  }
})

large.run()
