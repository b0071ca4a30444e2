/** Counts durations in fixed buckets. Counting allocates nothing. */

/** The upper bounds of the buckets, from 0.125 ms to 8.192 s. From 1 ms on they equal etcd's. */
export const BOUNDS_MS: readonly number[] = Array.from({ length: 17 }, (_, at) => 2 ** (at - 3))

export class Histogram {
  /**
   * The count of each bucket, not cumulative. The last bucket counts the durations above the
   * highest bound.
   */
  readonly counts = new Float64Array(BOUNDS_MS.length + 1)
  sumMs = 0

  add(durationMs: number): void {
    let at = 0
    while (at < BOUNDS_MS.length && durationMs > (BOUNDS_MS[at] as number)) at++
    this.counts[at] = (this.counts[at] as number) + 1
    this.sumMs += durationMs
  }
}
