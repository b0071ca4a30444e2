/** Measures two sides in turns, so that a noisy machine affects both alike. */
import { median, withRange } from '../figures.ts'
import { quiet } from '../machine.ts'

/** Each turn waits this long at most for the background work of the turn before. */
export const QUIET_MS_MAX = 5000

/**
 * Prints each side's median, and the median and range of the rounds' ratios. The first round only
 * warms up.
 */
export async function inTurns<T>(
  sides: readonly [T, T],
  count: number,
  measure: (side: T) => Promise<Record<string, number>>,
): Promise<void> {
  const results: [Record<string, number>[], Record<string, number>[]] = [[], []]
  for (let round = 0; round <= count; round++) {
    for (const side of round % 2 === 0 ? ([0, 1] as const) : ([1, 0] as const)) {
      await quiet(QUIET_MS_MAX)
      const figures = await measure(sides[side])
      if (round > 0) results[side].push(figures)
    }
  }
  for (const name of Object.keys(results[0][0] ?? {})) {
    const [first = [], second = []] = results.map((rounds) =>
      rounds.map((figures) => figures[name] as number),
    )
    const ratios = first.map((figure, at) => figure / (second[at] as number))
    console.log(
      `${name}: ${median(first).toFixed(0)} against ${median(second).toFixed(0)}, ratio ${withRange(ratios)}`,
    )
  }
}
