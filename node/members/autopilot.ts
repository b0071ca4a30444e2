/**
 * Decides the membership changes that a leader proposes by itself, in the order of RULES. It keeps
 * the number of voters odd and at most `maxVoters`, admits nodes that know the topic, and replaces
 * a failed voter with a learner. Pure: it sees the committed configuration and what the leader has
 * observed, and returns at most one change. It must never propose a change that the old or the new
 * voters have no live majority for, nor demote a voter because another member left.
 */

import { mark } from '../../base/pure/marks.ts'
import type { ConfChange } from '../raft/change.ts'
import { MEMBERS_MAX } from '../raft/configuration.ts'
import { majority } from '../raft/quorum.ts'
import type { ConfigurationRecord, Member, MemberId, Newcomer } from '../raft/types.ts'
import { awayChanges } from './often-away.ts'

/** What the leader has observed of one member during the current leadership. */
export interface MemberSight {
  readonly memberId: MemberId
  /** The number of entries in the leader's log that are not on the member's disk. */
  readonly lag: number
  /**
   * How long the member has been responding continuously. 0 if its state may have diverged, so that
   * it is not promoted.
   */
  readonly aliveMs: number
  /** The time since the leader last heard from the member. */
  readonly silentMs: number
  /** Whether some live member has a link to this member, or has not reported whether it has one. */
  readonly reachable: boolean
  /**
   * Whether the member's key is in use with another storageId, which means that the member's disk
   * is lost.
   */
  readonly storageLost: boolean
}

/**
 * An applicant: a linked node that knows the topic and the cluster, and waits to become a member.
 */
export interface Applicant extends Newcomer {
  readonly waitingMs: number
}

export interface AutopilotSettings {
  readonly maxVoters: number
  readonly replaceAfterMs: number
  /** `approve`: applicants wait until an operator adds them. */
  readonly admit: 'auto' | 'approve'
  /** A member that is silent for this long counts as not alive. It equals the election timeout. */
  readonly patienceMs: number
  /** A learner must respond continuously for this long before it may be promoted. */
  readonly stableMs: number
  /** A learner that lags by more entries than this has not caught up. */
  readonly lagMax: number
}

export interface AutopilotInput {
  /** The newest committed configuration. */
  readonly record: ConfigurationRecord
  readonly selfId: MemberId
  /**
   * True while no change can begin: a configuration entry is uncommitted, or no entry of this term
   * is committed yet.
   */
  readonly busy: boolean
  readonly sights: readonly MemberSight[]
  readonly applicants: readonly Applicant[]
  readonly settings: AutopilotSettings
  /** The members that run with `--away`, and are not marked as often away yet (often-away.ts). */
  readonly askingAway?: readonly MemberId[]
  /** Returns the name that a member gives itself, if the leader knows it. */
  readonly nameOf?: (member: Member) => string | null | undefined
  /** Returns a member's zone, or '' if it has none. */
  readonly zoneOf?: ((member: MemberId) => string) | undefined
  /** Says whether a member has the memory for the present state. By default each has. */
  readonly memoryOf?: ((member: Member) => 'enough' | 'short' | 'unknown') | undefined
}

export interface Decision {
  readonly changes: readonly ConfChange[]
  /**
   * ASCII, at most REASON_CHARS_MAX (raft/configuration.ts): it is kept in the configuration entry.
   */
  readonly reason: string
}

export const AUTOPILOT_ALARMS = [
  'even-voters',
  'voter-lost',
  'voter-unreachable',
  'applicants-waiting',
  'not-admitted',
] as const

/**
 * A problem that needs an operator. There is at most one alarm per kind, and its detail changes
 * only when the situation does.
 */
export interface AutopilotAlarm {
  readonly kind: (typeof AUTOPILOT_ALARMS)[number]
  readonly detail: string
}

export interface Advice {
  readonly decision: Decision | null
  readonly alarms: readonly AutopilotAlarm[]
}

/** The most learners that one entry adds or removes, so that its reason can name them all. */
const ADMITTED_AT_ONCE = 8

export function decide(input: AutopilotInput): Advice {
  const situation = new Situation(input)
  const decision = decisionIn(situation)
  return { decision, alarms: alarmsIn(situation, decision?.changes ?? []) }
}

