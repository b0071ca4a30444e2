/** Turns the meter's totals into the rates and durations of the last seconds, for the status. */

import { BOUNDS_MS, type Histogram } from '../../base/pure/histogram.ts'
import type { Durations, Load } from '../../protocol/status.ts'
import type { Meter } from './meter.ts'

/**
 * Durations are summarised over this window, so that a cluster with few writes still has some to
 * show.
 */
const WINDOW_MS = 10_000

type Counted = Pick<Histogram, 'counts' | 'sumMs'>

interface Totals {
  readonly atMs: number
  readonly writes: number
  readonly reads: number
  readonly fsync: Counted
  readonly commit: Counted
}

export class RecentLoad {
  readonly #meter: Meter
  /** The meter's totals at the earlier samples of the window, oldest first. */
  #earlier: readonly Totals[] = []

  constructor(meter: Meter) {
    this.#meter = meter
  }

  /**
   * Returns the throughput since the last call, and the latencies of about the last WINDOW_MS.
   * `nowMs` is from the monotonic clock.
   */
  sample(nowMs: number): Load {
    const { writes, reads, fsync, commit } = this.#meter
    const now: Totals = {
      atMs: nowMs,
      writes,
      reads: reads.linearizable + reads.stale,
      fsync: { counts: fsync.counts.slice(), sumMs: fsync.sumMs },
      commit: { counts: commit.counts.slice(), sumMs: commit.sumMs },
    }
    const [first = now] = this.#earlier
    const last = this.#earlier.at(-1) ?? now
    this.#earlier = [...this.#earlier.filter(({ atMs }) => nowMs - atMs < WINDOW_MS), now]
    const rate = (count: number) => Math.round((1000 * count) / Math.max(1, nowMs - last.atMs))
    return {
      writesPerSecond: rate(now.writes - last.writes),
      readsPerSecond: rate(now.reads - last.reads),
      fsync: durationsBetween(first.fsync, now.fsync),
      commit: durationsBetween(first.commit, now.commit),
    }
  }
}

function durationsBetween(before: Counted, after: Counted): Durations | null {
  const counts = after.counts.map((count, at) => count - (before.counts[at] ?? 0))
  const count = counts.reduce((sum, one) => sum + one, 0)
  if (count === 0) return null
  let covered = 0
  const bucket = counts.findIndex((one) => {
    covered += one
    return covered >= 0.99 * count
  })
  const sumMs = after.sumMs - before.sumMs
  // The p99 is the upper bound of its bucket. The last bucket is unbounded, so use the sum of all
  // durations, which no single one exceeds.
  const p99Ms = BOUNDS_MS[bucket] ?? Math.ceil(sumMs)
  return { count, meanMs: Math.round((100 * sumMs) / count) / 100, p99Ms }
}
