/** The round trip of a path without any queue, and the target above it, as in LEDBAT (RFC 6817). */

/** The queue that background traffic may cause. A quarter of the base delay is added for jitter. */
const QUEUE_MS = 25
/** The base delay is the least of this many periods, so it follows a changed route. */
const PERIODS = 6
const PERIOD_MS = 30_000
const DRAIN_MS = 300

/**
 * Returns for how long senders should still hold back. They do so at the start of each period, all
 * of one process at once. That empties the queue, which they would otherwise take for the base.
 */
export function drainingMs(nowMs: number): number {
  return Math.max(0, DRAIN_MS - (nowMs % PERIOD_MS))
}

export class BaseDelay {
  /** It is infinite before the first sample. */
  ms = Number.POSITIVE_INFINITY
  readonly #minima: number[] = []
  #period = -1

  get targetMs(): number {
    return 1.25 * this.ms + QUEUE_MS
  }

  add(rttMs: number, nowMs: number): void {
    const period = Math.floor(nowMs / PERIOD_MS)
    const leastMs = period === this.#period ? Math.min(rttMs, this.#minima.pop() ?? rttMs) : rttMs
    this.#period = period
    if (this.#minima.push(leastMs) > PERIODS) this.#minima.shift()
    this.ms = Math.min(...this.#minima)
  }
}
