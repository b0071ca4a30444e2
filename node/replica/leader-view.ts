/**
 * The *view* that the leader sends its followers periodically: its commit index, and each member's
 * progress and liveness. `status` and the readiness check use it. It also asks each follower which
 * silent voters it can reach. Consensus does not depend on it. Pure.
 */

import { decodeAsciiJson, encodeAsciiJson } from '../../base/pure/ascii-json.ts'
import { mark } from '../../base/pure/marks.ts'
import {
  type Checked,
  flag,
  integer,
  listOf,
  objectOf,
  optional,
  text,
} from '../../base/pure/shapes.ts'
import type { PeerFrame } from '../frames.ts'
import { MEMBERS_MAX } from '../raft/configuration.ts'
import type { Raft } from '../raft/raft.ts'
import { type MemberId, type PeerId, peerIdOf, type Term } from '../raft/types.ts'

/**
 * A follower lags when it has not applied a view's commitIndex before the next view comes, this
 * many times in a row.
 */
const BEHIND_VIEWS = 3
const ALARMS_MAX = 16
const ALARM_CHARS_MAX = 1000

export const isMemberIds = listOf(integer(1), MEMBERS_MAX)
const anyInteger = integer(Number.MIN_SAFE_INTEGER)
const alarmText = text(ALARM_CHARS_MAX)
const isAlarm = objectOf({ kind: alarmText, detail: alarmText })
const isSight = objectOf({ memberId: anyInteger, matchIndex: anyInteger, alive: flag })

export const isLeaderView = objectOf({
  commitIndex: anyInteger,
  lastIndex: anyInteger,
  members: listOf(isSight, Number.POSITIVE_INFINITY),
  /**
   * Voters silent for too long: the leader asks whether the receiver reaches them. Absent when
   * there are none.
   */
  missing: optional(isMemberIds),
  /**
   * The autopilot's alarms, so that every node can show them. Absent when there are none. A later
   * version may send other kinds.
   */
  alarms: optional(listOf(isAlarm, ALARMS_MAX)),
})
export type LeaderView = Checked<typeof isLeaderView>

/** `patienceTicks`: a member that was silent for this long is not alive. */
export function viewOf(raft: Raft, patienceTicks: number): LeaderView {
  const { log, tracker } = raft
  const members = tracker.configuration.members.map((member) => {
    const { memberId } = member
    const peer = peerIdOf(member)
    if (peer === raft.self) return { memberId, matchIndex: log.stableIndex, alive: true }
    const progress = tracker.progress.get(peer)
    const alive = (progress?.silentTicks ?? Number.POSITIVE_INFINITY) < patienceTicks
    return { memberId, matchIndex: progress?.matchIndex ?? 0, alive }
  })
  return { commitIndex: log.commitIndex, lastIndex: log.lastIndex, members }
}

/** What the views need of the autopilot (autopilot-driver.ts). */
interface AutopilotReports {
  readonly missing: readonly MemberId[]
  readonly alarms: NonNullable<LeaderView['alarms']>
  reach(asked: readonly MemberId[]): PeerFrame
}

