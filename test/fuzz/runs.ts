/** Runs the properties of this folder. `FUZZ_RUNS=10` runs each of them ten times as often. */
import * as fc from 'fast-check'
import { rounds } from '../support/short-run.ts'

/** A factor for every number of runs; below 1 it makes them fewer. */
const TIMES = Number(
  process.env.FUZZ_RUNS ?? rounds('runs of each property', { short: 20, long: 100 }) / 100,
)
if (!(TIMES > 0)) throw new Error('FUZZ_RUNS takes a number above 0')

export function times(runs: number): number {
  return Math.max(1, Math.round(runs * TIMES))
}

/**
 * Asserts a property. A failure names the seed, the path to the shrunk example, the example, and
 * what was wrong with it.
 */
export function holds<Args>(property: fc.Property<Args>, runs: number): Promise<void> {
  const plugins = [fc.defaultReporter({ includeErrorInReport: true })]
  return fc.assert(property, { numRuns: times(runs), plugins, noDefaultPlugins: true })
}
