/**
 * Handles membership changes on the leader: it tracks applicants (nodes that wait for admission),
 * resolves an operator's id to a member, and holds the requests that wait for a change. Pure. The
 * rules of a change are in raft/change.ts and raft/reconfiguration.ts.
 */

import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import { mark } from '../../base/pure/marks.ts'
import { type ErrorCode, errorBody } from '../../protocol/protocol.ts'
import type { ChangeResult } from '../../protocol/status.ts'
import { type ConfChange, isJoint } from '../raft/change.ts'
import type { ConfigurationAt } from '../raft/log.ts'
import type { Raft } from '../raft/raft.ts'
import type { ChangeOutcome, ChangeRefusal } from '../raft/reconfiguration.ts'
import {
  type Configuration,
  type ConfigurationRecord,
  type EntryId,
  type Index,
  type Member,
  type Newcomer,
  type PeerId,
  peerIdOf,
} from '../raft/types.ts'
import {
  ACCESS_MS_MAX,
  type AccessChange,
  type ChangeAnswer,
  type ChangeRequest,
  decodeChangeRequest,
} from './change-request.ts'
import { changedAccess, newSecret, noteRefusal, revokedAccess } from './member-secret.ts'
import { awayChanges, toOneVoter } from './often-away.ts'

/** A linked node that belongs to this cluster but is in no configuration. */
export interface Applicant extends Newcomer {
  readonly sinceTick: number
}

export interface MemberChangesParts<Requester> {
  readonly raft: Raft
  /** The configuration that is committed and applied. */
  readonly committed: () => { readonly index: Index; readonly record: ConfigurationRecord } | null
  readonly answer: (requester: Requester, answer: ChangeAnswer) => void
  /** The members whose state may have diverged. */
  readonly unfit: () => ReadonlySet<PeerId>
  /** Whether the member has too little memory for the state. */
  readonly isTooSmall?: (member: Member) => boolean
  /** This node's estimate of the log time, in ms. */
  readonly logTimeMs: () => number
  /** Called when this node is not the leader, so that the request can be retried. */
  readonly retryLater: (requester: Requester) => void
}

interface Waiting<Requester> {
  readonly requester: Requester
  /** Null until the first entry of the change is in the log. */
  id: EntryId | null
  readonly before: ConfigurationRecord
}

const CODES: Record<Exclude<ChangeRefusal, 'not-leader'>, ErrorCode> = {
  busy: 'overloaded',
  'bad-request': 'bad-request',
  'not-found': 'not-found',
  'compare-failed': 'compare-failed',
  unsafe: 'unsafe',
}
/**
 * The most linked nodes that are tracked, members included: twice the member limit. Further ones
 * are ignored.
 */
const APPLICANTS_MAX = 128
const NODE_ID_PREFIX_MIN = 4
const RENEWED = 'the secret is renewed'
const JUST_CHANGED = 'another change is still taking effect: retry in a moment'

export class MemberChanges<Requester> {
  /** The term whose leader the last `leader transfer` has chosen (leader-placement.ts). */
  chosenTerm: number | undefined
  readonly #parts: MemberChangesParts<Requester>
  readonly #applicants = new Map<PeerId, Applicant>()
  readonly #waiting = new Map<number, Waiting<Requester>>()
  #nextTicket = 1

  constructor(parts: MemberChangesParts<Requester>) {
    this.#parts = parts
  }

  /** The linked nodes that are neither members nor removed, in the order in which they came. */
  get applicants(): Applicant[] {
    const { tracker, log } = this.#parts.raft
    const known = new Set(tracker.configuration.members.map(peerIdOf))
    // Never readmit a removed storageId: the node would replay its own removal and stop at each
    // start.
    const removed = new Set(log.configuration?.record.removed)
    return [...this.#applicants]
      .filter(([peer, one]) => !known.has(peer) && !removed.has(one.storageId))
      .map(([, one]) => one)
  }

  applicantUp(member: Newcomer, tick: number): void {
    const peer = peerIdOf(member)
    if (!this.#applicants.has(peer) && this.#applicants.size >= APPLICANTS_MAX) return
    const sinceTick = this.#applicants.get(peer)?.sinceTick ?? tick
    const { nodeKey, storageId, name, urls, invite, isOftenAway } = member
    const invited = invite === undefined ? {} : { invite }
    this.#applicants.set(peer, {
      nodeKey,
      storageId,
      name,
      urls,
      ...invited,
      ...(isOftenAway && { isOftenAway }),
      sinceTick,
    })
  }

