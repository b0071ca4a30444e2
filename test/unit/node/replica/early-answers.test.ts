/** A write at a follower takes one round trip: rules 72 and 73 by example. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ServiceRequest } from '../../../../node/replica/request-table.ts'
import {
  del,
  errorOf,
  type FrameFlight,
  get,
  openSession,
  outcomeOf,
  put,
  type ReplicaNode,
  sessionIn,
  start,
  valueIn,
} from '../../../support/raft/raft-replicas.ts'

const DONE = { status: 'done', succeeded: true }

const typeOf = ({ frame }: FrameFlight) => (frame.type === 'raft' ? frame.message.type : frame.type)

/** From the start, the leader hears no acknowledgement, so that it commits nothing itself. */
function labOf({ size = 3, isDistant = true, settings = {} } = {}) {
  const started = start({ size, settings, options: { isDistant: () => isDistant } })
  const { cluster, session } = started
  let id = 1
  const ask = (at: ReplicaNode, request: ServiceRequest): number => {
    at.replica.request(++id, request)
    cluster.settle()
    return id
  }
  const next = () => ({ session, sequence: id + 1 })
  const write = (at: ReplicaNode, value = 'v', key = 'k') => ask(at, put(next(), key, value))
  const deafen = (): void => {
    cluster.hold = (flight) => typeOf(flight) === 'appendResponse'
  }
  return { ...started, ask, next, write, deafen }
}

test('a follower answers each of its writes before the leader has committed it', () => {
  const { leader, follower, ask, next, deafen } = labOf()
  deafen()
  const { commitIndex } = leader.replica.raft.log
  // The three share an entry, so the follower must tell their results apart.
  leader.replica.request(100, put({ ...next(), sequence: 100, firstOutstanding: 1 }, 'a', '1'))
  follower.replica.request(
    101,
    put({ ...next(), sequence: 101, firstOutstanding: 1 }, 'b', '1', true),
  )
  const second = ask(
    follower,
    put({ ...next(), sequence: 102, firstOutstanding: 1 }, 'b', '2', true),
  )
  assert.equal(outcomeOf(follower.answer(101)), DONE)
  assert.equal(outcomeOf(follower.answer(second)), { status: 'done', succeeded: false })
  assert.is(leader.replica.raft.log.commitIndex, commitIndex)
})

test('an early answer waits for that of an earlier write which was not delegated', () => {
  const { cluster, follower, write } = labOf()
  cluster.hold = (flight) => typeOf(flight) === 'forwardReply'
  const large = write(follower, 'v'.repeat(70_000))
  const small = write(follower)
  assert.is(follower.answer(small), null)
  const [reply] = cluster.held as [FrameFlight]
  follower.replica.receive(reply.from, reply.frame)
  cluster.settle()
  assert.equal([outcomeOf(follower.answer(large)), outcomeOf(follower.answer(small))], [DONE, DONE])
})

test("the leader's later reply answers nothing twice", () => {
  const { cluster, follower, write, deafen } = labOf()
  deafen()
  const id = write(follower)
  cluster.release()
  cluster.tick(3)
  assert.equal(outcomeOf(follower.answer(id)), DONE)
})

for (const [name, options, value] of [
  ['among five voters', { size: 5 }, 'v'],
  ['on a LAN', { isDistant: false }, 'v'],
  ['for a large write', {}, 'v'.repeat(70_000)],
] as const) {
  test(`${name} the follower waits for the leader`, () => {
    const { cluster, leader, follower, write, deafen } = labOf(options)
    deafen()
    const id = write(follower, value)
    assert.is(follower.answer(id), null)
    assert.is(leader.replica.raft.delegatedIndex, 0)
    cluster.release()
    assert.equal(outcomeOf(cluster.answerOf(follower, id)), DONE)
  })
}

