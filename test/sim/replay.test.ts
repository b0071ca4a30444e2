// long
// timeout: 1200 s
/** Runs all of seeds.txt, and fixed seeds of each preset and of the hostile clients. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FuzzWorld } from './fuzz-world.ts'
import { drawOptions, PRESETS } from './options.ts'
import { repeatLine } from './report.ts'
import { type FixedSeed, readSeeds } from './seeds.ts'
import { SimWorld } from './world.ts'

/** Other tests and seeds.txt have many of the lower seeds. */
const FIRST_SEED = 101
const WORLDS = { lite: 3, default: 4, apps: 2, hosts: 2, hell: 1, fuzz: 8 }

const fixed = [...PRESETS, 'fuzz' as const].flatMap((preset) =>
  Array.from({ length: WORLDS[preset] }, (_, at): FixedSeed => {
    return { seed: FIRST_SEED + at, preset, nodes: null, note: 'no finding' }
  }),
)

for (const { seed, preset, nodes, note } of [...readSeeds(), ...fixed]) {
  test(`seed ${seed} of ${preset}: ${note}`, async () => {
    if (preset === 'fuzz') {
      const { failure } = new FuzzWorld(seed).run()
      assert.is(failure, null, `${failure?.message}\nnpm run sim:fuzz -- --seed ${seed}`)
    } else {
      const { failure } = await new SimWorld(drawOptions(seed, preset, nodes)).run()
      assert.is(failure, null, `${failure?.what}\n${repeatLine({ seed, preset, nodes })}`)
    }
  })
}

test('hostile clients: the same seed twice gives the same result', () => {
  const first = new FuzzWorld(11).run()
  assert.is(first.failure, null)
  assert.ok(first.requests > 0 && first.restarts > 0)
  assert.equal(new FuzzWorld(11).run(), first)
})

test.run()