function decisionIn(situation: Situation): Decision | null {
  if (situation.settled) {
    for (const rule of RULES) {
      const decision = rule(situation)
      if (decision !== null && situation.carries(decision.changes)) return decision
    }
  }
  return null
}

/** The configuration and what is known of its members, with the questions that the rules ask. */
class Situation {
  readonly input: AutopilotInput
  readonly voters: readonly Member[]
  readonly learners: readonly Member[]
  readonly #sights: ReadonlyMap<MemberId, MemberSight>

  constructor(input: AutopilotInput) {
    this.input = input
    const { members, voters, learners } = input.record.configuration
    const among = (ids: readonly MemberId[]) => members.filter((one) => ids.includes(one.memberId))
    this.voters = among(voters)
    this.learners = among(learners)
    this.#sights = new Map(input.sights.map((sight) => [sight.memberId, sight]))
  }

  /** Whether a change may begin. */
  get settled(): boolean {
    return !this.input.busy && this.input.record.configuration.votersOutgoing.length === 0
  }

  /** The target number of voters when there are enough nodes. It is always odd. */
  get votersWanted(): number {
    const { maxVoters } = this.input.settings
    return maxVoters % 2 === 1 ? maxVoters : Math.max(1, maxVoters - 1)
  }

  isSelf({ memberId }: Member): boolean {
    return memberId === this.input.selfId
  }

  isAlive(member: Member): boolean {
    if (this.isSelf(member)) return true
    const sight = this.#sights.get(member.memberId)
    return (
      sight !== undefined && !sight.storageLost && sight.silentMs < this.input.settings.patienceMs
    )
  }

  asksAway({ memberId }: Member): boolean {
    return this.input.askingAway?.includes(memberId) === true
  }

  isLost(member: Member): boolean {
    return !this.isSelf(member) && this.#sights.get(member.memberId)?.storageLost === true
  }

  /** Whether the member has been silent for `replaceAfterMs`. */
  isOverdue(member: Member): boolean {
    if (this.isSelf(member)) return false
    const silentMs = this.#sights.get(member.memberId)?.silentMs ?? 0
    return silentMs >= this.input.settings.replaceAfterMs
  }

  /**
   * Whether no live member reaches this member. Silence is not enough, because the leader itself
   * may be badly connected (rule 36).
   */
  isUnreachable(member: Member): boolean {
    return this.#sights.get(member.memberId)?.reachable === false
  }

  /**
   * Returns the learners that are fit for promotion, lowest id first. `leaving` is the voter to be
   * replaced, or null if all voters stay.
   */
  standBys(leaving: Member | null): readonly Member[] {
    const staying = this.voters.filter((voter) => voter !== leaving)
    return this.learners.filter((learner) => {
      if (learner.isOftenAway || this.asksAway(learner)) return false
      if ((this.input.memoryOf?.(learner) ?? 'enough') !== 'enough') return false
      // One node must not have two votes, one for its lost disk and one for its new disk.
      if (staying.some((voter) => voter.nodeKey === learner.nodeKey)) return false
      const sight = this.#sights.get(learner.memberId)
      const { stableMs, lagMax } = this.input.settings
      return (
        sight !== undefined &&
        this.isAlive(learner) &&
        sight.aliveMs >= stableMs &&
        sight.lag <= lagMax
      )
    })
  }

  /**
   * Whether the changes are safe to propose: they leave the voters as they are, or a majority of
   * both the old and the new voters is alive. Otherwise the joint configuration would be stuck.
   */
  carries(changes: readonly ConfChange[]): boolean {
    const before = this.voters.map((voter) => voter.memberId)
    const after = votersAfter(before, changes)
    if (sameIds(before, after)) return true
    const alive = new Set(
      [...this.voters, ...this.learners]
        .filter((member) => this.isAlive(member))
        .map((member) => member.memberId),
    )
    const isCarriedBy = (voters: readonly MemberId[]): boolean =>
      voters.filter((id) => alive.has(id)).length >= majority(voters.length)
    if (isCarriedBy(before) && isCarriedBy(after)) return true
    mark('autopilot: no live majority could carry a change')
    return false
  }

