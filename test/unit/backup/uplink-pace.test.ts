/** The rate of a backup against a model of a router's queue. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { PROBE_MS, UplinkRate } from '../../../backup/targets/uplink-pace.ts'
import { Dice } from '../../../node/testing/dice.ts'

/** Returns a function that runs for some seconds on a line of so many Mbit/s. */
function line() {
  const rate = new UplinkRate()
  const dice = new Dice(1)
  let queueMs = 0
  let nowMs = 0
  return (seconds: number, megabits: number) => {
    const steps = (1000 * seconds) / PROBE_MS
    let share = 0
    let meanMs = 0
    for (let step = 0; step < steps; step++, nowMs += PROBE_MS) {
      const stallMs = step % 40 === 39 ? 200 : 0
      rate.probed(30 + queueMs + dice.below(6) + stallMs, rate.bytesPerSecond, nowMs)
      const load = rate.bytesPerSecond / (125_000 * megabits)
      queueMs = Math.min(800, Math.max(0, queueMs + (load - 1) * PROBE_MS))
      share += load / steps
      meanMs += queueMs / steps
    }
    return { share, meanMs }
  }
}

test('the rate fills the line with a short queue, also with noise and when the line changes', () => {
  const run = line()
  for (const megabits of [10, 2, 500, 20]) {
    run(15, megabits)
    const { share, meanMs } = run(25, megabits)
    assert.ok(share > 0.9 && meanMs < 50, `${megabits} Mbit/s: ${share}, ${meanMs} ms`)
  }
})

test('a rate that is not used does not grow', () => {
  const rate = new UplinkRate()
  const { bytesPerSecond } = rate
  for (let step = 0; step < 100; step++) rate.probed(30, 1000, step * PROBE_MS)
  assert.is(rate.bytesPerSecond, bytesPerSecond)
})

test.run()
