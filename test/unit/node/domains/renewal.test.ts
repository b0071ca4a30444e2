/** When certificates are ordered. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isDue, retryInMs } from '../../../../node/domains/renewal.ts'

const DAY_MS = 86_400_000
const OWN = {
  kind: 's3',
  to: '',
  certificate: { cert: '', key: '', epoch: 1, acme: 'ca' },
} as const
const DOMAIN = { ...OWN, acme: 'ca' }
const VALID = { fromMs: 0, toMs: 90 * DAY_MS }
const on = (day: number, revokedEpoch = 1) => ({ nowMs: day * DAY_MS, revokedEpoch })

test('an order is due after two thirds, a revocation or a change of authority', () => {
  assert.equal(
    [-9000, 59, 61].map((day) => isDue(DOMAIN, VALID, on(day))),
    [false, false, true],
  )
  assert.ok(isDue(DOMAIN, VALID, on(1, 2)))
  assert.ok(isDue({ ...DOMAIN, acme: 'other' }, VALID, on(1)))
  assert.not.ok(isDue(OWN, VALID, on(100, 2)))
})

test('retries back off to six hours, and a wrong clock cannot postpone them for long', () => {
  const minutes = (count: number, atMs = 0) =>
    retryInMs({ ...DOMAIN, failure: { text: '', atMs, count } }, 0) / 60_000
  assert.equal(
    [1, 2, 3, 4, 5, 6, 5000].map((count) => minutes(count)),
    [1, 4, 16, 64, 256, 360, 360],
  )
  assert.is(minutes(9, 365 * DAY_MS), 0)
})

test.run()
