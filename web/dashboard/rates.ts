/** Turns the answers to `GET /metrics` into the points of the charts. Pure. */

/** A null field means that nothing was measured. The chart has a gap there, not a zero. */
export interface Point {
  readonly atMs: number
  /** The writes per second, summed over the nodes that answered. */
  readonly writes: number | null
  readonly reads: number | null
  readonly commitMeanMs: number | null
  readonly commitP99Ms: number | null
  readonly fsyncMeanMs: number | null
  readonly fsyncP99Ms: number | null
}

/** The sample values by metric name, including its labels. */
type Samples = ReadonlyMap<string, number>

interface Scrape {
  readonly atMs: number
  readonly samples: Samples
  /** The growth of each sample per second. It is empty until the second scrape. */
  readonly growth: Samples
}

const COMMIT = 'raft_p2p_server_commit_duration_seconds'
const FSYNC = 'raft_p2p_disk_wal_fsync_duration_seconds'
const FRESH_MS = 1800
/** Scrapes are kept this long, because a browser lets a hidden tab poll only once a minute. */
const KEPT_MS = 120_000

export class Rates {
  /**
   * The last scrape of each node process, keyed by its identity and start time. An address would
   * not do as the key: counters reset at a restart, and a proxy hides which node answers.
   */
  readonly #scrapes = new Map<string, Scrape>()

  add(text: string, atMs: number): void {
    const lines = [...text.matchAll(/^(\w.*) (\S+)$/gm)]
    const samples = new Map(lines.map(([, name = '', value]) => [name, Number(value)]))
    const process = String(text.match(/^(raft_p2p_server_info|process_start_time_seconds).*/gm))
    const before = this.#scrapes.get(process)
    const growth = new Map<string, number>()
    if (before !== undefined) {
      if (atMs <= before.atMs) return
      for (const [name, value] of samples) {
        const grown = Math.max(0, value - (before.samples.get(name) ?? 0))
        growth.set(name, (grown * 1000) / (atMs - before.atMs))
      }
    }
    this.#scrapes.set(process, { atMs, samples, growth })
  }

  point(atMs: number): Point {
    const sums = new Map<string, number>()
    for (const [process, scrape] of this.#scrapes) {
      if (atMs - scrape.atMs > KEPT_MS) this.#scrapes.delete(process)
      if (atMs - scrape.atMs > FRESH_MS) continue
      for (const [name, value] of scrape.growth) sums.set(name, (sums.get(name) ?? 0) + value)
    }
    return {
      atMs,
      writes: total(sums, 'raft_p2p_server_writes_total'),
      reads: total(sums, 'raft_p2p_server_reads_total'),
      commitMeanMs: meanMs(sums, COMMIT),
      commitP99Ms: p99Ms(sums, COMMIT),
      fsyncMeanMs: meanMs(sums, FSYNC),
      fsyncP99Ms: p99Ms(sums, FSYNC),
    }
  }
}

/** Sums a metric over all its labels. */
function total(samples: Samples, metric: string): number | null {
  const found = [...samples].filter(([name]) => name.split('{')[0] === metric)
  return found.length === 0 ? null : found.reduce((sum, [, value]) => sum + value, 0)
}

function meanMs(samples: Samples, histogram: string): number | null {
  const count = samples.get(`${histogram}_count`) ?? 0
  return count === 0 ? null : ((samples.get(`${histogram}_sum`) ?? 0) * 1000) / count
}

/**
 * Estimates the 99th percentile as Prometheus does: linearly within a bucket, and never above the
 * highest bound.
 */
function p99Ms(samples: Samples, histogram: string): number | null {
  const rank = 0.99 * (samples.get(`${histogram}_count`) ?? 0)
  if (rank === 0) return null
  let below = { boundMs: 0, count: 0 }
  for (const [name, count] of samples) {
    if (!name.startsWith(`${histogram}_bucket`)) continue
    const boundMs = 1000 * Number(/le="(.*?)"/.exec(name)?.[1])
    if (Number.isNaN(boundMs)) break
    if (count >= rank) {
      const share = (rank - below.count) / (count - below.count)
      return below.boundMs + share * (boundMs - below.boundMs)
    }
    below = { boundMs, count }
  }
  return below.boundMs
}
