/** When certificates are ordered. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { askAgainInMs, isDue, renewalTime, retryInMs } from '../../../../server/domains/renewal.ts'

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

test('a planned time moves the renewal either way, but never into the last tenth', () => {
  const firstDay = (planned: number) =>
    [9, 10, 61, 70, 81].find((day) =>
      isDue(
        { ...DOMAIN, certificate: { ...OWN.certificate, renewAtMs: planned * DAY_MS } },
        VALID,
        on(day),
      ),
    )
  assert.equal([10, 70, 500].map(firstDay), [10, 70, 81])
})

test('a time stays while it is in the window, and windows that are always past cause no loop', () => {
  const window = { fromMs: 100, toMs: 200 }
  assert.is(renewalTime(window, 150, { nowMs: 0, orders: 0 }), 150)
  assert.is(Math.floor(renewalTime(window, 900, { nowMs: 0, orders: 0 }) / 100), 1)
  assert.equal(
    [0, 1, 2, 3].map((orders) => renewalTime(window, undefined, { nowMs: 500, orders })),
    [500, 500, 60_500, 240_500],
  )
  assert.is(renewalTime(window, 60_500, { nowMs: 9000, orders: 2 }), 60_500)
  assert.equal(
    [0, 90_000, undefined, 9 * DAY_MS].map((ms) => askAgainInMs(ms)),
    [60_000, 90_000, DAY_MS / 4, DAY_MS],
  )
})

test.run()
