/**
 * Stands in for `uvu` in the bundles. It implements `--test` and `--reverse`, and prints the error
 * of a `before` hook, which uvu swallows.
 */
import { type Callback, type Test, suite as uvuSuite } from 'uvu'

const { TEST_NAME, TEST_REVERSE } = process.env

export function suite<T>(title?: string, context?: T): Test<T> {
  const real = uvuSuite(title, context)
  const chosen: [string, Callback<T>][] = []
  const add = (name: string, body: Callback<T>): void => {
    if (name.includes(TEST_NAME ?? '')) chosen.push([name, body])
  }
  const before = (hook: Callback<T>): void =>
    real.before(async (state) => {
      try {
        await hook(state)
      } catch (error) {
        console.log(`\n  FAIL  "before"\n${error instanceof Error ? error.stack : error}`)
        throw error
      }
    })
  const run = (): void => {
    // A suite without a match must not run its hooks, but the file must still print a summary.
    if (TEST_NAME !== undefined && chosen.length === 0) return uvuSuite().run()
    if (TEST_REVERSE !== undefined) chosen.reverse()
    for (const [name, body] of chosen.splice(0)) real(name, body)
    real.run()
  }
  return Object.assign(add, real, { run, before: Object.assign(before, real.before) })
}

export const test = suite()
