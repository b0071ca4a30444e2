// timeout: 200 s
// long
/** Whatever this build lets into a log of level 1, the real 0.1.0 applies alike: the same result, and the same state hash. */
import fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KvMachine } from '../../../../node/state/kv/kv.ts'
import type { Condition } from '../../../../protocol/protocol.ts'
import { encodedOperations } from '../../../support/kv-codecs.ts'
import { haveRelease, importRelease } from '../../../support/release.ts'

const alike = suite('operations of level 1')
const test = haveRelease() ? alike : alike.skip

const key = fc.uint8Array({ maxLength: 2, max: 2 })
const value = fc.uint8Array({ maxLength: 2, min: 48, max: 50 })
const condition = fc.oneof(
  fc.constantFrom<Condition>({ type: 'none' }, { type: 'absent' }, { type: 'exists' }),
  value.map((expected): Condition => ({ type: 'value', value: expected })),
)
const whole = encodedOperations({ key, value, condition, lease: fc.integer({ min: 1, max: 3 }) })
/** One changed byte finds a new code, condition or flag that no generator knows. */
const changed = fc
  .tuple(whole, fc.oneof(fc.nat(2), fc.nat(200)), fc.oneof(fc.nat(40), fc.nat(255)))
  .map(([bytes, at, byte]) => bytes.map((own, place) => (place === at % bytes.length ? byte : own)))

test('random and changed operations', async () => {
  const released = await importRelease<{ KvMachine: typeof KvMachine }>('node/state/kv.js')
  const histories = fc.array(fc.oneof(whole, changed), { minLength: 30, maxLength: 60 })
  const property = fc.property(histories, (history) => {
    const [old, present] = [new released.KvMachine(), new KvMachine()]
    for (const [at, bytes] of history.entries()) {
      if (present.levelOf(bytes) > 1) continue
      assert.equal(present.apply(bytes), old.apply(bytes))
      for (const machine of [old, present]) machine.advance(at * 2_000_000)
      assert.is(present.hash(), old.hash())
    }
  })
  fc.assert(property, { seed: 1, numRuns: 500 })
})

alike.run()
