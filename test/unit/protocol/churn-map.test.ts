/** A ChurnMap holds what a Map holds, however often it renews its table. */
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ChurnMap } from '../../../base/churn-map.ts'

test('keeps values and their order like a Map', async () => {
  const steps = fc.array(fc.tuple(fc.boolean(), fc.nat(12)), { minLength: 200, maxLength: 400 })
  const property = fc.property(steps, (all) => {
    const passing = new ChurnMap<number, number>()
    const plain = new Map<number, number>()
    for (const [value, [isSet, key]] of all.entries()) {
      for (const map of [passing, plain]) {
        if (isSet) map.set(key, value)
        else map.delete(key)
      }
      assert.is(passing.get(key), plain.get(key))
      assert.equal(passing.values(), [...plain.values()])
    }
  })
  await fc.assert(property, { numRuns: 20 })
})

test.run()
