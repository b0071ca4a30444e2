/** Tells from the catalog's counters whether repair advances, and how fast. Pure. */
import type { ObjectsStatus } from '../../protocol/status.ts'

/**
 * The rate is the mean of this time. Repair has stalled if it has made no copy in all of it: even
 * on a line of 0.3 Mbit/s a chunk takes only half as long.
 */
const WINDOW_MS = 120_000

export class RepairProgress {
  /** Each has the time, and by how much the missing bytes had fallen until then, in all. */
  #samples: { readonly atMs: number; readonly doneBytes: number }[] = []
  #bytesLeft = 0

  /** Call it every few seconds, with the size of all copies that are missing. */
  note(atMs: number, bytesLeft: number): void {
    const doneBytes =
      (this.#samples.at(-1)?.doneBytes ?? 0) + Math.max(0, this.#bytesLeft - bytesLeft)
    this.#bytesLeft = bytesLeft
    if (bytesLeft === 0) this.#samples = []
    else this.#samples.push({ atMs, doneBytes })
    while (atMs - (this.#samples[1]?.atMs ?? atMs) >= WINDOW_MS) this.#samples.shift()
  }

  /** Undefined unless copies are missing, and repair advances or has only just begun. */
  get status(): ObjectsStatus['repair'] {
    const [first, last] = [this.#samples[0], this.#samples.at(-1)]
    if (first === undefined || last === undefined) return undefined
    const [bytes, ms] = [last.doneBytes - first.doneBytes, last.atMs - first.atMs]
    if (bytes === 0 && ms >= WINDOW_MS) return undefined
    return { bytesLeft: this.#bytesLeft, bytesPerSecond: bytes && Math.ceil((1000 * bytes) / ms) }
  }
}