  /** Returns why the applicant must not be admitted, or null if it may be. */
  whyNot(applicant: Applicant): string | null {
    const { record } = this.input
    const { members } = record.configuration
    const key = applicant.nodeKey.slice(0, 8)
    if (record.removed?.includes(applicant.storageId)) {
      return `${key} was removed; it enters again with: raft-p2p rejoin`
    }
    const copied = members.find((member) => member.storageId === applicant.storageId)
    if (copied !== undefined) {
      return `${key} has the data of member ${copied.memberId}; give it a directory of its own`
    }
    const twin = members.find(
      (member) => member.nodeKey === applicant.nodeKey && this.isAlive(member),
    )
    return twin === undefined
      ? null
      : `${key} has the key of member ${twin.memberId}, which is alive`
  }

  /**
   * The applicants that may be admitted. Applicants that share a key are left out, because the
   * leader cannot tell which is the right one.
   */
  get admissible(): readonly Applicant[] {
    const { applicants } = this.input
    return applicants.filter(
      (one) =>
        this.whyNot(one) === null &&
        applicants.every((other) => other === one || other.nodeKey !== one.nodeKey),
    )
  }

  get room(): number {
    return Math.max(0, MEMBERS_MAX - this.input.record.configuration.members.length)
  }
}

// --- the rules -----------------------------------------------------------------------------------

type Rule = (situation: Situation) => Decision | null

/**
 * The first decision that passes `Situation.carries` (enough voters are alive to commit it) wins.
 * Repairs come before growth.
 */
const RULES: readonly Rule[] = [
  swapLost,
  markAway,
  makeOdd,
  shrink,
  swapOverdue,
  swapSmall,
  admit,
  growByTwo,
  removeLost,
  spreadOverZones,
  rename,
]

/**
 * Replaces a voter that lost its disk with a learner that is fit for promotion, preferably the same
 * node with its new disk.
 */
function swapLost(situation: Situation): Decision | null {
  for (const voter of situation.voters.filter((one) => situation.isLost(one))) {
    const able = situation.standBys(voter)
    const heir = able.find((one) => one.nodeKey === voter.nodeKey) ?? able[0]
    if (heir === undefined) continue
    mark('autopilot: a voter that lost its disk is replaced')
    const { memberId } = voter
    return {
      changes: [{ type: 'replace', memberId, with: heir.memberId, keep: false }],
      reason: `member ${memberId} lost its disk: member ${heir.memberId} votes in its place`,
    }
  }
  return null
}

/**
 * Marks a member that was started with `--away` as often away, and gives its vote to another
 * member.
 */
function markAway(situation: Situation): Decision | null {
  const { voters, learners } = situation
  const stays = (one: Member): boolean => situation.isAlive(one) && !situation.asksAway(one)
  for (const member of [...learners, ...voters].filter((one) => situation.asksAway(one))) {
    const changes = awayChanges(member, voters, situation.standBys(null)[0], stays)
    if (changes !== null) return { changes, reason: `member ${member.memberId} runs with --away` }
  }
  return null
}

/**
 * Lists a member under the `--name` with which it was started last. The member keeps its old name
 * while another member has the new one, because commands could not tell the two apart.
 */
function rename({ input: { record, nameOf } }: Situation): Decision | null {
  const { members } = record.configuration
  for (const member of members) {
    const { memberId } = member
    const name = nameOf?.(member)
    if (!name || members.some((one) => one.name === name)) continue
    return {
      changes: [{ type: 'rename', memberId, name }],
      reason: `member ${memberId} runs with another name`,
    }
  }
  return null
}

/**
 * Promotes one learner when the number of voters is even: an even number tolerates no more failures
 * than the odd one below it, and costs more.
 */
function makeOdd(situation: Situation): Decision | null {
  const count = situation.voters.length
  if (count % 2 === 1 || count + 1 > situation.votersWanted) return null
  return promote(situation, 1)
}

/**
 * Demotes the voters in excess of `votersWanted`. It never demotes one just to make the count odd
 * after a member has left.
 */
