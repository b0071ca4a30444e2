/**
 * Log time is a replicated clock: a number of milliseconds that only `time` entries advance. So
 * every member expires the same sessions, keys and leases at the same index, whatever its own clock
 * says (rule 11). The leader appends a time entry when something is due, when a command needs the
 * current time, and as a checkpoint, so that a restart loses little of the counted time. Each node
 * estimates log time by counting on its monotonic clock from the last time entry, so log time never
 * runs ahead of that clock (rule 49). After a long stall or a restart log time lags, and sessions
 * and leases live longer. Pure.
 *
 * Example, with n1 as the leader. Each row shows the values after the event:
 *
 *   event                                       log time   n1's estimate   n2's estimate
 *   both apply `time 5000`                      5000       5000            5000
 *   2 s pass, and nothing is appended           5000       7000            7000
 *   n1 restarts, and is elected again           5000       5000            7000            n1 has lost its count
 *   n1 appends `time 5000` and a lease of 1 s   5000       5000            5000            n2 resets its count; the lease ends at 6100
 *   1.1 s pass, and n1 appends `time 6100`      6100       6100            6100            the lease expires, at the same index on both
 *
 * Without its reset n2 would still estimate 7000, and would expire the new lease as soon as it
 * became the leader.
 */

import { mark } from '../../base/pure/marks.ts'
import { ByteReader, ByteWriter, orNull } from '../../protocol/bytes.ts'
import { OUTAGE_LEVEL, UNLOGGED_LEVEL } from '../../protocol/levels.ts'
import type { Raft } from '../raft/raft.ts'
import type { Entry, EntryId, Index } from '../raft/types.ts'
import { OutageMeter } from './outage-meter.ts'

/**
 * A stall between two ticks counts for at most this long, because no client could keep its lease
 * alive during it.
 */
const GAP_MS_MAX = 1000
/**
 * While a deadline is pending, checkpoints come 1, 2, 4... seconds after an election, so that time
 * passes in short terms too, and then once a minute.
 */
const CHECKPOINT_MS_MIN = 1000
const CHECKPOINT_MS_MAX = 60_000

/**
 * A command may use a time entry up to this old. Leases get this much extra time, so that none ends
 * early. Changing it needs a feature level.
 */
export const STAMP_AGE_MS_MAX = 100

/** The renewals since the previous time entry that have no entry of their own. */
export interface Unlogged {
  readonly renewals: readonly { readonly lease: number; readonly ageMs: number }[]
  /** Renewals that are older than this may be missing. It is null if none is missing. */
  readonly completeMs: number | null
}

export interface TimeEntry {
  readonly timeMs: number
  readonly outageMs: number
  readonly unlogged?: Unlogged
}

/**
 * Encodes a time entry: u64 log time; u32 length of an outage (outage-meter.ts); u8 whether a u64
 * `completeMs` follows; and for each renewal u64 lease and u32 age. It ends after the time, or
 * after the outage, if the rest is empty.
 */
export function encodeLogTime(ms: number, outageMs = 0, unlogged?: Unlogged): Uint8Array {
  const writer = new ByteWriter(8).u64(ms)
  const { renewals = [], completeMs = null } = unlogged ?? {}
  if (renewals.length === 0 && completeMs === null)
    return (outageMs > 0 ? writer.u32(outageMs) : writer).finish()
  writer.u32(outageMs).u8(+(completeMs !== null))
  if (completeMs !== null) writer.u64(completeMs)
  for (const { lease, ageMs } of renewals) writer.u64(lease).u32(ageMs)
  return writer.finish()
}

/** Returns null if the payload is malformed at this feature level. */
export function decodeTimeEntry(payload: Uint8Array, level: number): TimeEntry | null {
  return orNull(() => {
    const reader = new ByteReader(payload)
    const timeMs = reader.u64()
    const outageMs = level >= OUTAGE_LEVEL && reader.remaining > 0 ? reader.u32() : 0
    if (level >= UNLOGGED_LEVEL && reader.remaining > 1) {
      const completeMs = reader.flag() ? reader.u64() : null
      const renewals = []
      while (reader.remaining > 0) renewals.push({ lease: reader.u64(), ageMs: reader.u32() })
      return { timeMs, outageMs, unlogged: { renewals, completeMs } }
    }
    reader.end()
    return outageMs === 0 && payload.length > 8 ? null : { timeMs, outageMs }
  })
}

/** Returns the log time in a time entry, or null if the payload is malformed. */
export function decodeLogTime(payload: Uint8Array): number | null {
  return decodeTimeEntry(payload, UNLOGGED_LEVEL)?.timeMs ?? null
}

interface LogClockOptions {
  readonly raft: Pick<Raft, 'role' | 'leader' | 'term' | 'termCommitted' | 'log' | 'propose'>
  /** The monotonic clock. */
  readonly nowMs: () => number
  readonly logTimeMs: () => number
  /** Returns the log time at which the next time entry is due, or null if none is needed. */
  readonly dueMs: () => number | null
  /**
   * Whether a deadline is pending, such as that of a lease, which a restart must not delay for
   * long.
   */
  readonly wantsCheckpoints: () => boolean
  /** Whether there are granted leases, which an outage extends. */
  readonly reportsOutages: () => boolean
  readonly electionMs: number
  /** Returns the renewals for the next time entry, or null while they are not known. */
  readonly unlogged: () => Unlogged | null
  readonly stamped: (index: Index) => void
}

