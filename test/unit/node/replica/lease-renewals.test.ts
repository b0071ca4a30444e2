/** Renewals that stay out of the log: what they cost, and rules 60 to 62 by example. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ConfChange } from '../../../../node/raft/change.ts'
import { AppliedState } from '../../../../node/state/applied-state.ts'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import { encodeEtcdRequest } from '../../../../protocol/etcd/requests.ts'
import { toPut } from '../../../../protocol/kv/transaction.ts'
import {
  decodeLeaseList,
  decodeLeaseResult,
  decodeOutcome,
  encodeCommand,
  encodeKvOperation,
  encodeKvQuery,
  encodeMultiKeyOperation,
} from '../../../../protocol/protocol.ts'
import { DENIED, encodeUserChange, envelopeOf } from '../../../../protocol/users.ts'
import { Counter } from '../../../support/counter.ts'
import { type ReplicaNode, start, TICK_MS } from '../../../support/raft/raft-replicas.ts'
import { SESSION_KEY } from '../../../support/session-key.ts'

const TTL_MS = 3000
const grant = (ttlMs = TTL_MS) => encodeMultiKeyOperation({ type: 'grantLease', ttlMs })
const keep = (lease = 1) => encodeMultiKeyOperation({ type: 'keepLease', lease })

/** A cluster with the lease 1, which was renewed for longer than its TTL, and last just now. */
function labOf({ size = 3, tickMs = TICK_MS, ttlMs = TTL_MS } = {}) {
  const started = start({ size, options: { tickMs } })
  const { cluster, leader, session } = started
  let id = 1
  const send = (operation: Uint8Array, at: ReplicaNode): number => {
    const numbers = { session, sessionKey: SESSION_KEY, sequence: ++id, firstOutstanding: id }
    const command = encodeCommand({ kind: 'operation', ...numbers, operation })
    at.replica.request(id, { type: 'command', command, timeoutMs: 10_000 })
    return id
  }
  const answerOf = (at: ReplicaNode, request: number): Uint8Array => {
    const answer = cluster.answerOf(at, request)
    if (!answer.ok) throw new Error(answer.error.message)
    return answer.body
  }
  const write = (operation: Uint8Array, at = leader): Uint8Array => {
    const { status, body } = decodeOutcome(answerOf(at, send(operation, at)))
    assert.is(status, 'done')
    return body
  }
  const pass = (ms: number): void => cluster.tick(ms / tickMs)
  const renew = (times: number, everyMs: number, at = leader): void => {
    for (let left = times; left > 0; left--) {
      pass(everyMs)
      assert.equal(decodeLeaseResult(write(keep(), at)), { lease: 1, ttlMs })
    }
  }
  const change = (one: ConfChange): void => {
    leader.replica.raft.changeConfiguration(-1, [one], { ifIndex: null, reason: 'test' })
    cluster.settle()
  }
  const remainingAt = (at: ReplicaNode): number[] => {
    const query = encodeKvQuery({ type: 'leases', after: 0, limit: 10 })
    at.replica.request(++id, {
      type: 'query',
      query,
      consistency: 'linearizable',
      timeoutMs: 10_000,
    })
    return decodeLeaseList(answerOf(at, id)).leases.map(({ remainingMs }) => remainingMs)
  }
  /** The lease must last this long from now, and end soon after. */
  const endsIn = (ms: number, lateMs = 150): void => {
    pass(ms)
    assert.ok(cluster.leader?.machine.renewableLeases.has(1), 'it has ended early')
    pass(lateMs)
    assert.not(cluster.elect().machine.renewableLeases.has(1), 'it is overdue')
  }
  const restart = (nodes: readonly ReplicaNode[]): void => {
    for (const node of nodes) cluster.crash(node)
    for (const node of nodes) cluster.restart(node)
  }
  const writtenBy = (work: () => void): { entries: number; bytes: number } => {
    const before = leader.disk.entries.length
    work()
    const added = leader.disk.entries.slice(before)
    return { entries: added.length, bytes: added.reduce((sum, one) => sum + one.payload.length, 0) }
  }
  write(grant(ttlMs))
  renew(8, Math.max(500, tickMs))
  return {
    ...started,
    send,
    answerOf,
    write,
    pass,
    renew,
    change,
    remainingAt,
    endsIn,
    restart,
    writtenBy,
  }
}

