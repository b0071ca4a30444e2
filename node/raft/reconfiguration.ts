/**
 * Changes the members while this node leads (paper, section 6; thesis 4.3). One change at a time,
 * and none before an entry of this term is committed (rule 5). A joint configuration is appended
 * only after both majorities have answered (rule 34), and is left automatically. change.ts computes
 * the next configuration.
 */

import { mark } from '../../base/pure/marks.ts'
import { type ConfChange, isJoint, leaveJoint, nextRecord } from './change.ts'
import { encodeConfigurationRecord } from './configuration.ts'
import type { RaftLog } from './log.ts'
import type { Progress } from './progress.ts'
import { voteResult } from './quorum.ts'
import type { Tracker } from './tracker.ts'
import {
  type Configuration,
  type ConfigurationRecord,
  type EntryId,
  type Index,
  type MemberId,
  type PeerId,
  peerIdOf,
} from './types.ts'

/**
 * A learner that is more than this many entries behind the commit index cannot become a voter:
 * commits would wait for it.
 */
export const CAUGHT_UP_ENTRIES = 1000

export type ChangeRefusal =
  | 'not-leader'
  /**
   * Another change or a transfer is under way, or this leader is new: the caller may retry soon.
   */
  | 'busy'
  | 'bad-request'
  | 'not-found'
  /** The configuration in force is not the one in `ifIndex`. */
  | 'compare-failed'
  /**
   * The change could cost the cluster its quorum: too few voters answer, or a learner that would
   * become a voter has not caught up.
   */
  | 'unsafe'

export interface ChangeOptions {
  /** The index of the configuration entry that must be in force, or null for any. */
  readonly ifIndex: Index | null
  readonly reason: string
}

export type PlannedChange =
  | { readonly ok: true; readonly record: ConfigurationRecord }
  | { readonly ok: false; readonly code: ChangeRefusal; readonly message: string }

/** The result of a change: the id of its first entry, or the refusal. */
export interface ChangeOutcome {
  readonly ticket: number
  readonly result:
    | { readonly ok: true; readonly id: EntryId }
    | { readonly ok: false; readonly code: ChangeRefusal; readonly message: string }
}

interface PendingChange {
  readonly ticket: number
  readonly record: ConfigurationRecord
  readonly incoming: readonly PeerId[]
  readonly outgoing: readonly PeerId[]
  readonly acked: Set<PeerId>
  ticks: number
}

export interface ReconfigurationParts {
  readonly log: RaftLog
  readonly tracker: Tracker
  readonly electionTicks: number
  readonly append: (payload: Uint8Array) => EntryId
}

export class Reconfiguration {
  readonly #parts: ReconfigurationParts
  /**
   * The change that waits until both majorities have acknowledged an Append, which shows that their
   * disks work.
   */
  #pending: PendingChange | null = null
  #outcomes: ChangeOutcome[] = []
  /**
   * Members that the entry at `index` removed. They are still sent entries for an election timeout
   * after its commit, so that they learn of it.
   */
  readonly #departing = new Map<PeerId, { readonly index: Index; ticks: number }>()

  constructor(parts: ReconfigurationParts) {
    this.#parts = parts
  }

  /**
   * Whether a change is pending, uncommitted or in its joint phase. No other change may start until
   * it is over.
   */
  get underWay(): boolean {
    const { log } = this.#parts
    const present = log.configuration
    return (
      this.#pending !== null ||
      present === null ||
      present.index > log.commitIndex ||
      isJoint(present.record.configuration)
    )
  }

  /**
   * A change waits for answers. It is not in the log, so that the next leader would not know of it.
   */
  get hasPending(): boolean {
    return this.#pending !== null
  }

  /**
   * The configuration that the change would lead to. Nothing is changed. The leader must have
   * committed an entry of its term.
   */
  plan(changes: readonly ConfChange[], options: ChangeOptions): PlannedChange {
    const present = this.#parts.log.configuration
    if (this.underWay || present === null) return busy('another change is under way')
    const { ifIndex } = options
    if (ifIndex !== null && ifIndex !== present.index) {
      return refuse(
        'compare-failed',
        `the members and settings are at configIndex ${present.index}, but the change requires ${ifIndex}: look at them again, then retry`,
      )
    }
    const next = nextRecord(present.record, changes, options.reason)
    if (!next.ok) return next
    const refusal = this.#refuseLagging(present.record.configuration, next.record.configuration)
    return refusal ?? next
  }

  /**
   * Starts a change that `plan` allowed. The result comes from `takeOutcomes`, at once or within an
   * election timeout.
   */
  start(ticket: number, record: ConfigurationRecord): void {
    if (!isJoint(record.configuration)) return this.#appendChange(ticket, record)
    this.#pending = {
      ticket,
      record,
      incoming: peersOf(record.configuration, record.configuration.voters),
      outgoing: peersOf(record.configuration, record.configuration.votersOutgoing),
      acked: new Set(),
      ticks: 0,
    }
    for (const progress of this.#parts.tracker.progress.values()) progress.askAgain = true
    this.#appendIfAnswered()
  }

