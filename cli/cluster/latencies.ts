/**
 * A latency histogram with logarithmic buckets. It uses fixed memory, and its percentiles are at
 * most 1 % too high.
 */
const GROWTH = 1.01
const SHORTEST_MS = 0.001
/** The last bucket begins at about 17 hours. */
const BUCKETS = 2500

export class Latencies {
  count = 0
  longestMs = 0
  readonly #counts = new Uint32Array(BUCKETS)

  add(ms: number): void {
    const steps = Math.ceil(Math.log(ms / SHORTEST_MS) / Math.log(GROWTH))
    const bucket = Math.min(Math.max(steps, 0), BUCKETS - 1)
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + 1
    this.count++
    this.longestMs = Math.max(this.longestMs, ms)
  }

  /**
   * Returns the percentile for `share`, such as 0.99 for p99: the upper bound of its bucket, but no
   * more than the longest latency.
   */
  percentileMs(share: number): number {
    let left = Math.ceil(this.count * share)
    for (const [bucket, count] of this.#counts.entries()) {
      left -= count
      if (left <= 0) return Math.min(SHORTEST_MS * GROWTH ** bucket, this.longestMs)
    }
    return this.longestMs
  }
}
