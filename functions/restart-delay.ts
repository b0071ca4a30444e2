/** The backoff between the starts of an app that is kept running and keeps ending. */

const DELAY_MS = { first: 500, most: 30_000 }
/** After this time without an end, the earlier ends are forgotten. */
const STABLE_MS = 90_000

export class RestartDelay {
  #delayMs = 0
  #endedMs = Number.NEGATIVE_INFINITY

  ended(nowMs: number): void {
    const wasStable = nowMs - this.#endedMs > STABLE_MS
    this.#delayMs = wasStable ? DELAY_MS.first : Math.min(2 * this.#delayMs, DELAY_MS.most)
    this.#endedMs = nowMs
  }

  /**
   * Uses the absolute difference, because inside workerd there is only the wall clock, which may be
   * set back.
   */
  isOver(nowMs: number): boolean {
    return Math.abs(nowMs - this.#endedMs) >= this.#delayMs
  }
}
