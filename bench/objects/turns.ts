/** Measures several sides in turns, so that a noisy machine affects all alike. */
import { median, withRange } from '../figures.ts'
import { quiet } from '../machine.ts'

/** Each turn waits this long at most for the background work of the turn before. */
export const QUIET_MS_MAX = 5000

/**
 * Prints the median of the first side against that of each other, with the median and range of the
 * rounds' ratios. The first round only warms up.
 */
export async function inTurns<T>(
  sides: readonly T[],
  count: number,
  measure: (side: T) => Promise<Record<string, number>>,
  names: readonly string[] = [],
): Promise<void> {
  const results = sides.map((side) => ({ side, rounds: [] as Record<string, number>[] }))
  for (let round = 0; round <= count; round++) {
    for (const { side, rounds } of round % 2 === 0 ? results : results.toReversed()) {
      await quiet(QUIET_MS_MAX)
      const figures = await measure(side)
      if (round > 0) rounds.push(figures)
    }
  }
  const shown = (figures: number[]): string => median(figures).toFixed(median(figures) < 20 ? 2 : 0)
  for (const name of Object.keys(results[0]?.rounds[0] ?? {})) {
    const [first = [], ...others] = results.map(({ rounds }) =>
      rounds.map((figures) => figures[name] as number),
    )
    for (const [side, other] of others.entries()) {
      const ratios = first.map((figure, at) => figure / (other[at] as number))
      const against = shown(other) + (names[side] ? ` of ${names[side]}` : '')
      console.log(`${name}: ${shown(first)} against ${against}, ratio ${withRange(ratios)}`)
    }
  }
}
