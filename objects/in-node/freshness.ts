/**
 * Says how old this node's state may be. The replica counts that only within one process, so the
 * last time at which it was up to date is also noted on disk, by the wall clock.
 */

import type { Runtime } from '../../node/runtime/runtime.ts'
import type { Notes } from '../host.ts'

/** A node that lags by more than this has lost touch, and notes the time at once. */
const LOST_MS = 3000
/** A restart may forget the commits of this long before the note (`commitSaveTicks`). */
const FORGOTTEN_MS = 2000
/** An idle node writes no note, so that its disk can sleep. A power cut then overstates the age. */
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

  /** It is unknown if the wall clock is behind the note, as on a machine without a battery. */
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
      // On a full disk the earlier note stays, which only overstates the age.
    }
  }

  get #index(): number {
    return this.#runtime.replica?.raft.log.appliedIndex ?? 0
  }
}
