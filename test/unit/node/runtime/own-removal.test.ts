/**
 * A request that removes a node succeeds whenever the node does go, whoever carries it and whatever
 * is not applied yet.
 */
import { setImmediate as turn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeChangeRequest } from '../../../../node/members/change-request.ts'
import { MemberAdmin } from '../../../../node/runtime/member-admin.ts'
import type { ServiceAnswer } from '../../../../node/service.ts'
import { encodeCommand, encodeMultiKeyOperation, errorBody } from '../../../../protocol/protocol.ts'
import { configurationOf } from '../../../support/raft/raft-cluster.ts'
import { errorOf, start } from '../../../support/raft/raft-replicas.ts'
import { SESSION_KEY } from '../../../support/session-key.ts'

const TRANSACTION = encodeMultiKeyOperation({ type: 'transaction', if: [], do: [], else: [] })
const SETTINGS = { clusterId: '0'.repeat(32), foundingSet: [], settings: {} }
const AT = { index: 7, record: { ...SETTINGS, configuration: configurationOf(3) } }
const IN_DOUBT = { ok: false, error: errorBody('timeout', 'the leader changed', true) } as const

const leader = suite('a leader that is removed')

leader('reports it, though it steps down before it has applied the change', () => {
  for (const carrier of ['leader', 'follower'] as const) {
    const { cluster, session, ...nodes } = start()
    const { replica, peer } = nodes.leader
    const drain = replica.drain.bind(replica)
    let sequence = 0
    // Each turn takes a write, and has time for one entry.
    replica.drain = () => {
      if (replica.raft.role === 'leader' && sequence < 100) {
        const own = { session, sessionKey: SESSION_KEY, sequence: ++sequence, firstOutstanding: 1 }
        const command = encodeCommand({ kind: 'operation', ...own, operation: TRANSACTION })
        replica.request(100 + sequence, { type: 'command', command, timeoutMs: 1000 })
      }
      return drain(() => false)
    }
    const memberId = replica.memberOf(peer)?.memberId as number
    const body = encodeChangeRequest({ verb: 'remove', id: `${memberId}` })
    nodes[carrier].replica.request(2, { type: 'change', body, timeoutMs: 1000 })
    const answer = cluster.answerOf(nodes[carrier], 2)
    assert.ok(answer.ok, `${carrier}: ${JSON.stringify(answer)}`)
    const { voters } = JSON.parse(Buffer.from(answer.body).toString())
    assert.equal(
      voters,
      [1, 2, 3].filter((id) => id !== memberId),
    )
  }
})

leader('does not take the change of the next leader for its own', () => {
  const { cluster, leader: old } = start()
  const set = (maxVoters: number) => {
    const body = encodeChangeRequest({ verb: 'settings', settings: { maxVoters } })
    return { type: 'change', body, timeoutMs: 10_000 } as const
  }
  cluster.isolate(old.name)
  old.replica.request(2, set(5))
  cluster.settle()
  // The node is paused while another node is elected and changes the settings.
  old.up = false
  const next = cluster.elect()
  next.replica.request(3, set(7))
  assert.ok(cluster.answerOf(next, 3).ok)
  old.up = true
  const { term, log } = next.replica.raft
  const prevIndex = old.replica.raft.log.commitIndex
  const entries = log.slice(prevIndex + 1, log.lastIndex, Number.POSITIVE_INFINITY)
  const append = {
    term,
    prevIndex,
    prevTerm: old.replica.raft.term,
    entries,
    commit: log.lastIndex,
  }
  old.replica.receive(next.peer, { type: 'raft', message: { type: 'append', ...append } })
  assert.equal(errorOf(cluster.answerOf(old, 2)), { code: 'timeout', maybeApplied: true })
})

const carrier = suite('a node that carries its own removal')

/** Member 2 has asked its leader. */
function asking(name: string, args: object) {
  const timers = new Set<() => void>()
  let answer = (_given: ServiceAnswer): void => {}
  let outcome: unknown = 'waits'
  const admin = new MemberAdmin({
    request: (_request, answered) => {
      answer = answered
    },
    memberId: () => 2,
    noteLeaving: () => {},
    randomId: () => 'ab'.repeat(16),
    wakeIn: (_delayMs, run) => {
      timers.add(run)
      return () => void timers.delete(run)
    },
    config: () => AT,
  })
  void admin.run(name, args)?.then(
    (report) => (outcome = report),
    ({ code }) => (outcome = code),
  )
  return { admin, timers, answer, outcome: () => turn().then(() => outcome) }
}

carrier(
  'succeeds when it hears of the removal, with no answer or behind one in doubt',
  async () => {
    const requests = { leave: {}, 'members.remove': { id: 'n2' }, 'members.replace': { id: 2 } }
    for (const [name, args] of Object.entries(requests)) {
      for (const isInDoubt of [false, true]) {
        const { admin, timers, answer, outcome } = asking(name, args)
        if (isInDoubt) answer(IN_DOUBT)
        assert.is(await outcome(), 'waits', name)
        admin.ownRemoval.committed(AT)
        const report = { changes: ['member 2 (n2) is removed'], voters: [1, 3], learners: [] }
        const more = name === 'leave' ? {} : { revoked: false }
        assert.equal(await outcome(), { configIndex: 7, dryRun: false, ...report, ...more }, name)
        assert.is(timers.size, 0)
      }
    }
  },
)

carrier('passes a refusal on at once, and a doubt when no removal follows', async () => {
  const refused = asking('leave', {})
  refused.answer({ ok: false, error: errorBody('unsafe', 'no majority answers') })
  assert.is(await refused.outcome(), 'unsafe')
  const { timers, answer, outcome } = asking('leave', {})
  answer(IN_DOUBT)
  await outcome()
  for (const run of timers) run()
  assert.is(await outcome(), 'timeout')
})

carrier('does not take its removal for the answer to another request', async () => {
  for (const args of [{ id: 3 }, { id: 2, dryRun: true }]) {
    const { admin, outcome } = asking('members.remove', args)
    admin.ownRemoval.committed(AT)
    assert.is(await outcome(), 'waits')
  }
})

leader.run()
carrier.run()
