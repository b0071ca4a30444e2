/** The simulator tells a crash, a violation and a lack of progress apart. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { EXIT_CODES, SimFailure } from './failure.ts'
import { drawOptions } from './options.ts'
import { SimWorld } from './world.ts'

/** Returns the kind of failure in a world on which `wreck` is called after 12 s. */
async function broken(wreck: (world: SimWorld) => void): Promise<SimFailure['kind'] | undefined> {
  const world = new SimWorld(drawOptions(11, 'lite', 3))
  world.timeline.after(12_000_000, () => wreck(world))
  return (await world.run()).failure?.kind
}

test('an exception in a node is a crash', async () => {
  const kind = await broken((world) => {
    world.machines[0]?.process?.run(() => {
      throw new Error('planted')
    })
  })
  assert.is(kind, 'crash')
})

test('a check that fails is a matter of correctness', async () => {
  const kind = await broken((world) => {
    world.machines[0]?.process?.run(() => {
      throw new SimFailure('correctness', 'planted', 'planted')
    })
  })
  assert.is(kind, 'correctness')
})

test('a cluster that never agrees again is a matter of liveness', async () => {
  const kind = await broken((world) => {
    // The disks take longer than an election for ever, whatever is mended.
    for (const { mood } of world.machines) {
      Object.defineProperty(mood, 'writeUsMin', { get: () => 40_000_000, set: () => {} })
      Object.defineProperty(mood, 'writeUsMax', { get: () => 40_000_000, set: () => {} })
    }
  })
  assert.is(kind, 'liveness')
})

test('each kind has an exit code of its own', () => {
  assert.is(new Set(Object.values(EXIT_CODES)).size, 3)
  assert.not.ok(Object.values(EXIT_CODES).some((code) => code < 3))
})

test.run()
