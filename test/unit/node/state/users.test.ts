/** The table of users caches the rights of recent envelopes. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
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

test.run()
