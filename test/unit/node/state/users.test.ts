/** The table of users caches the rights of recent envelopes. */
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { KeySet } from '../../../../node/state/kv/users/rights.ts'
import { Users } from '../../../../node/state/kv/users/users.ts'
import { BY_NAME, envelopeOf } from '../../../../protocol/users.ts'

test('each of more users than the cache has slots gets its own rights, and none once it is revoked', () => {
  const users = new Users()
  const names = Array.from({ length: 5000 }, (_, at) => `team-${at}`)
  for (const name of names) assert.is(users.apply({ action: 'add', of: 'user', name }), 'done')
  const idsByEnvelope = () =>
    names.map((key) => users.rightsIn(envelopeOf({ key, generation: BY_NAME }))?.id)
  const ids = names.map((name) => users.find('user', name)?.id)
  assert.is(new Set(ids).size, names.length)
  assert.equal(idsByEnvelope(), ids)
  assert.equal(idsByEnvelope(), ids)

  const last = envelopeOf({ key: 'team-4999', generation: BY_NAME })
  for (let run = 0; run < 3; run++) assert.is(users.rightsIn(last)?.id, ids.at(-1))
  assert.is(users.apply({ action: 'revoke', of: 'user', name: 'team-4999' }), 'done')
  assert.is(users.rightsIn(last), null)
})

test('a set of ranges has exactly their keys, whichever key was asked before', async () => {
  const key = fc
    .array(fc.constantFrom(0, 1, 2, 255), { maxLength: 3 })
    .map((bytes) => Buffer.from(bytes))
  const ranges = fc.array(fc.record({ from: key, to: fc.option(key) }), { maxLength: 3 })
  const agrees = fc.property(ranges, fc.array(key, { minLength: 30 }), (given, keys) => {
    const set = new KeySet(given)
    return keys.every(
      (one) =>
        set.has(one) ===
        given.some(
          ({ from, to }) => one.compare(from) >= 0 && (to === null || one.compare(to) < 0),
        ),
    )
  })
  await fc.assert(agrees, { seed: 1, numRuns: 500 })
})

test.run()