for (const slow of ['leader', 'follower'] as const) {
  test(`the answer waits for the disk of the ${slow}, and the sending does not`, () => {
    const lab = labOf()
    const { cluster, leader, follower, write, deafen } = lab
    deafen()
    lab[slow].slowDisk = true
    const id = write(follower)
    assert.is(follower.replica.raft.log.lastIndex, leader.replica.raft.log.lastIndex)
    assert.is(follower.answer(id), null)
    cluster.finishSave(lab[slow])
    cluster.settle()
    assert.equal(outcomeOf(follower.answer(id)), DONE)
  })
}

test('a read at the other follower sees the write in one round trip, and one at the leader waits', () => {
  const { cluster, leader, follower, other, ask, write, deafen } = labOf()
  deafen()
  write(follower, 'new')
  const atLeader = ask(leader, get('k'))
  const atOther = ask(other, get('k'))
  assert.is(valueIn(other.answer(atOther)), 'new')
  assert.is(leader.answer(atLeader), null)
  cluster.release()
  assert.is(valueIn(cluster.answerOf(leader, atLeader)), 'new')
})

test('a read whose index dies with its leader is asked again', () => {
  const { cluster, leader, follower, other, ask, write } = labOf()
  cluster.hold = (flight) => typeOf(flight) === 'append'
  // The next leader's log stays shorter than the delegated index.
  for (const key of 'abcd') write(leader, 'lost', key)
  write(follower)
  const id = ask(other, get('a'))
  assert.is(other.answer(id), null)
  cluster.crash(leader)
  cluster.held = []
  cluster.hold = null
  assert.is(valueIn(cluster.answerOf(other, id)), null)
})

test('a state that an acknowledged delete has emptied is not called full', () => {
  const { cluster, leader, follower, other, ask, next, write, deafen } = labOf({
    settings: { maxStateBytes: 64 * 1024 },
  })
  const large = 'v'.repeat(40_000)
  assert.equal(outcomeOf(leader.answer(write(leader, large, 'old'))), DONE)
  deafen()
  assert.equal(outcomeOf(follower.answer(ask(follower, del(next(), 'old')))), DONE)
  assert.is(errorOf(other.answer(write(other, large, 'new'))).code, 'overloaded')
  cluster.release()
  assert.equal(outcomeOf(other.answer(write(other, large, 'new'))), DONE)
  // Until the state has had room for a while, no delegation can delay a refusal.
  deafen()
  write(follower)
  assert.equal(errorOf(other.answer(write(other, large, 'more'))), {
    code: 'quota',
    maybeApplied: false,
  })
})

test('a write counts towards the quota before the leader has applied its session', () => {
  const { cluster, leader, follower, ask, write, deafen } = labOf({
    settings: { maxStateBytes: 64 * 1024 },
  })
  const large = 'v'.repeat(40_000)
  write(leader, large, 'old')
  deafen()
  const session = sessionIn(follower.answer(ask(follower, openSession())))
  const id = ask(follower, put({ session, sequence: 1 }, 'new', large))
  cluster.release()
  assert.is(errorOf(follower.answer(id)).code, 'overloaded')
})

for (const fault of ['hang', 'fill up'] as const) {
  test(`a read is answered if the followers' disks ${fault} while it waits for a delegated entry`, () => {
    const { cluster, follower, other, ask, write } = labOf()
    for (const one of [follower, other]) one.slowDisk = true
    write(follower)
    const id = ask(other, get('k'))
    if (fault === 'fill up')
      for (const one of [follower, other]) Object.assign(one, { slowDisk: false, fullDisk: true })
    cluster.tick(100)
    assert.is(other.answer(id)?.ok, true)
  })
}

test('an idle cluster sends none of the new messages', () => {
  const { cluster, follower, write } = labOf()
  write(follower)
  const seen = new Set<string>()
  cluster.hold = (flight) => !seen.add(typeOf(flight))
  cluster.tick(100)
  assert.equal([...seen].sort(), ['heartbeat', 'heartbeatResponse', 'leaderView'])
})

test.run()
