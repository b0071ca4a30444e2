/**
 * Log time: milliseconds that only `time` entries move, so that every member expires the same sessions, keys and leases at the same index,
 * whatever its own clock says (rule 11). The leader appends a time entry only when one is due, or when a command needs the present time. It
 * counts each tick at its shortest length, so that log time never runs ahead of any clock (rule 49). After a stall or a change of leader
 * log time is behind, and sessions and leases live longer. Pure.
 */
import { ByteReader, ByteWriter, orNull } from '../../protocol/bytes.ts'
import { mark } from '../raft/marks.ts'
import type { Raft } from '../raft/raft.ts'
import type { Entry, EntryId } from '../raft/types.ts'

/** A tick may come this early, together with another event (clock.ts: EARLY). */
const SHORTEST_TICK = 0.9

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
  readonly tickMs: number
  readonly logTimeMs: () => number
  /** The log time of the next time entry; null: none is due. */
  readonly dueMs: () => number | null
}

export class LogClock {
  readonly #options: LogClockOptions
  /** What this node counts from: the log time of another leader's time entry when it was applied here, or of a loaded state. */
  #startMs: number
  #ticks = -1
  /** This node's own time entry that is not applied yet: one is enough for what is due. */
  #proposed: EntryId | null = null

  constructor(options: LogClockOptions) {
    this.#options = options
    this.#startMs = options.logTimeMs()
  }

  /** This node's estimate of log time. It is never ahead of the time that really passed. */
  get estimateMs(): number {
    const ticks = Math.max(0, this.#ticks)
    return this.#startMs + Math.floor(ticks * this.#options.tickMs * SHORTEST_TICK)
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

  /** Another state was loaded. The next tick may come at once, so it does not count. */
  restart(): void {
    this.#startMs = this.#options.logTimeMs()
    this.#ticks = -1
  }

  tick(): void {
    this.#ticks++
    const { raft, dueMs } = this.#options
    if (raft.role !== 'leader') return
    if (this.#proposed !== null && this.#proposed.term === raft.term) return
    // Before that, the newest time entry may not be applied yet.
    if (!raft.termCommitted || raft.log.appliedIndex < raft.log.commitIndex) return
    const due = dueMs()
    if (due === null || this.estimateMs < due) return
    mark('log clock: a time entry is due')
    // Refused while leadership is handed over, or the disks are slow: the next tick asks again.
    this.stamp()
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
