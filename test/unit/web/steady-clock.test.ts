/** The clock of the dashboard's charts, while the wall clock jumps. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { steadyNowMs, wallMsOf } from '../../../web/dashboard/steady-clock.ts'

const HOUR_MS = 3_600_000
const { now } = Date

test.after.each(() => {
  Date.now = now
})

test('it goes on when the wall clock is set back, counts a suspend, and labels by the wall clock', () => {
  const startMs = steadyNowMs()
  Date.now = () => HOUR_MS
  const backMs = steadyNowMs()
  assert.ok(backMs >= startMs && backMs < startMs + HOUR_MS)
  assert.is(Math.round(wallMsOf(backMs)), HOUR_MS)
  Date.now = () => 9 * HOUR_MS
  assert.is(Math.round(steadyNowMs() - backMs), 8 * HOUR_MS)
})

test.run()
