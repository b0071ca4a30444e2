/** The arithmetic of the benchmarks, without processes or clocks, so that a test can hold it. */

/**
 * The smallest value that at least this share (0 to 1) of the values does not exceed. 0 without
 * values.
 */
export function percentile(ascending: ArrayLike<number>, share: number): number {
  return ascending[Math.max(0, Math.ceil(share * ascending.length) - 1)] ?? 0
}

/** Of an even number of values the mean of the two in the middle. Not a number without values. */
export function median(values: readonly number[]): number {
  const ascending = [...values].sort((a, b) => a - b)
  const middle = Math.floor(ascending.length / 2)
  const upper = ascending[middle] ?? Number.NaN
  return ascending.length % 2 === 1 ? upper : ((ascending[middle - 1] ?? Number.NaN) + upper) / 2
}

/** What the load generator saw in its window. */
export interface LoadResult {
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly failures: number
}

/** What the machine says at one moment. All but the time and the memory are counters. */
export interface Sample {
  readonly atMs: number
  /**
   * Processor time of the servers together, of the load generator, and of everything on the
   * machine.
   */
  readonly serverCpuMs: number
  readonly clientCpuMs: number
  readonly machineCpuMs: number
  /** Time that other virtual machines took from this one. */
  readonly stolenMs: number
  readonly flushes: number
  /** By the disks of the machine. */
  readonly writtenBytes: number
  /** Of the largest server. */
  readonly rssMb: number
}

export interface Figures extends LoadResult {
  /**
   * Processor time an operation, in microseconds: of all servers together, and of the load
   * generator.
   */
  readonly serverCpuUs: number
  readonly clientCpuUs: number
  readonly flushesPerOperation: number
  readonly bytesPerOperation: number
  readonly rssMb: number
  /**
   * The share of the machine that neither the servers nor the load generator had: 0 when they were
   * alone.
   */
  readonly othersShare: number
}

/** What one operation cost between two samples, if the rate was the same all the time. */
export function figuresOf(
  load: LoadResult,
  {
    from,
    to,
    processors,
  }: { readonly from: Sample; readonly to: Sample; readonly processors: number },
): Figures {
  const ms = to.atMs - from.atMs
  const operations = Math.max(1, (load.perSecond * ms) / 1000)
  const serverMs = to.serverCpuMs - from.serverCpuMs
  const clientMs = to.clientCpuMs - from.clientCpuMs
  const othersMs =
    to.machineCpuMs - from.machineCpuMs - serverMs - clientMs + (to.stolenMs - from.stolenMs)
  return {
    perSecond: load.perSecond,
    p50Ms: load.p50Ms,
    p99Ms: load.p99Ms,
    failures: load.failures,
    serverCpuUs: (serverMs * 1000) / operations,
    clientCpuUs: (clientMs * 1000) / operations,
    flushesPerOperation: (to.flushes - from.flushes) / operations,
    bytesPerOperation: (to.writtenBytes - from.writtenBytes) / operations,
    rssMb: to.rssMb,
    othersShare: Math.max(0, othersMs / (ms * processors)),
  }
}

/** The median of each figure by itself. */
export function medianFigures(rounds: readonly Figures[]): Figures {
  const of = (name: keyof Figures) => median(rounds.map((round) => round[name]))
  return {
    perSecond: of('perSecond'),
    p50Ms: of('p50Ms'),
    p99Ms: of('p99Ms'),
    failures: of('failures'),
    serverCpuUs: of('serverCpuUs'),
    clientCpuUs: of('clientCpuUs'),
    flushesPerOperation: of('flushesPerOperation'),
    bytesPerOperation: of('bytesPerOperation'),
    rssMb: of('rssMb'),
    othersShare: of('othersShare'),
  }
}

/** Prints the median, and the range if there are several values: `1.20 (0.95 to 1.31)`. */
export function withRange(values: readonly number[], digits = 2): string {
  const [middle, low, high] = [median(values), Math.min(...values), Math.max(...values)].map(
    (one) => one.toFixed(digits),
  )
  return values.length > 1 ? `${middle} (${low} to ${high})` : `${middle}`
}