/** Sends this node's view while it leads, and else keeps the last view of the present leader. */
export class LeaderViews {
  readonly #raft: Raft
  readonly #everyTicks: number
  readonly #patienceTicks: number
  readonly #autopilot: AutopilotReports
  readonly #send: (to: PeerId, frame: PeerFrame) => void
  #heard: LeaderView | null = null
  /** The leader and term that sent `#heard`. */
  #heardFrom: { readonly leader: PeerId; readonly term: Term } | null = null
  /** The view of a leader that this node does not follow yet: it may overtake the first Append. */
  #early: {
    readonly from: PeerId
    readonly frame: PeerFrame & { type: 'leaderView' }
    readonly tick: number
  } | null = null
  #tick = 0
  /**
   * This node has applied the commitIndex of a view of the present leader, and has kept up since.
   */
  #caughtUp = false
  /**
   * The number of consecutive views that arrived before the previous view's commitIndex was
   * applied.
   */
  #behind = 0
  #nextTick = 0
  /** The tick at which this node noticed the current leader or term. */
  #sinceTick = 0

  constructor(parts: {
    readonly raft: Raft
    readonly options: { readonly everyTicks: number; readonly patienceTicks: number }
    readonly autopilot: AutopilotReports
    readonly send: (to: PeerId, frame: PeerFrame) => void
  }) {
    this.#raft = parts.raft
    this.#everyTicks = parts.options.everyTicks
    this.#patienceTicks = parts.options.patienceTicks
    this.#autopilot = parts.autopilot
    this.#send = parts.send
  }

  get caughtUp(): boolean {
    return this.#caughtUp
  }

  /** The last view of the present leader; null on the leader. */
  get heard(): LeaderView | null {
    return this.#heard
  }

  /** A leader's own view, or the last one a follower heard. */
  get view(): LeaderView | null {
    return this.#raft.role === 'leader' ? viewOf(this.#raft, this.#patienceTicks) : this.#heard
  }

  /** There is a new leader or term: drop the view of the one before. */
  forget(tick: number): void {
    const { leader, term } = this.#raft
    // This runs at the end of a turn. Keep a view that the new leader sent in the same turn.
    const isPresent = this.#heardFrom?.leader === leader && this.#heardFrom.term === term
    if (!isPresent) this.#heard = null
    this.#caughtUp = false
    this.#behind = 0
    this.#nextTick = tick
    this.#sinceTick = tick
    const early = this.#early
    if (early === null || leader === null) return
    this.#early = null
    // Use the early view only if it is recent: an old one does not tell what is committed.
    if (tick - early.tick < this.#patienceTicks) this.hear(early.from, early.frame)
  }

  /** Sends the view to all, when due. */
  share(tick: number): void {
    this.#tick = tick
    if (this.#raft.role !== 'leader' || tick < this.#nextTick) return
    // A new leader knows its commitIndex only after an entry of its term commits (thesis 6.4).
    // Readiness relies on that index, so hold the view back until then, for at most
    // `patienceTicks`.
    const mayKnowSoon = tick < this.#sinceTick + this.#patienceTicks
    if (!this.#raft.termCommitted && mayKnowSoon) return
    this.#nextTick = tick + this.#everyTicks
    const { missing } = this.#autopilot
    const alarms = this.#autopilot.alarms.slice(0, ALARMS_MAX).map(({ kind, detail }) => {
      return { kind, detail: detail.slice(0, ALARM_CHARS_MAX) }
    })
    const body = encodeAsciiJson({
      ...viewOf(this.#raft, this.#patienceTicks),
      ...(missing.length === 0 ? {} : { missing }),
      ...(alarms.length === 0 ? {} : { alarms }),
    })
    const { term } = this.#raft
    for (const peer of this.#raft.tracker.peers)
      this.#send(peer, { type: 'leaderView', term, body })
  }

  /** Keeps the leader's view, and answers which missing voters this node reaches. */
  hear(from: PeerId, frame: PeerFrame & { type: 'leaderView' }): void {
    const { term, body } = frame
    const { leader } = this.#raft
    if (term > this.#raft.term || (term === this.#raft.term && leader === null)) {
      mark('leader view: a view arrives before the leader is known')
      this.#early = { from, frame, tick: this.#tick }
      return
    }
    if (term !== this.#raft.term || leader !== from) return
    const view = decodeAsciiJson(body)
    if (!isLeaderView(view)) return
    if (this.#heard !== null) this.#noteLag(this.#heard)
    this.#heard = view
    this.#heardFrom = { leader: from, term }
    if (view.missing !== undefined) this.#send(from, this.#autopilot.reach(view.missing))
  }

  /**
   * Clears `caughtUp` when this node lags. It compares with the view's commitIndex, because this
   * node's own would hide the lag: a follower with a full or slow disk acknowledges little, so the
   * leader stops sending it entries.
   */
  #noteLag({ commitIndex }: LeaderView): void {
    this.#behind = this.#raft.log.appliedIndex < commitIndex ? this.#behind + 1 : 0
    if (this.#behind < BEHIND_VIEWS || !this.#caughtUp) return
    mark('leader view: this node lags')
    this.#caughtUp = false
  }

  /**
   * Sets `caughtUp` once the view's commitIndex is applied. Call it after applying: under load, a
   * view comes in the same turn as those entries.
   */
  noteApplied(): void {
    const known = this.#heard?.commitIndex ?? Number.POSITIVE_INFINITY
    if (this.#raft.log.appliedIndex >= known) this.#caughtUp = true
  }
}
