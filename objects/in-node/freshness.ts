/**
 * Says how old this node's state may be. The replica tracks that only within one process, so the
 * wall-clock time at which it was last up to date is also saved on disk.
 */

import type { Runtime } from '../../node/runtime/runtime.ts'
import type { Notes } from '../host.ts'

/** A node that lags by more than this has lost contact, and saves the time at once. */
const LOST_MS = 3000
/** A restart may forget the commits of this long before the saved time (`commitSaveTicks`). */
const FORGOTTEN_MS = 2000
/**
 * How often the time is saved while the state changes. An idle node does not save it, so that its
 * disk can sleep. After a power cut, the age is then overstated.
 */
const NOTE_EVERY_MS = 10 * 60_000

export class Freshness {
  readonly #runtime: Pick<Runtime, 'lagMs' | 'replica'>
  readonly #notes: Pick<Notes, 'freshMs'>
  readonly #wallClockMs: () => number
  #wasLost = true
  #notedIndex = 0

  constructor(
    runtime: Pick<Runtime, 'lagMs' | 'replica'>,
    notes: Pick<Notes, 'freshMs'>,
    wallClockMs: () => number,
  ) {
    this.#runtime = runtime
    this.#notes = notes
    this.#wallClockMs = wallClockMs
  }

  /**
   * The age is null if the wall clock is behind the saved time, as on a machine without a clock
   * battery.
   */
  get ageMs(): number | null {
    const lagMs = this.#runtime.lagMs()
    if (lagMs !== null) return Math.round(lagMs)
    const ageMs = this.#wallClockMs() - (this.#notes.freshMs ?? Number.POSITIVE_INFINITY)
    return ageMs < 0 ? null : Math.round(ageMs) + FORGOTTEN_MS
  }

  tick(): void {
    const lagMs = this.#runtime.lagMs()
    if (lagMs === null) return
    const isLost = lagMs > LOST_MS
    const sinceMs = Math.abs(this.#wallClockMs() - (this.#notes.freshMs ?? 0))
    const isDue = !isLost && sinceMs > NOTE_EVERY_MS && this.#index !== this.#notedIndex
    if (isDue || isLost !== this.#wasLost) this.note()
    this.#wasLost = isLost
  }

  note(): void {
    const lagMs = this.#runtime.lagMs()
    if (lagMs === null) return
    this.#notedIndex = this.#index
    try {
      this.#notes.freshMs = Math.floor(this.#wallClockMs() - lagMs)
    } catch {
      // On a full disk the earlier time stays, which only overstates the age.
    }
  }

  get #index(): number {
    return this.#runtime.replica?.raft.log.appliedIndex ?? 0
  }
}