export class LogClock {
  readonly #options: LogClockOptions
  readonly #outage: OutageMeter
  /**
   * The estimate as of `#readMs`: the log time at the last `restart`, plus what this node has
   * counted since.
   */
  #countedMs: number
  /** The monotonic clock's reading when `#countedMs` was last updated. */
  #readMs: number
  #uptimeMs = 0
  /**
   * The last term that this node led, and the estimated log time at which that leadership began.
   */
  #elected = { term: 0, atMs: 0 }
  /**
   * The last time entry that this node proposed, until it is applied. While it is pending in the
   * current term, `tick` proposes no other.
   */
  #proposed: EntryId | null = null

  constructor(options: LogClockOptions) {
    this.#options = options
    this.#outage = new OutageMeter(options.electionMs)
    this.#countedMs = options.logTimeMs()
    this.#readMs = options.nowMs()
  }

  /** This node's estimate of log time. It is never ahead of the time that really passed. */
  get estimateMs(): number {
    return Math.floor(this.#countAt(this.#options.nowMs()))
  }

  /** The time that this node has counted since its start. It is never reset. */
  get uptimeMs(): number {
    return Math.floor(this.#uptimeMs + this.#sinceReadMs(this.#options.nowMs()))
  }

  #sinceReadMs(nowMs: number): number {
    return Math.min(nowMs - this.#readMs, GAP_MS_MAX)
  }

  #read(nowMs: number): void {
    this.#uptimeMs += this.#sinceReadMs(nowMs)
    this.#countedMs = this.#countAt(nowMs)
    this.#readMs = nowMs
  }

  #countAt(nowMs: number): number {
    return this.#countedMs + this.#sinceReadMs(nowMs)
  }

  /**
   * Resets the estimate at each time entry, even at one that does not advance log time: see the
   * example at the top of this file. The leader that proposed the entry keeps counting, because the
   * entry holds its own estimate.
   */
  applied(entry: Entry): void {
    const { raft } = this.#options
    const isOwn = raft.role === 'leader' && entry.term === raft.term
    if (entry.kind === 'time' && !isOwn) this.restart()
    if (entry.kind === 'time' && raft.leader !== null && entry.term === raft.term)
      this.#outage.joined()
    if (this.#proposed !== null && entry.index >= this.#proposed.index) this.#proposed = null
  }

  /** Resets the estimate to the applied log time. Call it after a snapshot is loaded. */
  restart(): void {
    this.#read(this.#options.nowMs())
    this.#countedMs = this.#options.logTimeMs()
  }

  tick(): void {
    const { raft, dueMs } = this.#options
    const nowMs = this.#options.nowMs()
    this.#outage.tick(
      nowMs - this.#readMs,
      raft.role === 'leader' ? this.#knowsTime : raft.leader !== null,
    )
    this.#read(nowMs)
    if (raft.role !== 'leader') return
    if (this.#proposed !== null && this.#proposed.term === raft.term) return
    // Until the leader has committed an entry of its term and applied all committed ones, it may
    // have missed the newest time entry.
    if (!raft.termCommitted || raft.log.appliedIndex < raft.log.commitIndex) return
    const { estimateMs } = this
    if (this.#elected.term !== raft.term) this.#elected = { term: raft.term, atMs: estimateMs }
    const isDue = estimateMs >= Math.min(dueMs() ?? Number.POSITIVE_INFINITY, this.#checkpointMs)
    if (!isDue && this.#outageMs === 0) return
    mark('log clock: a time entry is due')
    // The proposal is refused during a leadership transfer or while the disks are slow. The next
    // tick tries again.
    this.stamp()
  }

  get #outageMs(): number {
    const { outageMs } = this.#outage
    return outageMs > 0 && this.#options.reportsOutages() ? outageMs : 0
  }

  get #knowsTime(): boolean {
    const { raft } = this.#options
    return raft.log.termAt(raft.log.appliedIndex) === raft.term
  }

  /**
   * The log time of the next checkpoint, which bounds the counted time that a restart loses. Any
   * time entry serves as a checkpoint.
   */
  get #checkpointMs(): number {
    const { logTimeMs, wantsCheckpoints } = this.#options
    if (!wantsCheckpoints()) return Number.POSITIVE_INFINITY
    const ledMs = logTimeMs() - this.#elected.atMs
    return logTimeMs() + Math.min(Math.max(ledMs, CHECKPOINT_MS_MIN), CHECKPOINT_MS_MAX)
  }

  /**
   * Proposes a time entry with the current estimate, ahead of commands that need the time. Returns
   * false if that is not possible yet. A new leader does not know the time until it has applied the
   * entries of all earlier terms: they may hold leases granted after the time that it counts from.
   */
  stamp(): boolean {
    const { raft } = this.#options
    if (!this.#knowsTime) {
      mark('log clock: a new leader does not know the time yet')
      return false
    }
    // The renewals' ages are read before the time, so that a stall between the two readings
    // shortens no lease.
    const unlogged = this.#options.unlogged()
    if (unlogged === null) return false
    const result = raft.propose('time', encodeLogTime(this.estimateMs, this.#outageMs, unlogged))
    if (!result.ok) return false
    this.#options.stamped(result.id.index)
    this.#proposed = result.id
    this.#outage.clear()
    return true
  }
}