  /**
   * Whether this node has a link to the peer. It works for members as well, because `#applicants`
   * also holds the linked members.
   */
  isLinked(peer: PeerId): boolean {
    return this.#applicants.has(peer)
  }

  /** Returns the name in a linked member's hello. */
  nameOf(member: Member): string | undefined {
    return this.#applicants.get(peerIdOf(member))?.name
  }

  /** Whether the member runs with `--away`, and the configuration says nothing about that yet. */
  asksAway(member: Member): boolean {
    const flag = this.#applicants.get(peerIdOf(member))?.isOftenAway
    return member.isOftenAway === undefined && flag === true
  }

  /** The members whose state may have diverged (divergence.ts). */
  get unfit(): ReadonlySet<PeerId> {
    return this.#parts.unfit()
  }

  applicantDown(peer: PeerId): void {
    this.#applicants.delete(peer)
  }

  /** Handles an encoded ChangeRequest that has reached the leader. */
  request(requester: Requester, body: Uint8Array): void {
    const request = decodeChangeRequest(body)
    if (request === null) return this.#refuse(requester, 'bad-request', 'the request is malformed')
    const { raft } = this.#parts
    if (request.verb === 'transfer') return this.#transfer(requester, request)
    if (request.access !== undefined) return this.#changeAccess(requester, request.access)
    const { configuration } = raft.tracker
    const meant = this.#meaning(request, configuration)
    if (typeof meant === 'string') return this.#refuse(requester, 'not-found', meant)
    const options = {
      ifIndex: request.ifConfig ?? null,
      reason: request.reason ?? `${request.verb} ${request.id ?? ''}`.trim(),
    }
    const before = raft.log.configuration?.record
    if (before === undefined) return this.#parts.retryLater(requester)
    const changes = [meant].flat()
    if (this.#waitsForSecret(changes)) return this.#refuse(requester, 'overloaded', JUST_CHANGED)
    const small = configuration.members.find(
      (member) =>
        changes.some((change) => givesVote(change, member)) && this.#parts.isTooSmall?.(member),
    )
    if (small !== undefined) {
      const message = advice`a voter needs the memory for the state, but ${small.name} has too little: see \`${onCluster('status')}\``
      return this.#refuse(requester, 'unsafe', message)
    }
    if (request.revoke !== undefined) {
      const { access } = before
      if (access === undefined) return this.#refuse(requester, 'overloaded', JUST_CHANGED)
      // If another revocation is under way, the shorter grace period applies.
      const graceMs = Math.min(request.revoke.graceMs, access.revoking?.graceMs ?? ACCESS_MS_MAX)
      changes.push({ type: 'access', access: { ...access, revoking: { graceMs } } })
    }
    if (request.dryRun === true) return this.#dryRun(requester, changes, options, before)
    this.#change(changes, options, { requester, id: null, before })
  }

  /**
   * After a removal that revokes, the leader renews the secret once it stops replicating to that
   * member. Call it periodically on every node.
   */
  completeRevocation(randomId: () => string): void {
    const { raft, logTimeMs } = this.#parts
    const record = raft.log.configuration?.record
    if (raft.role !== 'leader' || record?.access?.revoking === undefined) return
    if (this.#reachesRemoved(record)) return
    const access = revokedAccess(record.access, newSecret(randomId), { nowMs: logTimeMs() })
    this.decide([{ type: 'access', access }], RENEWED)
  }

  /**
   * Whether the leader still sends entries to a removed member, or was removed itself. A new secret
   * would then reach a removed member.
   */
  #reachesRemoved({ configuration }: ConfigurationRecord): boolean {
    const { self, tracker } = this.#parts.raft
    const members = new Set(configuration.members.map(peerIdOf))
    return [self, ...tracker.progress.keys()].some((peer) => !members.has(peer))
  }

  /**
   * Whether the changes add a node during a revocation. They must wait: a node admitted with the
   * revoked secret would learn the next one.
   */
  #waitsForSecret(changes: readonly ConfChange[]): boolean {
    const isRevoking = this.#parts.raft.log.configuration?.record.access?.revoking !== undefined
    return isRevoking && changes.some(({ type }) => type === 'add')
  }

  /**
   * Starts a transfer to the most up-to-date voter that is alive and has not diverged. Returns
   * whether it started.
   */
  handOver(): boolean {
    const { raft, unfit } = this.#parts
    const best = raft.tracker.furthestVoter(unfit())
    return best !== null && raft.transferLeadership(best)
  }

