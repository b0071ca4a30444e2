/**
 * Runs the autopilot, which admits, promotes and replaces members, while this node leads. About
 * once a second it gives the rules of autopilot.ts what it knows of the members, and requests the
 * change that they return. It also collects which members reach a silent voter, because a badly
 * connected leader must not replace a healthy one. Pure. All decisions belong to autopilot.ts.
 */

import { decodeAsciiJson, encodeAsciiJson } from '../../base/pure/ascii-json.ts'
import { mark } from '../../base/pure/marks.ts'
import type { PeerFrame } from '../frames.ts'
import {
  type Advice,
  type Applicant,
  type AutopilotAlarm,
  type AutopilotInput,
  type AutopilotSettings,
  decide,
  type MemberSight,
} from '../members/autopilot.ts'
import type { MemberChanges } from '../members/membership.ts'
import type { Raft } from '../raft/raft.ts'
import { CAUGHT_UP_ENTRIES } from '../raft/reconfiguration.ts'
import {
  type ConfigurationRecord,
  type Index,
  type Member,
  type MemberId,
  type PeerId,
  peerIdOf,
  type Term,
} from '../raft/types.ts'
import { isMemberIds } from './leader-view.ts'

/** Used where the cluster has no setting of its own. */
export interface AutopilotDefaults
  extends Pick<AutopilotSettings, 'maxVoters' | 'replaceAfterMs' | 'admit'> {
  /** Whether this node runs with `--away`. */
  readonly away?: boolean
  /** This node's `--name`. */
  readonly name?: string | null
}

export interface AutopilotOptions {
  /** Null disables the autopilot: the members then change only when an operator asks for it. */
  readonly defaults: AutopilotDefaults | null
  readonly tickMs: number
  readonly electionTicks: number
  /** How often the rules run, and members report whom they reach. */
  readonly everyTicks: number
}

export interface AutopilotParts {
  readonly raft: Raft
  readonly options: AutopilotOptions
  /** The configuration that is committed and applied. */
  readonly committed: () => { readonly index: Index; readonly record: ConfigurationRecord } | null
  /** Receives the autopilot's decisions, and knows which nodes are linked. */
  readonly changes: Pick<
    MemberChanges<unknown>,
    'applicants' | 'isLinked' | 'asksAway' | 'nameOf' | 'unfit' | 'decide'
  >
  readonly zoneOf?: (member: MemberId) => string
  readonly memoryOf?: AutopilotInput['memoryOf']
  readonly decided: (reason: string) => void
}

/** A learner may be promoted when it was heard for this many election timeouts without a break. */
const STABLE_TIMEOUTS = 2
/** A member's reachability report stays valid for this many rounds of `everyTicks`. */
const REPORT_ROUNDS = 3
/** A generous bound for an encoded list of all member ids. */
const REACH_BYTES_MAX = 4096

export class Autopilot {
  readonly #parts: AutopilotParts
  /**
   * The term in which this node leads, or null while it does not. A change of it resets the fields
   * below.
   */
  #term: Term | null = null
  #dueTick = 0
  readonly #aliveSince = new Map<PeerId, number>()
  readonly #reports = new Map<PeerId, { readonly tick: number; readonly reached: Set<MemberId> }>()
  #missing: readonly MemberId[] = []
  #lastReason = ''
  #alarms: readonly AutopilotAlarm[] = []
  #alarmsChanged = false

  constructor(parts: AutopilotParts) {
    this.#parts = parts
  }

  /**
   * The *missing* voters: those silent for `replaceAfterMs`. The followers are asked to report
   * whether they reach them.
   */
  get missing(): readonly MemberId[] {
    return this.#missing
  }

  /** The active alarms of this leader. */
  get alarms(): readonly AutopilotAlarm[] {
    return this.#alarms
  }

