/**
 * The words of vitest that the test suite of Keyv uses, said with uvu: so it runs as it is
 * published, under the one runner. It lists vitest and a database as dependencies and never loads
 * them, so `overrides` in package.json put a small package in their place.
 */
import type { Test } from 'uvu'
import * as assert from 'uvu/assert'

interface Context {
  readonly expect: typeof expect
}

export function vitestWords(test: Test) {
  return {
    it(name: string, run: (context: Context) => unknown): void {
      test(name, async () => {
        wanted = null
        checked = 0
        await run({ expect })
        if (wanted !== null) assert.is(checked, wanted, 'as many checks as announced')
      })
    },
    beforeEach: (run: () => Promise<void>) => test.before.each(run),
    afterEach: (run: () => Promise<void>) => test.after.each(run),
  }
}

let wanted: number | null = null
let checked = 0

function expect(actual: unknown) {
  checked++
  return {
    toBe: (expected: unknown) => assert.is(actual, expected),
    toEqual: (expected: unknown) => assert.equal(actual, expected),
    toBeTruthy: () => assert.ok(actual),
    toBeFalsy: () => assert.not.ok(actual),
    toBeNull: () => assert.is(actual, null),
    toBeUndefined: () => assert.is(actual, undefined),
    toBeDefined: () => assert.is.not(actual, undefined),
  }
}

expect.assertions = (count: number): void => {
  wanted = count
}
