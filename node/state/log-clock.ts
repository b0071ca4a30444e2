/**
 * Log time: milliseconds that only `time` entries move, so that every member expires the same sessions, keys and leases at the same index,
 * whatever its own clock says (rule 11). The leader appends a time entry when one is due, when a command needs the present time, and as a
 * checkpoint. Each node measures on its monotonic clock from the last time entry on, so log time never runs ahead of that clock (rule 49).
 * After a long stall or a restart log time is behind, and sessions and leases live longer. Pure.
 */

import { mark } from '../../base/pure/marks.ts'
import { ByteReader, ByteWriter, orNull } from '../../protocol/bytes.ts'
import type { Raft } from '../raft/raft.ts'
import type { Entry, EntryId } from '../raft/types.ts'

/** A longer gap between two ticks counts as this: no client could keep its lease alive meanwhile. */
const GAP_MS_MAX = 1000
/** Checkpoints come 1, 2, 4... seconds after an election, so that time passes in short terms too, and then once a minute. */
const CHECKPOINT_MS_MIN = 1000
const CHECKPOINT_MS_MAX = 60_000

/** A time entry stands for the present so long, and every lease gets this much on top. Another value needs a feature level. */
export const STAMP_AGE_MS_MAX = 100

export function encodeLogTime(ms: number): Uint8Array {
  return new ByteWriter(8).u64(ms).finish()
}

/** Null when the payload is no time. */
export function decodeLogTime(payload: Uint8Array): number | null {
  return orNull(() => {
    const reader = new ByteReader(payload)
    const ms = reader.u64()
    reader.end()
    return ms
  })
}

interface LogClockOptions {
  readonly raft: Pick<Raft, 'role' | 'term' | 'termCommitted' | 'log' | 'propose'>
  /** The monotonic clock. */
  readonly nowMs: () => number
  readonly logTimeMs: () => number
  /** The log time of the next time entry; null: none is due. */
  readonly dueMs: () => number | null
  /** Whether something waits for its end that a restart must not put off for long. */
  readonly wantsCheckpoints: () => boolean
}

export class LogClock {
  readonly #options: LogClockOptions
  /** The log time of another leader's time entry, or of a loaded state, and what this node has counted from then until `#readMs`. */
  #countedMs: number
  /** On the monotonic clock. */
  #readMs: number
  /** The last term that this node led, and the log time at which it began. */
  #elected = { term: 0, atMs: 0 }
  /** This node's own time entry that is not applied yet: one is enough for what is due. */
  #proposed: EntryId | null = null

  constructor(options: LogClockOptions) {
    this.#options = options
    this.#countedMs = options.logTimeMs()
    this.#readMs = options.nowMs()
  }

  /** This node's estimate of log time. It is never ahead of the time that really passed. */
  get estimateMs(): number {
    return Math.floor(this.#countAt(this.#options.nowMs()))
  }

  #countAt(nowMs: number): number {
    return this.#countedMs + Math.min(nowMs - this.#readMs, GAP_MS_MAX)
  }

  /**
   * Every node counts anew from a leader's time entry, even from one that moves nothing. Example: n1 restarted an hour after the last one,
   * and leads now. It puts that old time in front of a new lease. If n2 still counted the hour, the lease would end as soon as n2 leads.
   * The leader itself goes on, because its entries hold its own count.
   */
  applied(entry: Entry): void {
    const { raft } = this.#options
    const isOwn = raft.role === 'leader' && entry.term === raft.term
    if (entry.kind === 'time' && !isOwn) this.restart()
    if (this.#proposed !== null && entry.index >= this.#proposed.index) this.#proposed = null
  }

  /** Another state was loaded. */
  restart(): void {
    this.#countedMs = this.#options.logTimeMs()
    this.#readMs = this.#options.nowMs()
  }

  tick(): void {
    const { raft, dueMs } = this.#options
    const nowMs = this.#options.nowMs()
    this.#countedMs = this.#countAt(nowMs)
    this.#readMs = nowMs
    if (raft.role !== 'leader') return
    if (this.#proposed !== null && this.#proposed.term === raft.term) return
    // Before that, the newest time entry may not be applied yet.
    if (!raft.termCommitted || raft.log.appliedIndex < raft.log.commitIndex) return
    const { estimateMs } = this
    if (this.#elected.term !== raft.term) this.#elected = { term: raft.term, atMs: estimateMs }
    if (estimateMs < Math.min(dueMs() ?? Number.POSITIVE_INFINITY, this.#checkpointMs)) return
    mark('log clock: a time entry is due')
    // Refused while leadership is handed over, or the disks are slow: the next tick asks again.
    this.stamp()
  }

  /** What is counted and not in the log is lost when this node restarts. Any time entry serves as a checkpoint. */
  get #checkpointMs(): number {
    const { logTimeMs, wantsCheckpoints } = this.#options
    if (!wantsCheckpoints()) return Number.POSITIVE_INFINITY
    const ledMs = logTimeMs() - this.#elected.atMs
    return logTimeMs() + Math.min(Math.max(ledMs, CHECKPOINT_MS_MIN), CHECKPOINT_MS_MAX)
  }

  /**
   * Puts the present log time into the log, in front of commands that need it. False: not now. A new leader cannot tell the time before it
   * has applied all earlier terms: they may hold leases that are younger than what it counts from.
   */
  stamp(): boolean {
    const { raft } = this.#options
    if (raft.log.termAt(raft.log.appliedIndex) !== raft.term) {
      mark('log clock: a new leader does not know the time yet')
      return false
    }
    const result = raft.propose('time', encodeLogTime(this.estimateMs))
    if (result.ok) this.#proposed = result.id
    return result.ok
  }
}