  tick(tick: number): void {
    const { raft, options } = this.#parts
    const leading = raft.role === 'leader' ? raft.term : null
    if (leading !== this.#term) this.#restart(leading, tick)
    const { defaults } = options
    if (leading === null || defaults === null || tick < this.#dueTick) return
    this.#dueTick = tick + options.everyTicks
    const at = this.#parts.committed()
    if (at === null) return
    const self = at.record.configuration.members.find((one) => peerIdOf(one) === raft.self)
    if (self === undefined) return
    const settings = this.#settings(at.record, defaults)
    this.#act(this.#advice(at, { selfId: self.memberId, settings }, tick))
  }

  /** A member reports which missing voters it reaches. */
  heard(from: PeerId, { term, body }: PeerFrame & { type: 'reach' }, tick: number): void {
    const reached = decodeReach(body)
    if (term !== this.#term || reached === null) return
    if (!this.#parts.raft.tracker.progress.has(from)) return
    this.#reports.set(from, { tick, reached: new Set(reached) })
  }

  /** Builds a follower's reachability report: which of the `asked` members it has a link to. */
  reach(asked: readonly MemberId[]): PeerFrame {
    const { raft, changes } = this.#parts
    const { members } = raft.tracker.configuration
    const reached = asked.filter((id) =>
      members.some((member) => member.memberId === id && changes.isLinked(peerIdOf(member))),
    )
    return { type: 'reach', term: raft.term, body: encodeReach(reached) }
  }

  /** The active alarms if they changed, else null. */
  takeAlarms(): readonly AutopilotAlarm[] | null {
    if (!this.#alarmsChanged) return null
    this.#alarmsChanged = false
    return this.#alarms
  }

  #restart(term: Term | null, tick: number): void {
    this.#term = term
    this.#dueTick = tick + this.#parts.options.everyTicks
    this.#aliveSince.clear()
    this.#reports.clear()
    this.#missing = []
    this.#lastReason = ''
    this.#setAlarms([])
  }

  #advice(
    at: { readonly index: Index; readonly record: ConfigurationRecord },
    { selfId, settings }: { readonly selfId: MemberId; readonly settings: AutopilotSettings },
    tick: number,
  ): Advice {
    const { raft, options } = this.#parts
    const { record } = at
    const { configuration } = record
    const others = configuration.members.filter((member) => member.memberId !== selfId)
    this.#noteAlive(others, tick)
    const overdueTicks = settings.replaceAfterMs / options.tickMs
    this.#missing = others
      .filter(({ memberId }) => configuration.voters.includes(memberId))
      .filter((member) => this.#silentTicks(member) >= overdueTicks)
      .map(({ memberId }) => memberId)
    const applicants = this.#parts.changes.applicants.map(
      ({ sinceTick, ...member }): Applicant => ({
        waitingMs: (tick - sinceTick) * options.tickMs,
        ...member,
      }),
    )
    return decide({
      record,
      selfId,
      busy: !raft.termCommitted || raft.log.configuration?.index !== at.index,
      sights: others.map((member) => this.#sight(member, others, applicants, tick)),
      applicants,
      settings,
      askingAway: configuration.members
        .filter((one) =>
          one.memberId === selfId
            ? options.defaults?.away && one.isOftenAway === undefined
            : this.#parts.changes.asksAway(one),
        )
        .map(({ memberId }) => memberId),
      nameOf: (one) =>
        one.memberId === selfId ? options.defaults?.name : this.#parts.changes.nameOf(one),
      memoryOf: this.#parts.memoryOf,
      zoneOf: this.#parts.zoneOf,
    })
  }

  #settings({ settings }: ConfigurationRecord, defaults: AutopilotDefaults): AutopilotSettings {
    const { tickMs, electionTicks } = this.#parts.options
    const { maxVoters, replaceAfterMs, admit } = settings
    const patienceMs = electionTicks * tickMs
    return {
      maxVoters: typeof maxVoters === 'number' ? maxVoters : defaults.maxVoters,
      replaceAfterMs: Math.max(
        patienceMs,
        typeof replaceAfterMs === 'number' ? replaceAfterMs : defaults.replaceAfterMs,
      ),
      admit: admit === 'auto' || admit === 'approve' ? admit : defaults.admit,
      patienceMs,
      stableMs: STABLE_TIMEOUTS * patienceMs,
      // Half of the lag that the Raft core allows a new voter, so that the core rarely refuses the
      // autopilot's promotion.
      lagMax: CAUGHT_UP_ENTRIES / 2,
    }
  }

  #noteAlive(others: readonly Member[], tick: number): void {
    const { electionTicks } = this.#parts.options
    const present = new Set(others.map(peerIdOf))
    for (const peer of this.#aliveSince.keys())
      if (!present.has(peer)) this.#aliveSince.delete(peer)
    for (const member of others) {
      const peer = peerIdOf(member)
      if (this.#silentTicks(member) >= electionTicks) this.#aliveSince.delete(peer)
      else if (!this.#aliveSince.has(peer)) this.#aliveSince.set(peer, tick)
    }
  }

  #sight(
    member: Member,
    others: readonly Member[],
    applicants: readonly Applicant[],
    tick: number,
  ): MemberSight {
    const { raft, options } = this.#parts
    const peer = peerIdOf(member)
    const aliveSince = this.#aliveSince.get(peer)
    const matchIndex = raft.tracker.progress.get(peer)?.matchIndex ?? 0
    const isAlive = aliveSince !== undefined
    const isTrusted = isAlive && !this.#parts.changes.unfit.has(peer)
    // Whether the same node key has returned with a new storageId, either waiting for admission or
    // as a newer, live member.
    const isSucceeded =
      applicants.some(({ nodeKey }) => nodeKey === member.nodeKey) ||
      others.some(
        (other) =>
          other.nodeKey === member.nodeKey &&
          other.memberId > member.memberId &&
          this.#aliveSince.has(peerIdOf(other)),
      )
    return {
      memberId: member.memberId,
      lag: Math.max(0, raft.log.lastIndex - matchIndex),
      aliveMs: isTrusted ? (tick - aliveSince) * options.tickMs : 0,
      silentMs: this.#silentTicks(member) * options.tickMs,
      reachable: this.#isReachable(member, others, tick),
      storageLost: !isAlive && !this.#parts.changes.isLinked(peer) && isSucceeded,
    }
  }

  /**
   * Whether any live member reaches this member. A live member without a recent report counts as
   * reaching it, because silence is no evidence.
   */
  #isReachable(member: Member, others: readonly Member[], tick: number): boolean {
    if (this.#parts.changes.isLinked(peerIdOf(member))) return true
    const { everyTicks } = this.#parts.options
    return others.some((other) => {
      const peer = peerIdOf(other)
      if (other === member || !this.#aliveSince.has(peer)) return false
      const report = this.#reports.get(peer)
      const isFresh = report !== undefined && tick - report.tick <= REPORT_ROUNDS * everyTicks
      return !isFresh || report.reached.has(member.memberId)
    })
  }

  #silentTicks(member: Member): number {
    return this.#parts.raft.tracker.progress.get(peerIdOf(member))?.silentTicks ?? 0
  }

  #act({ decision, alarms }: Advice): void {
    this.#setAlarms(alarms)
    if (decision === null) {
      this.#lastReason = ''
      return
    }
    // A change that is refused or waits is requested again each second. Report its reason once.
    if (decision.reason === this.#lastReason) mark('autopilot: the same change is requested again')
    else this.#parts.decided(decision.reason)
    this.#lastReason = decision.reason
    this.#parts.changes.decide(decision.changes, decision.reason)
  }

  #setAlarms(alarms: readonly AutopilotAlarm[]): void {
    const isSame =
      alarms.length === this.#alarms.length &&
      alarms.every(({ kind, detail }, i) => {
        const before = this.#alarms[i]
        return before?.kind === kind && before.detail === detail
      })
    if (isSame) return
    this.#alarms = alarms
    this.#alarmsChanged = true
  }
}

export function encodeReach(reached: readonly MemberId[]): Uint8Array {
  return encodeAsciiJson(reached)
}

/** Returns null when the bytes are not a list of member ids. */
export function decodeReach(bytes: Uint8Array): readonly MemberId[] | null {
  const value = bytes.length > REACH_BYTES_MAX ? undefined : decodeAsciiJson(bytes)
  return isMemberIds(value) ? value : null
}
