/**
 * Plants each bug of the table in a bundle of the simulator and lets that look for it: the check of the checks. Prints what found
 * it, after how many seeds and how long. `npx tsx test/sim/planted/planted.ts [--seconds S] [--only WORDS,..] [--from SEED] [--share N]
 * [--draw N]`; `--draw` chooses the share in place of chance. Exit code 1 when one was not found.
 */
import { randomInt } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { bundleProgram } from '../bundle.ts'
import type { Finding } from '../tally.ts'
import type { WorkerTask } from '../worker.ts'
import { PLANTED_BUGS, type PlantedBug } from './planted-bugs.ts'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const SEEDS_MAX = 2 ** 24

type Found = Pick<Finding, 'kind' | 'check' | 'seed'>

/** What a line of worker.ts and the lines of fuzz.ts and objects/cli.ts have in common. */
interface News {
  readonly seeds: number
  readonly findings: readonly Found[]
}

interface Search {
  readonly seconds: number
  /** The first seed. By default it is the bug's own, or 1. */
  readonly from?: number | undefined
}

export interface Hunt {
  readonly bug: PlantedBug
  /** Null: not within the time. */
  readonly found: Found | null
  readonly seeds: number
  readonly seconds: number
}

/** Throws when the text to change does not stand in the file exactly once. */
export function plant(bug: PlantedBug, source: string): string {
  const parts = source.split(bug.find)
  if (parts.length !== 2) {
    throw new Error(`${bug.file} holds the text of "${bug.name}" ${parts.length - 1} times`)
  }
  return parts.join(bug.replace)
}

/** Looks for one bug, in one process. */
async function hunt(bug: PlantedBug, how: Search): Promise<Hunt> {
  const path = join(ROOT, bug.file)
  const changed = new Map([[path, plant(bug, readFileSync(path, 'utf8'))]])
  const program = await bundleProgram(programFor(bug), changed)
  const startedMs = Date.now()
  let found: Found | null = null
  let seeds = 0
  try {
    for await (const news of program.run<News>(argumentsFor(bug, how))) {
      seeds += news.seeds
      // Another check may see the bug first. A later world may still show that the expected check sees it, too.
      found = news.findings.find(({ check }) => check === (bug.check ?? check)) ?? null
      if (found !== null) break
    }
  } catch (cause) {
    throw new Error(`the simulator did not report on "${bug.name}"`, { cause })
  } finally {
    program.remove()
  }
  return { bug, found, seeds, seconds: (Date.now() - startedMs) / 1000 }
}

function programFor(bug: PlantedBug): Parameters<typeof bundleProgram>[0] {
  if (bug.objectTroubles !== undefined) return 'objects/cli.ts'
  return bug.isForFuzz === true ? 'fuzz.ts' : 'worker.ts'
}

function argumentsFor(bug: PlantedBug, { seconds, from = bug.seed ?? 1 }: Search): string[] {
  if (programFor(bug) !== 'worker.ts') {
    const troubles = bug.objectTroubles?.flatMap((name) => ['--trouble', name]) ?? []
    return ['--json', '--from', `${from}`, '--minutes', `${seconds / 60}`, ...troubles]
  }
  const task: WorkerTask = {
    from,
    step: 1,
    count: SEEDS_MAX,
    deadlineMs: Date.now() + seconds * 1000,
    preset: bug.preset ?? 'default',
    nodes: null,
    twiceEvery: 0,
    findingsMax: SEEDS_MAX,
  }
  return [JSON.stringify(task)]
}

export function row({ bug, found, seeds, seconds }: Hunt): string {
  const by = found === null ? 'NOT FOUND' : `seed ${found.seed}, ${found.kind}: ${found.check}`
  const effort = `${String(seeds).padStart(6)} seeds ${seconds.toFixed(1).padStart(6)} s`
  return `${effort}  ${by.slice(0, 52).padEnd(52)}  ${bug.name} (${bug.breaks})`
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

/** Every `share`-th one that is not rare, beginning anywhere: each run of a bounded share looks for others, and says for which. */
function shareOf(bugs: readonly PlantedBug[], share: number, draw: number): readonly PlantedBug[] {
  if (share <= 1) return bugs
  const first = draw % share
  const common = bugs.filter(({ isRare }) => isRare !== true)
  console.log(`every ${share}th of ${common.length} planted bugs, from number ${first + 1} on`)
  return common.filter((_, at) => at % share === first)
}

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      seconds: { type: 'string', default: '120' },
      only: { type: 'string', default: '' },
      from: { type: 'string' },
      share: { type: 'string', default: '1' },
      draw: { type: 'string', default: String(randomInt(2 ** 32)) },
    },
  })
  const words = values.only.split(',')
  const chosen = PLANTED_BUGS.filter(({ name }) => words.some((word) => name.includes(word)))
  const bugs = shareOf(chosen, Number(values.share), Number(values.draw))
  const hunts = await huntAll(bugs, {
    seconds: Number(values.seconds),
    from: values.from === undefined ? undefined : Number(values.from),
    told: (done) => console.log(row(done)),
  })
  const missed = hunts.filter(({ found }) => found === null)
  console.log(`${hunts.length - missed.length} of ${hunts.length} planted bugs found`)
  return missed.length === 0 && hunts.length > 0 ? 0 : 1
}

if (process.argv[1] === fileURLToPath(import.meta.url)) process.exitCode = await main()