  /** A follower acknowledged entries on its disk. */
  acknowledged(peer: PeerId): void {
    if (this.#pending === null) return
    this.#pending.acked.add(peer)
    this.#appendIfAnswered()
  }

  tick(): void {
    const { electionTicks, log, tracker } = this.#parts
    if (this.#pending !== null && ++this.#pending.ticks >= electionTicks) {
      mark('reconfiguration: the new voters do not answer')
      const message = 'a majority of the voters before or after the change does not answer'
      const { ticket } = this.#pending
      this.#outcomes.push({ ticket, result: refuse('unsafe', message) })
      this.#pending = null
    }
    for (const [peer, departing] of this.#departing) {
      if (departing.index > log.commitIndex || ++departing.ticks < electionTicks) continue
      this.#departing.delete(peer)
      tracker.progress.delete(peer)
    }
  }

  /**
   * Call it once a turn. Leaves a joint configuration once it is committed. `mayAppend`: an entry
   * of this term is committed, which an inherited joint configuration needs too (rule 33), and no
   * transfer is under way.
   */
  leaveCommittedJoint(mayAppend: boolean): void {
    const { log } = this.#parts
    const present = log.configuration
    if (!mayAppend || present === null || present.index > log.commitIndex) return
    if (!isJoint(present.record.configuration)) return
    mark('reconfiguration: the joint configuration is left')
    this.#append(leaveJoint(present.record))
  }

  /**
   * Keeps replicating for a while to the members that the configuration entry at `index` removed,
   * so that they hear of their removal (rule 32). `before` holds the Progress of each peer from
   * before that entry.
   */
  configurationAppended(before: ReadonlyMap<PeerId, Progress>, index: Index): void {
    const { progress: present } = this.#parts.tracker
    for (const [peer, progress] of before) {
      if (present.has(peer)) {
        this.#departing.delete(peer)
        continue
      }
      present.set(peer, progress)
      if (!this.#departing.has(peer)) this.#departing.set(peer, { index, ticks: 0 })
    }
  }

  takeOutcomes(): ChangeOutcome[] {
    const outcomes = this.#outcomes
    this.#outcomes = []
    return outcomes
  }

  /**
   * The leadership is over: refuses the pending change, and returns all outcomes that were not
   * taken yet.
   */
  end(): ChangeOutcome[] {
    if (this.#pending !== null) {
      const { ticket } = this.#pending
      const result = refuse('not-leader', 'this node is not the leader any more: try again')
      this.#outcomes.push({ ticket, result })
      this.#pending = null
    }
    return this.takeOutcomes()
  }

  /**
   * Appends the pending change once majorities of the old and of the new voters have answered. If
   * the new voters were dead, the joint configuration could never be left (rule 34).
   */
  #appendIfAnswered(): void {
    const pending = this.#pending
    if (pending === null) return
    const { self } = this.#parts.tracker
    const { incoming, outgoing, acked, ticket, record } = pending
    const answered = (peer: PeerId): boolean | undefined =>
      peer === self || acked.has(peer) ? true : undefined
    if (voteResult({ incoming, outgoing }, answered) !== 'won') return
    this.#pending = null
    this.#appendChange(ticket, record)
  }

  #appendChange(ticket: number, record: ConfigurationRecord): void {
    this.#outcomes.push({ ticket, result: { ok: true, id: this.#append(record) } })
  }

  #append(record: ConfigurationRecord): EntryId {
    return this.#parts.append(encodeConfigurationRecord(record))
  }

  #refuseLagging(before: Configuration, after: Configuration): PlannedChange | null {
    const { log, tracker } = this.#parts
    const fresh = after.voters.filter((id) => !before.voters.includes(id))
    for (const [i, peer] of peersOf(after, fresh).entries()) {
      if (peer === tracker.self) continue
      const matchIndex = tracker.progress.get(peer)?.matchIndex ?? 0
      if (matchIndex === 0) {
        mark('reconfiguration: a learner was not heard yet')
        return refuse(
          'unsafe',
          `member ${fresh[i]} has acknowledged nothing to this leader yet: check that it runs and is reachable, then retry`,
        )
      }
      const behind = log.commitIndex - matchIndex
      if (behind <= CAUGHT_UP_ENTRIES) continue
      mark('reconfiguration: a learner has not caught up')
      return refuse('unsafe', `member ${fresh[i]} is ${behind} entries behind; it must catch up`)
    }
    return null
  }
}

function peersOf(configuration: Configuration, ids: readonly MemberId[]): PeerId[] {
  return configuration.members
    .filter((member) => ids.includes(member.memberId))
    .sort((a, b) => ids.indexOf(a.memberId) - ids.indexOf(b.memberId))
    .map(peerIdOf)
}

function refuse(
  code: ChangeRefusal,
  message: string,
): { readonly ok: false; readonly code: ChangeRefusal; readonly message: string } {
  return { ok: false, code, message }
}

export function busy(message: string): ReturnType<typeof refuse> {
  return refuse('busy', message)
}
