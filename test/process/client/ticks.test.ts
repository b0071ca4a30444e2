// long
/** A short share of what `npm run soak` does for ten minutes, and the counting itself. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp } from '../../support/process/harness.ts'
import { rounds } from '../../support/short-run.ts'
import { countTicks, judge } from './ticks.ts'

const KILLS = rounds('kills of the leader while a schedule runs', { short: 2, long: 5 })
const EVERY_MS = 3_000

const ticks = suite('ticks')
ticks.after(cleanUp)

ticks('each of three copies may run a tick, one does, while leaders are killed', async () => {
  const report = await countTicks({ kills: KILLS, everyMs: EVERY_MS })
  console.log(JSON.stringify(report))
  assert.is(report.ranTwice + report.lost, 0)
  assert.is(report.ranOnce + report.skipped, report.due)
  assert.ok(report.ranOnce >= KILLS)
})

ticks('a tick that ran twice, was skipped or is lost is counted as that', () => {
  const run = (at: number, previous = at - 1) => ({ atMs: at * 1000, previousMs: previous * 1000 })
  const none = { ranTwice: 0, skipped: 0, lost: 0 }
  assert.equal(judge([run(2), run(1), run(3)]), { ...none, due: 3, ranOnce: 3 })
  assert.equal(judge([run(1), run(2), run(2)]), { ...none, due: 2, ranOnce: 1, ranTwice: 1 })
  assert.equal(judge([run(1), run(4, 1)]), { ...none, due: 4, ranOnce: 2, skipped: 2 })
  assert.equal(judge([run(1), run(4, 3)]), { ...none, due: 4, ranOnce: 2, lost: 2 })
})

ticks.run()