  /**
   * Starts a leadership transfer and answers at once, while this node still leads; `status` shows
   * the result. Within an election timeout either another node leads, or this one remains the
   * leader (thesis 3.10).
   */
  #transfer(requester: Requester, request: ChangeRequest): void {
    const { raft, unfit, answer, retryLater } = this.#parts
    if (raft.role !== 'leader') return retryLater(requester)
    const { record, index: configIndex = 0 } = raft.log.configuration ?? {}
    const { configuration } = raft.tracker
    if (raft.tracker.voters.every((voter) => voter === raft.self)) {
      return this.#refuse(requester, 'bad-request', 'this node is the only voter')
    }
    const meant = request.id === undefined ? null : pick(configuration.members, request.id)
    if (typeof meant === 'string') return this.#refuse(requester, 'not-found', meant)
    const target = meant === null ? raft.tracker.furthestVoter(unfit()) : peerIdOf(meant)
    if (target === null) return this.#refuse(requester, 'unsafe', 'no other voter answers')
    const member = configuration.members.find((one) => peerIdOf(one) === target)
    const successor = `member ${member?.memberId} (${member?.name})`
    if (!raft.tracker.voters.includes(target)) {
      return this.#refuse(requester, 'bad-request', `${successor} is no voter`)
    }
    const dryRun = request.dryRun === true
    const isDone = target === raft.self
    if (!isDone && !dryRun && !raft.transferLeadership(target)) {
      return this.#refuse(requester, 'overloaded', 'a change of the members is under way')
    }
    if (!dryRun) this.chosenTerm = raft.term + (isDone ? 0 : 1)
    const { voters, learners } = record?.configuration ?? configuration
    const changes = isDone ? [] : [`leadership goes to ${successor}`]
    answer(requester, { ok: true, report: { configIndex, changes, dryRun, voters, learners } })
  }

  #changeAccess(requester: Requester, change: AccessChange): void {
    const { raft, retryLater, logTimeMs } = this.#parts
    const before = raft.log.configuration?.record
    if (raft.role !== 'leader' || before === undefined) return retryLater(requester)
    if (before.access === undefined || before.access.revoking || this.#reachesRemoved(before)) {
      return this.#refuse(requester, 'overloaded', JUST_CHANGED)
    }
    const refusal = change.type === 'note' && noteRefusal(before.access, change)
    if (refusal) return this.#refuse(requester, ...refusal)
    const access = changedAccess(before.access, change, { nowMs: logTimeMs() })
    if (typeof access === 'string') return this.#refuse(requester, 'overloaded', access)
    const reason = {
      rotate: RENEWED,
      invite: 'an invitation is made',
      note: 'a note is changed',
      rekeyed: 'the rotation is complete',
    }[change.type]
    const options = { ifIndex: null, reason }
    this.#change([{ type: 'access', access }], options, { requester, id: null, before })
  }

  /**
   * Requests a change that the leader decided itself; no one waits for the outcome. During a
   * revocation, a change that adds a node is dropped.
   */
  decide(changes: readonly ConfChange[], reason: string): void {
    if (this.#waitsForSecret(changes)) return
    this.#parts.raft.changeConfiguration(this.#nextTicket++, changes, { ifIndex: null, reason })
  }

  /** Handles the Raft core's result for a requested change. */
  outcome({ ticket, result }: ChangeOutcome): void {
    const waiting = this.#waiting.get(ticket)
    if (waiting === undefined) return
    if (result.ok) {
      waiting.id = result.id
      const { role, log } = this.#parts.raft
      // The entry was appended in the turn in which the leadership ended. No later call would
      // answer the request, so report a timeout here.
      if (role !== 'leader' && result.id.index > log.commitIndex) this.#inDoubt(ticket, waiting)
      return
    }
    this.#waiting.delete(ticket)
    if (result.code === 'not-leader') return this.#parts.retryLater(waiting.requester)
    this.#refuse(waiting.requester, CODES[result.code], result.message)
  }

  /**
   * Call it after every turn in which a configuration may have been applied. It answers the
   * requests that waited for it.
   */
  applied(): void {
    if (this.#waiting.size === 0) return
    const at = this.#parts.committed()
    if (at === null || isJoint(at.record.configuration)) return
    for (const [ticket, waiting] of this.#waiting) {
      if (waiting.id !== null && waiting.id.index <= at.index) this.#done(ticket, waiting, at)
    }
  }

  /**
   * Answers the requests whose change is in the log when this node stops leading. A committed
   * change succeeds even if it is not applied here yet, because a leader that removes itself steps
   * down at the commit. Any other gets `timeout`: the next leader may commit it, or not.
   */
  leadershipEnded(): void {
    const { log } = this.#parts.raft
    for (const [ticket, waiting] of this.#waiting) {
      const { id } = waiting
      if (id === null) continue
      const at = log.configurationAt(log.commitIndex)
      const isSettled = at !== null && at.index >= id.index && !isJoint(at.record.configuration)
      // Check the term too: the next leader may have overwritten the entry at that index.
      if (isSettled && log.matches(id)) this.#done(ticket, waiting, at)
      else this.#inDoubt(ticket, waiting)
    }
  }

  #done(ticket: number, { requester, before }: Waiting<Requester>, at: ConfigurationAt): void {
    this.#waiting.delete(ticket)
    this.#parts.answer(requester, {
      ok: true,
      report: reportOf(at.index, before, at.record, false),
    })
  }

  #inDoubt(ticket: number, { requester }: Waiting<Requester>): void {
    mark('membership: the leader changes during a change')
    this.#waiting.delete(ticket)
    const message = 'the leader changed before the change was settled; see `members`'
    this.#parts.answer(requester, { ok: false, error: errorBody('timeout', message, true) })
  }

  #change(
    changes: readonly ConfChange[],
    options: { readonly ifIndex: Index | null; readonly reason: string },
    waiting: Waiting<Requester>,
  ): void {
    const ticket = this.#nextTicket++
    this.#waiting.set(ticket, waiting)
    this.#parts.raft.changeConfiguration(ticket, changes, options)
  }

  #dryRun(
    requester: Requester,
    changes: readonly ConfChange[],
    options: { readonly ifIndex: Index | null; readonly reason: string },
    before: ConfigurationRecord,
  ): void {
    const { raft, answer, retryLater } = this.#parts
    const planned = raft.planChange(changes, options)
    if (planned.ok) {
      const report = reportOf(raft.log.configuration?.index ?? 0, before, planned.record, true)
      return answer(requester, { ok: true, report })
    }
    if (planned.code === 'not-leader') return retryLater(requester)
    this.#refuse(requester, CODES[planned.code], planned.message)
  }

  #refuse(requester: Requester, code: ErrorCode, message: Text): void {
    this.#parts.answer(requester, { ok: false, error: errorBody(code, message) })
  }

  /** Translates the request into a change, or returns an error message. */
  #meaning(
    request: ChangeRequest,
    configuration: Configuration,
  ): ConfChange | ConfChange[] | string {
    const { verb, id = '', settings = {} } = request
    if (verb === 'transfer' || verb === 'access') return 'this changes no member'
    if (verb === 'settings') return { type: 'settings', settings }
    if (verb === 'add') {
      const { applicants } = this
      const found = pick(applicants, id)
      if (typeof found !== 'string') return { type: 'add', member: found }
      return applicants.some(({ name }) => name === id)
        ? `${id} may mean more than one node: give the whole key`
        : `no node that waits for admission is called ${id}`
    }
    const member = pick(configuration.members, id)
    if (typeof member === 'string') return member
    const { memberId } = member
    if (verb === 'away')
      return request.off
        ? { type: 'away', memberId, isOftenAway: false }
        : this.#away(member, configuration)
    if (request.oneVoter)
      return [{ type: 'remove', memberId }, ...this.#oneVoter(member, configuration)]
    if (verb !== 'replace') return { type: verb, memberId }
    const successor = this.#successor(request.with, configuration)
    if (typeof successor === 'string') return successor
    return { type: 'replace', memberId, with: successor.memberId, keep: false }
  }

  #away(member: Member, configuration: Configuration): ConfChange[] | string {
    const voters = configuration.members.filter((one) =>
      configuration.voters.includes(one.memberId),
    )
    const isAlive = this.#isAlive
    const heir = this.#standBys(configuration).find(
      (one) => isAlive(one) && voters.every(({ nodeKey }) => nodeKey !== one.nodeKey),
    )
    return (
      awayChanges(member, voters, heir, isAlive) ??
      `a live stand-by is needed to take the only vote from ${member.name}, but there is none: start another node`
    )
  }

  /**
   * Returns the change that leaves a single voter, if two would remain. If a stand-by is left, it
   * returns none, because the autopilot gives that one the free vote.
   */
  #oneVoter(leaving: Member, { members, voters }: Configuration): ConfChange[] {
    const steady = members.filter((one) => one !== leaving && !one.isOftenAway)
    const areVoters = steady.every(({ memberId }) => voters.includes(memberId))
    return areVoters ? toOneVoter(steady, this.#isAlive) : []
  }

  readonly #isAlive = (member: Member): boolean => {
    const { self, tracker } = this.#parts.raft
    const peer = peerIdOf(member)
    return !this.unfit.has(peer) && (peer === self || tracker.isHeard(peer))
  }

  #successor(id: string | undefined, configuration: Configuration): Member | string {
    if (id !== undefined) return pick(configuration.members, id)
    return (
      this.#standBys(configuration)[0] ??
      'a live stand-by is needed to replace the voter, but there is none: start another node'
    )
  }

  /** Returns the live learners that may vote, the one with the longest log first. */
  #standBys({ members, learners }: Configuration): Member[] {
    const { tracker } = this.#parts.raft
    const reached = (member: Member): Index =>
      tracker.progress.get(peerIdOf(member))?.matchIndex ?? 0
    return members
      .filter((one) => learners.includes(one.memberId) && !one.isOftenAway && !this.asksAway(one))
      .filter((member) => tracker.isHeard(peerIdOf(member)) && !this.#parts.isTooSmall?.(member))
      .sort((a, b) => reached(b) - reached(a))
  }
}

