// long
/**
 * Each trouble of the operated cluster on its own. `OPERATED_SEEDS=100` runs more seeds, and
 * `OPERATED_TELL=<seed>` prints the story of one.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Dice } from '../../../node/testing/dice.ts'
import { Timeline } from '../../../node/testing/timeline.ts'
import { VirtualGlobals } from '../apps/virtual-globals.ts'
import { OperatedCluster } from './operated-cluster.ts'
import { TROUBLES } from './troubles.ts'
import { UNATTENDED } from './unattended.ts'

const { OPERATED_SEEDS = '1', OPERATED_TELL } = process.env

/** Returns what was counted. */
async function live(seed: number, trouble: string): Promise<Set<string>> {
  const timeline = new Timeline()
  const counted = new Set<string>()
  let failure: unknown = null
  const failed = (error: unknown): void => {
    failure ??= error
  }
  const globals = new VirtualGlobals(new Dice(seed), failed)
  const until = async (atUs: number): Promise<void> => {
    do {
      if (globals.isStirred) await globals.settle()
      timeline.runUntil(atUs, () => globals.isStirred || failure !== null)
    } while (globals.isStirred && failure === null)
  }
  const cluster = new OperatedCluster({
    ...{ timeline, dice: new Dice(seed), globals, until, failed },
    hasFailed: () => failure !== null,
    count: (what) => void counted.add(what),
    tell: (text) => OPERATED_TELL && console.log(Math.round(timeline.nowMs), text()),
  })
  globals.install()
  await cluster.run([trouble]).catch(failed)
  globals.remove()
  if (failure !== null) throw new Error(`seed ${seed}: ${(failure as Error).stack}`)
  return counted
}

for (const trouble of Object.keys({ ...TROUBLES, ...UNATTENDED })) {
  test(trouble, async () => {
    const all = Array.from({ length: Number(OPERATED_SEEDS) }, (_, at) => at + 1)
    for (const seed of OPERATED_TELL ? [Number(OPERATED_TELL)] : all) {
      assert.ok((await live(seed, trouble)).has('operated clusters: healed'))
    }
  })
}

test.run()
