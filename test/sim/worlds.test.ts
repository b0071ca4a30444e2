// timeout: 600 s
/** A seed decides everything in a world, and the seeds together draw every fault. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { rounds } from '../support/short-run.ts'
import { drawOptions, FAULT_KINDS, PRESETS, type Preset } from './options.ts'
import { type SimResult, SimWorld } from './world.ts'

/** The first world is a small one. */
const SEEDS = [344, 11, 12, 13]
const WORLDS = rounds('worlds of each preset', { short: 1, long: SEEDS.length })

function run(seed: number, preset: Preset): Promise<SimResult> {
  return new SimWorld(drawOptions(seed, preset)).run()
}

for (const preset of PRESETS.slice(0, rounds('presets', { short: 1, long: PRESETS.length }))) {
  test(`${preset}: some worlds, and the same seed twice is the same story`, async () => {
    const hashes: string[] = []
    for (const seed of SEEDS.slice(0, WORLDS)) {
      const first = await run(seed, preset)
      assert.is(first.failure, null, `seed ${seed}: ${first.failure?.what}`)
      const second = await run(seed, preset)
      assert.is(second.hash, first.hash)
      assert.equal(second.history, first.history)
      hashes.push(first.hash)
    }
    assert.not(hashes.includes((await run(415, preset)).hash), 'another seed is another story')
  })
}

test('options: every fault is drawn in some world, and left out in some', () => {
  const drawn = Array.from({ length: 50 }, (_, seed) => drawOptions(seed, 'default').faults)
  for (const kind of FAULT_KINDS) {
    assert.ok(
      drawn.some((faults) => faults[kind] > 0) && drawn.some((faults) => faults[kind] === 0),
    )
  }
  for (let seed = 0; seed < 200; seed++) {
    const { candidates, expect } = drawOptions(seed, 'default')
    assert.ok(candidates >= expect && candidates <= 2 * expect - 1)
  }
})

test.run()