function shrink(situation: Situation): Decision | null {
  const { voters, votersWanted } = situation
  const surplus = voters.length - votersWanted
  if (surplus <= 0) return null
  // The silent voters first, then the newest. The leader stays, so that leadership does not move.
  const order = voters
    .filter((voter) => !situation.isSelf(voter))
    .sort(
      (a, b) =>
        Number(situation.isAlive(a)) - Number(situation.isAlive(b)) || b.memberId - a.memberId,
    )
  const leaving = order.slice(0, surplus).map((voter) => voter.memberId)
  mark('autopilot: there are more voters than wanted')
  return {
    changes: leaving.map((memberId) => ({ type: 'demote', memberId })),
    reason: `at most ${votersWanted} may vote: stand-by from now on: ${named(leaving)}`,
  }
}

/**
 * Replaces an unreachable voter. The voter is demoted rather than removed, so that it is a learner
 * if it comes back.
 */
function swapOverdue(situation: Situation): Decision | null {
  const gone = situation.voters.filter(
    (voter) => situation.isOverdue(voter) && situation.isUnreachable(voter),
  )
  for (const { memberId } of gone) {
    const [heir] = situation.standBys(null)
    if (heir === undefined) continue
    const seconds = Math.round(situation.input.settings.replaceAfterMs / 1000)
    mark('autopilot: an unreachable voter is replaced')
    return {
      changes: [{ type: 'replace', memberId, with: heir.memberId, keep: true }],
      reason: `member ${memberId} was reached by no member for ${seconds} s: member ${heir.memberId} votes in its place`,
    }
  }
  return null
}

/**
 * Gives a stand-by the vote of a member that has too little memory for the state. Without a
 * stand-by the member keeps its vote, because fewer voters would tolerate no more failures.
 */
function swapSmall(situation: Situation): Decision | null {
  const voter = situation.voters.find((one) => situation.input.memoryOf?.(one) === 'short')
  const [heir] = situation.standBys(null)
  if (voter === undefined || heir === undefined) return null
  const { memberId } = voter
  return {
    changes: [{ type: 'replace', memberId, with: heir.memberId, keep: true }],
    reason: `member ${memberId} has too little memory: member ${heir.memberId} votes in its place`,
  }
}

/**
 * Adds applicants as learners, unless the operator wants to approve them. That is safe at once,
 * because learners count in no majority.
 */
function admit(situation: Situation): Decision | null {
  if (situation.input.settings.admit !== 'auto') return null
  const chosen = situation.admissible.slice(0, Math.min(situation.room, ADMITTED_AT_ONCE))
  if (chosen.length === 0) return null
  const keys = chosen.map((one) => one.nodeKey.slice(0, 8))
  return {
    changes: chosen.map(({ waitingMs: _, ...member }) => ({ type: 'add', member })),
    reason: `admitted: ${keys.join(', ')}`,
  }
}

/**
 * Promotes two learners in one joint change, so that the number of voters is never even in between.
 */
function growByTwo(situation: Situation): Decision | null {
  const count = situation.voters.length
  if (count % 2 === 0 || count + 2 > situation.votersWanted) return null
  return promote(situation, 2)
}

/**
 * Removes learners that lost their disk. Their node is back under a new storageId, so the old
 * member never answers again.
 */
function removeLost(situation: Situation): Decision | null {
  const lost = situation.learners
    .filter((learner) => situation.isLost(learner))
    .map((learner) => learner.memberId)
    .slice(0, ADMITTED_AT_ONCE)
  if (lost.length === 0) return null
  mark('autopilot: a learner that lost its disk is removed')
  return {
    changes: lost.map((memberId) => ({ type: 'remove', memberId })),
    reason: `lost their disks: ${named(lost)}`,
  }
}

/**
 * Moves one vote to a zone that has at least two fewer, so each move makes the zones more even. It
 * waits while a voter is down, and never takes the leader's vote.
 */
function spreadOverZones(situation: Situation): Decision | null {
  const { voters, input } = situation
  const zoneOf = ({ memberId }: Member): string => input.zoneOf?.(memberId) ?? ''
  const votesAt = (member: Member): number =>
    voters.filter((one) => zoneOf(one) === zoneOf(member)).length
  const byVotes = (members: readonly Member[]): Member[] =>
    members.filter(zoneOf).sort((a, b) => votesAt(a) - votesAt(b))
  const [heir] = byVotes(situation.standBys(null))
  if (heir === undefined || !voters.every((one) => situation.isAlive(one))) return null
  const voter = byVotes(voters.filter((one) => !situation.isSelf(one))).at(-1)
  if (voter === undefined || votesAt(voter) - votesAt(heir) < 2) return null
  const { memberId } = voter
  return {
    changes: [{ type: 'replace', memberId, with: heir.memberId, keep: true }],
    reason: `the votes are spread over the zones: member ${heir.memberId} votes in place of member ${memberId}`,
  }
}

