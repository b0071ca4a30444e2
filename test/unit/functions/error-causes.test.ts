import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { causesText } from '../../../functions/error-causes.ts'

test('a cause of any type is shown, and none can make the log throw', () => {
  const cyclic = { self: {} }
  cyclic.self = cyclic
  const causes = ['text', 0, null, { code: 5 }, undefined, cyclic]
  assert.equal(
    causes.map((cause) => causesText(new Error('a', { cause })).replace('\nCaused by: ', '')),
    ['text', '0', 'null', '{"code":5}', '', '(a value that cannot be shown)'],
  )
})

test('a long chain says where it is cut', () => {
  let error = new Error('first')
  for (let count = 0; count < 100; count++) error = new Error('next', { cause: error })
  const text = causesText(error)
  assert.is(text.match(/Caused by: Error/g)?.length, 20)
  assert.match(text, /further causes are left out\)$/)
})

test.run()
