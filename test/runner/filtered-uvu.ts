/** Stands in for `uvu` in the bundles of a run with `--test` or `--reverse`. */
import { type Callback, type Test, suite as uvuSuite } from 'uvu'

export function suite<T>(title?: string, context?: T): Test<T> {
  const real = uvuSuite(title, context)
  const chosen: [string, Callback<T>][] = []
  const add = (name: string, body: Callback<T>): void => {
    if (name.includes(process.env.TEST_NAME ?? '')) chosen.push([name, body])
  }
  const run = (): void => {
    // A suite without tests must not run its hooks, but the file must still print a summary.
    if (chosen.length === 0) return uvuSuite().run()
    if (process.env.TEST_REVERSE !== undefined) chosen.reverse()
    for (const [name, body] of chosen.splice(0)) real(name, body)
    real.run()
  }
  return Object.assign(add, real, { run })
}

export const test = suite()