test('renewals write nothing, at any member and alone', () => {
  for (const size of [3, 1]) {
    const { cluster, renew, writtenBy, endsIn } = labOf({ size })
    const written = writtenBy(() => {
      for (const node of cluster.nodes) renew(4, 500, node)
    })
    assert.is(written.entries, 0)
    endsIn(TTL_MS)
  }
})

test("three hours of a host's renewals cost a few entries, which keep its session", () => {
  const { renew, writtenBy } = labOf({ size: 1, tickMs: 1000, ttlMs: 30_000 })
  const { entries, bytes } = writtenBy(() => renew(3 * 360, 10_000))
  assert.ok(entries <= 12 && bytes <= 400, `${entries} entries, ${bytes} bytes`)
})

test("etcd's keep-alive gets the same answer without the log", () => {
  const { write, writtenBy } = labOf()
  write(encodeEtcdRequest({ type: 'grant', id: -7n, ttl: 5 }))
  const keepAlive = encodeEtcdRequest({ type: 'keepAlive', id: -7n })
  const logged = [...write(keepAlive)]
  assert.is(writtenBy(() => assert.equal([...write(keepAlive)], logged)).entries, 0)
})

test('more leases than the memory takes share their entries, and all stay', () => {
  const { leader, write, pass, writtenBy } = labOf({ size: 1 })
  for (let lease = 2; lease <= 1500; lease++) for (const one of [grant(), keep(lease)]) write(one)
  pass(900)
  const { entries } = writtenBy(() => {
    for (let lease = 1; lease <= 1500; lease++) write(keep(lease))
  })
  pass(TTL_MS)
  assert.equal([entries, leader.machine.counts.leases], [2, 1500])
})

test('every member reports the remaining TTL, also one that has missed a renewal', () => {
  const { cluster, other, pass, renew, remainingAt } = labOf()
  cluster.hold = ({ to, frame }) => to === other.peer && frame.type === 'renewals'
  renew(1, 500)
  cluster.hold = null
  pass(1000)
  assert.equal(cluster.nodes.flatMap(remainingAt), [2000, 2000, 2000])
  cluster.hold = ({ from, frame }) => from === other.peer && frame.type === 'renewalsReply'
  renew(2, 10)
  assert.equal(remainingAt(other), [TTL_MS])
})

test('rule 60: a deposed leader acknowledges nothing', () => {
  const { cluster, leader, follower, other, send } = labOf()
  cluster.hold = ({ to, frame }) => to === leader.peer && frame.type === 'raft'
  for (let left = 300; left > 0 && cluster.leader === leader; left--) {
    for (const { replica } of [follower, other]) replica.tick()
    cluster.settle()
  }
  const request = send(keep(), leader)
  cluster.settle()
  assert.equal([leader.replica.raft.role, leader.answer(request)], ['leader', null])
})

test('rule 60: a renewal overtakes neither a revocation nor an expiry', () => {
  for (const end of ['gathered', 'proposed', 'expired']) {
    const { cluster, leader, send, answerOf, pass } = labOf()
    pass(end === 'expired' ? TTL_MS + 90 : 0)
    cluster.hold = ({ frame }) => frame.type === 'raft' && frame.message.type === 'append'
    if (end !== 'expired') send(encodeMultiKeyOperation({ type: 'revokeLease', lease: 1 }), leader)
    if (end !== 'gathered') pass(20)
    const request = send(keep(), leader)
    cluster.settle()
    cluster.hold = null
    cluster.release()
    assert.is(
      decodeLeaseResult(decodeOutcome(answerOf(leader, request)).body).refused,
      'no-lease',
      end,
    )
  }
})

test('rule 60: a renewal overtakes only those writes that cannot end its lease', () => {
  for (const [pending, isOvertaken] of [
    [encodeKvOperation(toPut('k', 'v', {})), true],
    [encodeMultiKeyOperation({ type: 'revokeLease', lease: 2 }), true],
    [encodeEtcdRequest({ type: 'revoke', id: 1n }), false],
    [encodeEtcdRequest({ type: 'revoke', id: 77n }), false],
    [encodeUserChange({ action: 'add', of: 'user', name: 'ann', grants: [] }), false],
  ] as const) {
    const { cluster, leader, send } = labOf()
    cluster.hold = ({ frame }) => frame.type === 'raft' && frame.message.type === 'append'
    send(pending, leader)
    cluster.settle()
    const { log } = leader.replica.raft
    const before = log.lastIndex
    send(keep(), leader)
    cluster.settle()
    assert.is(log.lastIndex === before, isOvertaken, `${pending}`)
  }
})