function promote(situation: Situation, count: number): Decision | null {
  const able = distinctKeys(situation.standBys(null)).slice(0, count)
  if (able.length < count) return null
  const ids = able.map((member) => member.memberId)
  return {
    changes: ids.map((memberId) => ({ type: 'promote', memberId })),
    reason: `${situation.voters.length + count} voters bear more losses: ${named(ids)} may vote`,
  }
}

// --- alarms --------------------------------------------------------------------------------------

/**
 * Returns the active alarms. Voters that `changes` replaces raise none, and a promotion suppresses
 * `even-voters`.
 */
function alarmsIn(situation: Situation, changes: readonly ConfChange[]): AutopilotAlarm[] {
  const { voters, input } = situation
  const replaced = changes.flatMap((change) => (change.type === 'replace' ? change.memberId : []))
  const left = voters.filter(({ memberId }) => !replaced.includes(memberId))
  const alarms: AutopilotAlarm[] = []
  const raise = (kind: AutopilotAlarm['kind'], detail: string) => alarms.push({ kind, detail })
  if (voters.length % 2 === 0 && !changes.some(({ type }) => type === 'promote')) {
    const bears = majority(voters.length)
    raise(
      'even-voters',
      `${voters.length} voters need ${bears} of them alive: start another node, which will vote`,
    )
  }
  const lost = left.filter((voter) => situation.isLost(voter))
  if (lost.length > 0) {
    raise(
      'voter-lost',
      `${namedMembers(lost)} lost the disk; a stand-by that has caught up is needed`,
    )
  }
  const overdue = left.filter((voter) => situation.isOverdue(voter) && !lost.includes(voter))
  if (overdue.length > 0) {
    const why = overdue.some((voter) => situation.isUnreachable(voter))
      ? 'start another node to take its place, or remove it with: raft-p2p members remove <id>'
      : "other members still reach it: check the leader's network"
    raise('voter-unreachable', `out of reach: ${namedMembers(overdue)}; ${why}`)
  }
  if (input.settings.admit === 'approve' && situation.admissible.length > 0) {
    const keys = situation.admissible.map((one) => one.nodeKey.slice(0, 8))
    raise(
      'applicants-waiting',
      `${listed(keys)}: let them in with: raft-p2p members add <whole key>`,
    )
  }
  const refused = input.applicants.flatMap((one) => situation.whyNot(one) ?? [])
  if (situation.room === 0 && situation.admissible.length > 0) {
    refused.push(`there are ${MEMBERS_MAX} members; remove one with: raft-p2p members remove <id>`)
  }
  if (refused.length > 0) raise('not-admitted', listed(refused))
  return alarms
}

function namedMembers(members: readonly Member[]): string {
  return named(members.map((member) => member.memberId))
}

function named(ids: readonly MemberId[]): string {
  return `${ids.length === 1 ? 'member' : 'members'} ${listed(ids.map(String))}`
}

function listed(texts: readonly string[]): string {
  const shown = texts.slice(0, ADMITTED_AT_ONCE).join(', ')
  return texts.length > ADMITTED_AT_ONCE ? `${shown} and others` : shown
}

// --- helpers -------------------------------------------------------------------------------------

function votersAfter(before: readonly MemberId[], changes: readonly ConfChange[]): MemberId[] {
  const after = new Set(before)
  for (const change of changes) {
    if (change.type === 'promote') after.add(change.memberId)
    else if (change.type === 'replace') {
      after.delete(change.memberId)
      after.add(change.with)
    } else if (change.type === 'demote' || change.type === 'remove') after.delete(change.memberId)
  }
  return [...after]
}

function sameIds(a: readonly MemberId[], b: readonly MemberId[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id))
}

function distinctKeys(members: readonly Member[]): Member[] {
  return members.filter(
    (one, at) => members.findIndex((other) => other.nodeKey === one.nodeKey) === at,
  )
}
