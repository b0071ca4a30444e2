/** When the writes of several turns share an entry. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { readCommandBatch } from '../../../../node/state/command-batch.ts'
import { put, start } from '../../../support/raft/raft-replicas.ts'

/** The leader has proposed one write, and has taken two more in later turns. */
function busyLeader() {
  const { leader, session } = start()
  const { replica } = leader
  const { log } = replica.raft
  const first = log.lastIndex + 1
  for (const sequence of [1, 2, 3]) {
    replica.request(10 + sequence, put({ session, sequence }, 'k', 'v'))
    replica.drain()
  }
  assert.is(log.lastIndex, first)
  const writesProposed = (): number => {
    replica.drain()
    return readCommandBatch(log.entryAt(log.lastIndex)?.payload ?? new Uint8Array()).length
  }
  return { replica, first, writesProposed }
}

test('writes wait for the save of the entry before them, and for no follower', () => {
  const { replica, writesProposed } = busyLeader()
  replica.saved()
  assert.is(writesProposed(), 2)
})

test('or for its commit, so that a slow disk of the leader delays none', () => {
  const { replica, first, writesProposed } = busyLeader()
  const { term, tracker } = replica.raft
  for (const peer of tracker.peers) {
    replica.raft.step(peer, { type: 'appendResponse', term, accepted: true, matchIndex: first })
  }
  assert.is(writesProposed(), 2)
})

test('they do not wait behind another kind of entry', () => {
  const { replica, writesProposed } = busyLeader()
  replica.raft.propose('noop', new Uint8Array())
  assert.is(writesProposed(), 2)
})

test.run()
