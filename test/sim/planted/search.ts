/**
 * The program that planted.ts bundles with a mutant. It runs one world after the other, and prints
 * the first finding as a JSON line, or nothing if the mutant survives.
 */
import { FuzzWorld } from '../fuzz-world.ts'
import { runObjectWorld } from '../objects/object-world.ts'
import { runPackWorld } from '../objects/pack-world.ts'
import { drawOptions } from '../options.ts'
import type { Finding } from '../tally.ts'
import { SimWorld } from '../world.ts'
import type { PlantedBug } from './planted-bugs.ts'

export interface SearchTask {
  readonly bug: PlantedBug
  readonly from: number
  readonly seedsMax: number
}

export type Found = Pick<Finding, 'kind' | 'check' | 'seed'>

async function failureOf(bug: PlantedBug, seed: number): Promise<Omit<Found, 'seed'> | null> {
  const { objectTroubles: troubles, isForFuzz, preset = 'default' } = bug
  if (troubles !== undefined) return (await runObjectWorld(seed, { troubles })).failure
  if (bug.isForPacks === true) return (await runPackWorld(seed)).failure
  if (isForFuzz === true) return new FuzzWorld(seed).run().failure
  return (await new SimWorld(drawOptions(seed, preset)).run()).failure
}

const { bug, from, seedsMax } = JSON.parse(process.argv[2] as string) as SearchTask
for (let seed = from; seed < from + seedsMax; seed++) {
  const failure = await failureOf(bug, seed)
  // Another check may see the mutant first. A later world may show that the expected one does too.
  if (failure === null || failure.check !== (bug.check ?? failure.check)) continue
  console.log(JSON.stringify({ seed, kind: failure.kind, check: failure.check } satisfies Found))
  break
}
