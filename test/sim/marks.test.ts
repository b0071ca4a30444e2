/** The names of the marks, by which the simulator reports the rare paths that it reached. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { marksInCode } from './marks-in-code.ts'

test('every name stands in one place, as `part: what happened`', () => {
  const names = marksInCode()
  assert.ok(names.length > 30)
  assert.equal(names, [...new Set(names)])
  for (const name of names) assert.match(name, /^[a-z][a-z ]*: .+/)
})

test.run()