test('a user renews only its own lease, and only while it has its grant', () => {
  const { leader, write, writtenBy } = labOf()
  const grants = [{ access: 'readwrite', kind: 'prefix', key: 'a/', end: '' } as const]
  write(encodeUserChange({ action: 'add', of: 'user', name: 'ann', grants }))
  const generation = leader.machine.users?.serial ?? 0
  const asAnn = (operation: Uint8Array) =>
    write(Buffer.concat([envelopeOf({ key: 'ann', generation }), operation]))
  for (const operation of [grant(), keep(2)]) asAnn(operation)
  assert.is(writtenBy(() => asAnn(keep(2))).entries, 0)
  assert.equal([...asAnn(keep(1))], [DENIED])
  write(encodeUserChange({ action: 'ungrant', of: 'user', name: 'ann', grants }))
  assert.equal([...asAnn(keep(2))], [DENIED])
})

test('rule 61: a new leader learns of a renewal that it has missed, and adds no time', () => {
  const { cluster, leader, follower, renew, pass, endsIn } = labOf()
  cluster.hold = ({ to, frame }) => to === follower.peer && frame.type === 'renewals'
  renew(2, 500)
  pass(1000)
  cluster.hold = ({ from, frame }) => from === leader.peer && frame.type.startsWith('renewals')
  leader.replica.raft.transferLeadership(follower.peer)
  endsIn(TTL_MS - 1000)
  assert.is(cluster.leader, follower)
})

test('rule 62: a renewal survives although the voter that had it has restarted', () => {
  const { cluster, leader, follower, other, renew, restart, endsIn } = labOf()
  cluster.hold = ({ to, frame }) => to === follower.peer && frame.type === 'renewals'
  renew(2, 500)
  cluster.hold = ({ from, frame }) => from === leader.peer && frame.type.startsWith('renewals')
  restart([other])
  leader.replica.raft.transferLeadership(follower.peer)
  endsIn(TTL_MS)
})

test('rule 62: a renewal survives although the voters that had it have lost their votes', () => {
  const { cluster, leader, follower, other, renew, change, endsIn } = labOf()
  cluster.hold = ({ to, frame }) => to === follower.peer && frame.type === 'renewals'
  renew(2, 500)
  cluster.hold = ({ frame }) => frame.type.startsWith('renewals')
  for (const { name } of [other, leader]) change({ type: 'demote', memberId: Number(name[1]) })
  endsIn(TTL_MS)
  assert.equal(follower.replica.raft.tracker.voters, [follower.peer])
})

test('rule 62: restarts of all nodes renew a long lease once, and nothing else', () => {
  const ttlMs = 600_000
  const { cluster, write, renew, pass, restart, remainingAt } = labOf({
    size: 1,
    tickMs: 100,
    ttlMs,
  })
  for (const operation of [grant(ttlMs), grant(ttlMs), keep(3)]) write(operation)
  renew(6, 30_000)
  const secondsAfterRestart = (): number[] => {
    pass(20_000)
    write(encodeKvOperation(toPut('stamp', '', { ttlMs })), cluster.elect())
    restart(cluster.nodes)
    pass(3000)
    return remainingAt(cluster.elect()).map((ms) => Math.ceil(ms / 10_000) * 10)
  }
  assert.equal(secondsAfterRestart(), [600, 400, 400])
  assert.equal(secondsAfterRestart(), [580, 380, 380])
})

test('a snapshot keeps the mark of a lease', () => {
  const { leader } = labOf({ size: 1 })
  const restorer = AppliedState.restorer({
    machine: new KvMachine(),
    hashEveryEntries: 8,
    hashesKept: 1,
  })
  for (const piece of leader.replica.capture()?.pieces() ?? []) restorer.write(piece)
  assert.ok(restorer.finish().leases?.hasKept)
})

test("a user's machine may have members with everyday names, such as `leases`", () => {
  class Rentals extends Counter {
    leases = new Map()
    dropHistory = () => assert.unreachable('its history is its own')
    override clone = () => new Rentals()
  }
  const state = new AppliedState({ machine: new Rentals(), hashEveryEntries: 8, hashesKept: 1 })
  assert.is(state.leases, undefined)
  state.capture({ hasHistory: false })
})

test.run()