function givesVote(change: ConfChange, { memberId }: Member): boolean {
  if (change.type === 'replace') return change.with === memberId
  return change.type === 'promote' && change.memberId === memberId
}

/**
 * Finds a member by memberId, name or unique prefix of its nodeId. Returns an error message when
 * none or several match.
 */
export function pick<M extends Pick<Member, 'name' | 'nodeKey'> & { readonly memberId?: number }>(
  members: readonly M[],
  id: string,
): M | string {
  const byId = members.find((member) => String(member.memberId ?? '') === id)
  if (byId !== undefined) return byId
  const isPrefix = id.length >= NODE_ID_PREFIX_MIN && /^[0-9a-f]+$/.test(id)
  // A node chooses its own name, and could pose as another node's key. So an `id` that is a whole
  // key never matches a name, and one that matches one node's name and another's key prefix is
  // ambiguous.
  const meant = members.filter(({ name, nodeKey }) => {
    const isWholeKey = isPrefix && id.length === nodeKey.length
    return (isPrefix && nodeKey.startsWith(id)) || (!isWholeKey && name === id)
  })
  const [only] = meant
  if (only === undefined) return `there is no member ${id}`
  return meant.length === 1
    ? only
    : `${id} matches ${meant.length} members: give the member id or the whole key`
}

