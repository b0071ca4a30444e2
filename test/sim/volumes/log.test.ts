// timeout: 400 s
/**
 * A volume's log through kills, takeovers and failed requests. A seed decides the operations and
 * the faults, but compression runs on other threads, so their order varies from run to run.
 * `VOLUME_SEEDS=100` runs more worlds.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { inParallel } from '../../../base/in-parallel.ts'
import { connect } from '../../../client/client.ts'
import { Dirty } from '../../../volumes/copy/dirty.ts'
import { Turns } from '../../../volumes/turns.ts'
import { closeLabs, openLab } from '../../support/gateway-lab.ts'
import { SEED } from '../../support/seed.ts'
import { rounds } from '../../support/short-run.ts'
import { VolumeWorld } from './world.ts'

const WORLDS = Number(process.env.VOLUME_SEEDS ?? rounds('worlds', { short: 2, long: 16 }))
/** A world spends much of its time in the pauses between retries. */
const PARALLEL_WORLDS = Math.min(4, WORLDS)
/** Further worlds run while a situation has not been reached, up to this many. */
const EXTRA_WORLDS_MAX = 10
const SITUATIONS = [
  ...['base after noteBase', 'base after restore', 'outdated replica'],
  ...['resumed copy', 'base after resume', 'base that points into the log'],
  ...['killed primary', 'deposed primary', 'repaired loss', 'removed files'],
  ...['lost request', 'late request', 'unanswered request'],
]

// These volumes are small. So that they behave like large ones, long work gives way at each chance,
// and a short log already outweighs the changed pieces.
Object.defineProperty(Turns.prototype, 'isDue', { get: () => true })
const dirtyBytes = Object.getOwnPropertyDescriptor(Dirty.prototype, 'bytes')?.get
Object.defineProperty(Dirty.prototype, 'bytes', {
  get() {
    return dirtyBytes?.call(this) / 256
  },
})

test.after(closeLabs)

test('each successor has all that was stored, and a deposed primary changes nothing', async () => {
  const counts: Record<string, number> = {}
  const unreached = (): string[] => SITUATIONS.filter((what) => !(what in counts))
  function* seeds(): Generator<number> {
    for (let at = 0; at < WORLDS + (unreached().length > 0 ? EXTRA_WORLDS_MAX : 0); at++)
      yield (SEED * 1000 + at) % 2 ** 32
  }
  await inParallel(seeds(), PARALLEL_WORLDS, async (seed) => {
    const { gateway } = await openLab()
    const client = await connect('ws://lab', { WebSocket: gateway.localWebSocket() })
    const world = new VolumeWorld(client, seed, (what) => {
      counts[what] = (counts[what] ?? 0) + 1
    })
    try {
      await world.run()
    } catch (error) {
      console.log(`world ${seed} has a finding`)
      throw error
    } finally {
      client.close()
    }
  })
  console.log(counts)
  assert.equal(unreached(), [], 'each situation is reached')
})

test.run()
