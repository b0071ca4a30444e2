/** The encoding of the calls of `env.kv` between workerd and its node. */
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { lineOf, messageIn } from '../../../../functions/workerd/bindings/call-messages.ts'
import { times } from '../../../fuzz/runs.ts'

test('a message of env.kv comes back as it was, and is one line', async () => {
  const special = fc.constantFrom(undefined, Number.POSITIVE_INFINITY, 'bytes', '\n', null)
  const values = [
    special,
    fc.integer(),
    fc.string({ unit: 'binary' }),
    fc.uint8Array({ maxLength: 20_000, size: 'max' }),
  ]
  const roundTrip = fc.property(
    fc.anything({ values, key: fc.constantFrom('a', '0', 'bytes'), maxKeys: 3 }),
    (value) => {
      const line = lineOf({ type: 'result', value })
      assert.is(line.indexOf('\n'), line.length - 1)
      assert.equal(messageIn(line), { type: 'result', value })
    },
  )
  await fc.assert(roundTrip, { numRuns: times(100) })
})

test.run()