export function reportOf(
  configIndex: Index,
  before: ConfigurationRecord,
  record: ConfigurationRecord,
  dryRun: boolean,
): ChangeResult {
  const { voters, learners } = record.configuration
  return {
    configIndex,
    changes: [
      ...differences(before.configuration, record.configuration),
      ...Object.entries(record.settings)
        .filter(([name, value]) => before.settings[name] !== value)
        .map(([name, value]) => `${name} = ${value}`),
      ...(record.access?.epoch === before.access?.epoch ? [] : [RENEWED]),
    ],
    dryRun,
    voters,
    learners,
  }
}

function differences(before: Configuration, after: Configuration): string[] {
  const texts: string[] = []
  const ids = new Set([...before.members, ...after.members].map(({ memberId }) => memberId))
  for (const id of [...ids].sort((a, b) => a - b)) {
    const was = roleIn(before, id)
    const is = roleIn(after, id)
    const name = [...after.members, ...before.members].find((one) => one.memberId === id)?.name
    const member = `member ${id} (${name ?? '?'})`
    const part = is === 'learner' ? 'stand-by' : is
    if (part === null) {
      if (was !== null) texts.push(`${member} is removed`)
      continue
    }
    if (was !== is) texts.push(`${member} ${was === null ? 'enters as' : 'becomes'} a ${part}`)
    const [wasAway, isAway] = [before, after].map(({ members }) =>
      members.some((one) => one.memberId === id && one.isOftenAway),
    )
    if (wasAway !== isAway)
      texts.push(`${member} is ${isAway ? '' : 'no longer '}marked as often away`)
  }
  return texts
}

function roleIn(configuration: Configuration, memberId: number): 'voter' | 'learner' | null {
  if (configuration.voters.includes(memberId)) return 'voter'
  return configuration.learners.includes(memberId) ? 'learner' : null
}
