/**
 * `npm run sim:planted -- ...` bundles the simulator with each mutant, and demands a finding. It
 * tries the mutant's recorded seed, and then the following ones. A mutant with `heldBy` must fail
 * that test file instead.
 *
 *   --only WORDS,..   the mutants whose name contains one of these
 *   --from SEED       the first seed, in place of the recorded one
 *   --seeds-max N     a mutant survives after this many worlds; default 1000
 *   --record          writes each new seed into its row
 *
 * Exit codes: 0 all were found, 1 a mutant survived, 2 an invalid value.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { bundleProgram } from '../bundle.ts'
import { failsWith } from './held-search.ts'
import { PLANTED_BUGS, type PlantedBug } from './planted-bugs.ts'
import type { Found, SearchTask } from './search.ts'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const TABLES = join(ROOT, 'test/sim/planted')

interface Search {
  readonly seedsMax: number
  /** The first seed. By default it is the mutant's own. */
  readonly from?: number | undefined
}

export interface Hunt {
  readonly bug: PlantedBug
  /** The finding, or null if the mutant survived. */
  readonly found: Found | null
  /** The number of worlds that ran. */
  readonly seeds: number
}

/** Throws when the text to change does not stand in the file exactly once. */
export function plant(bug: PlantedBug, source: string): string {
  const parts = source.split(bug.find)
  if (parts.length !== 2) {
    throw new Error(`${bug.file} holds the text of "${bug.name}" ${parts.length - 1} times`)
  }
  return parts.join(bug.replace)
}

/** Returns the source of a table with another seed in the row of this name, if it has that row. */
export function withSeed(table: string, name: string, seed: number): string {
  return table.replace(/^ {4}name: ['"](.+)['"],\n( {4}.*\n)+/gm, (text, own) =>
    own === name ? text.replace(/^ {4}seed: [\d_]+,$/m, `    seed: ${seed},`) : text,
  )
}

function record(name: string, seed: number): void {
  for (const file of readdirSync(TABLES).filter((one) => one.startsWith('planted-'))) {
    const table = readFileSync(join(TABLES, file), 'utf8')
    const changed = withSeed(table, name, seed)
    if (changed !== table) return writeFileSync(join(TABLES, file), changed)
  }
  throw new Error(`--record needs a row with the name "${name}" and a seed, but found none`)
}

/** Looks for one bug, in one process. */
async function hunt(bug: PlantedBug, { seedsMax, from = bug.seed ?? 0 }: Search): Promise<Hunt> {
  const path = join(ROOT, bug.file)
  const source = plant(bug, readFileSync(path, 'utf8'))
  if (bug.heldBy !== undefined) {
    const isFound = await failsWith(ROOT, bug.heldBy, { file: bug.file, source })
    const found = { seed: 0, kind: 'correctness', check: basename(bug.heldBy[0]) } as const
    return { bug, found: isFound ? found : null, seeds: 0 }
  }
  const changed = new Map([[path, source]])
  const program = await bundleProgram('planted/search.ts', changed)
  const task: SearchTask = { bug, from, seedsMax }
  try {
    for await (const found of program.run<Found>([JSON.stringify(task)])) {
      return { bug, found, seeds: found.seed - from + 1 }
    }
    return { bug, found: null, seeds: seedsMax }
  } catch (cause) {
    throw new Error(`the simulator did not report on "${bug.name}"`, { cause })
  } finally {
    program.remove()
  }
}

export function row({ bug, found, seeds }: Hunt): string {
  const by = found === null ? 'NOT FOUND' : `seed ${found.seed}, ${found.kind}: ${found.check}`
  return `${String(seeds).padStart(5)} seeds  ${by.slice(0, 52).padEnd(52)}  ${bug.name} (${bug.breaks})`
}

/** All of them, on all cores. */
export async function huntAll(
  bugs: readonly PlantedBug[],
  how: Search & { readonly told: (hunt: Hunt) => void },
): Promise<Hunt[]> {
  const waiting = [...bugs]
  const hunts: Hunt[] = []
  const lane = async (): Promise<void> => {
    for (let bug = waiting.shift(); bug !== undefined; bug = waiting.shift()) {
      const done = await hunt(bug, how)
      hunts.push(done)
      how.told(done)
    }
  }
  await Promise.all(Array.from({ length: availableParallelism() }, lane))
  return hunts
}

function refuse(name: string, required: string, given: string): never {
  console.error(`--${name} must be ${required}, but is "${given}"`)
  process.exit(2)
}

function integerOf(name: string, text: string): number {
  return /^\d{1,10}$/.test(text) ? Number(text) : refuse(name, 'an integer of at least 0', text)
}

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      only: { type: 'string', default: '' },
      from: { type: 'string' },
      'seeds-max': { type: 'string', default: '1000' },
      record: { type: 'boolean', default: false },
    },
  })
  const words = values.only.split(',')
  const bugs = PLANTED_BUGS.filter(({ name }) => words.some((word) => name.includes(word)))
  if (bugs.length === 0) refuse('only', "a part of a mutant's name", values.only)
  const hunts = await huntAll(bugs, {
    seedsMax: integerOf('seeds-max', values['seeds-max']),
    from: values.from === undefined ? undefined : integerOf('from', values.from),
    told: (done) => console.log(row(done)),
  })
  for (const { bug, found } of hunts) {
    if (found === null || found.seed === (bug.seed ?? 0)) continue
    if (values.record) record(bug.name, found.seed)
    const hint = values.record ? 'recorded' : '--record writes it into the row'
    console.log(`NEW SEED ${found.seed} for "${bug.name}" (${hint})`)
  }
  const missed = hunts.filter(({ found }) => found === null)
  console.log(`${hunts.length - missed.length} of ${hunts.length} mutants found`)
  return missed.length === 0 ? 0 : 1
}

if (process.argv[1] === fileURLToPath(import.meta.url)) process.exitCode = await main()
