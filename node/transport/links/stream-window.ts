/**
 * Bounds what streams may have in flight on a link, so that uploads and repair leave only a short
 * queue in the home's router, and yield to other traffic. It takes the base delay and the fixed
 * target from LEDBAT (RFC 6817). It runs above TCP, and sees round trips instead of one-way delays.
 */

/** The queue that streams may cause. A quarter of the base delay is added for jitter. */
const QUEUE_MS = 25
const FIRST_BYTES = 32 * 1024
const BYTES_MIN = 16 * 1024
/** Each link wants this much more than its share, so links on one line converge to equal shares. */
const FAIRNESS_BYTES = 1024
/**
 * The best of this many samples counts. A lost packet or a busy peer delays a few without a queue.
 */
const SAMPLES = 12
/** The base delay is the least of this many periods, so it follows a changed route. */
const PERIODS = 6
const PERIOD_MS = 30_000
/**
 * Each period begins with a tiny window, on all links of a node at once. That empties the
 * queue, which a long transfer would otherwise take for the base delay.
 */
const DRAIN_MS = 200
const DRAIN_BYTES = 4 * 1024

export class StreamWindow {
  #sizeBytes = FIRST_BYTES
  #estimates: number[] = []
  #minima: number[] = []
  #period = -1

  /** The round trip without any queue. It is infinite before the first sample. */
  get baseMs(): number {
    return Math.min(...this.#minima)
  }

  sizeBytes(nowMs: number): number {
    return nowMs % PERIOD_MS < DRAIN_MS ? DRAIN_BYTES : this.#sizeBytes
  }

  /** The link was idle, so the line may have become slower unseen. */
  restart(): void {
    this.#sizeBytes = Math.min(this.#sizeBytes, FIRST_BYTES)
    this.#estimates.length = 0
  }

  /** A ping that left behind `inFlightBytes` was answered after `rttMs`. */
  sample(inFlightBytes: number, rttMs: number, nowMs: number): void {
    const period = Math.floor(nowMs / PERIOD_MS)
    const leastMs = period === this.#period ? Math.min(rttMs, this.#minima.pop() ?? rttMs) : rttMs
    this.#period = period
    if (this.#minima.push(leastMs) > PERIODS) this.#minima.shift()
    const ratio = (1.25 * this.baseMs + QUEUE_MS) / rttMs
    // At the measured rate, this much in flight would meet the target. Below the target a smaller
    // value shows only that there was little to send.
    const fitting = inFlightBytes * ratio + FAIRNESS_BYTES
    const estimate = ratio > 1 ? Math.max(fitting, this.#sizeBytes) : fitting
    if (this.#estimates.push(estimate) > SAMPLES) this.#estimates.shift()
    this.#sizeBytes = Math.max(BYTES_MIN, ...this.#estimates)
  }
}
