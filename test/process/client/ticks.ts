/**
 * Three copies of an app have a job each second, and the leader of their cluster is killed with -9
 * again and again, and restarted. Each tick must run exactly once, or the next one must report it
 * as skipped. The apps leave a line in a file for each run, and this process counts the lines: it
 * asks the cluster nothing but who leads. `npm run soak -- --kills 60 --every 10` after
 * `npm run build`.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import {
  agreed,
  cleanUp,
  eventually,
  leaderOf,
  ROOT,
  Running,
  startCluster,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const COPIES = 3
const TICK_MS = 1_000
const APP = join(ROOT, 'test/fixtures/lock-caller.js')

export interface TickReport {
  /** Ticks from the first run to the last one. */
  readonly due: number
  readonly ranOnce: number
  readonly ranTwice: number
  /** The next run named the tick before them as `previous`. */
  readonly skipped: number
  /** Neither ran nor were reported. */
  readonly lost: number
}

interface Run {
  readonly atMs: number
  readonly previousMs: number
}

export async function countTicks({
  kills,
  everyMs,
  log = () => {},
}: {
  readonly kills: number
  readonly everyMs: number
  readonly log?: (line: string) => void
}): Promise<TickReport> {
  const nodes = startCluster(3)
  await agreed(nodes)
  const urls = (await Promise.all(nodes.map((node) => node.url()))).join(',')
  const directory = temporaryDirectory()
  const apps = Array.from({ length: COPIES }, () => {
    return new Running({ command: [process.execPath, APP, 'schedule', urls, directory], cwd: ROOT })
  })
  await eventually('the first run', () => runsIn(directory).length > 0)
  for (let kill = 1; kill <= kills; kill++) {
    const nextMs = Date.now() + everyMs
    const leader = await leaderOf(nodes)
    await leader.kill()
    await agreed(nodes.filter((node) => node !== leader))
    leader.restart()
    const { length } = runsIn(directory)
    await sleep(Math.max(0, nextMs - Date.now()))
    const ended = apps.find(({ exit }) => exit !== null)
    if (ended !== undefined) throw new Error(`an app ended: ${ended.tail()}`)
    await eventually('a run after the kill', () => runsIn(directory).length > length)
    log(`${kill} kills, ${JSON.stringify(judge(runsIn(directory)))}`)
  }

  for (const app of apps) app.signal('SIGINT')
  for (const app of apps) {
    const { code } = await app.ended()
    if (code !== 0) throw new Error(`an app failed: ${app.tail()}`)
  }
  return judge(runsIn(directory))
}

function runsIn(directory: string): Run[] {
  const path = join(directory, 'ticks')
  const text = existsSync(path) ? readFileSync(path, 'utf8') : ''
  return text
    .split('\n')
    .slice(0, -1)
    .map((line) => {
      const [atMs = 0, previousMs = 0] = line.split(' ').map(Number)
      return { atMs, previousMs }
    })
}

/** The runs stand in any order: a process may write its line late. */
export function judge(runs: readonly Run[]): TickReport {
  const byTick = new Map<number, Run[]>()
  for (const run of runs) byTick.set(run.atMs, [...(byTick.get(run.atMs) ?? []), run])
  const ticks = [...byTick.keys()].sort((a, b) => a - b)
  let skipped = 0
  let lost = 0
  for (const [place, atMs] of ticks.entries()) {
    const beforeMs = ticks[place - 1]
    if (beforeMs === undefined) continue
    const missing = (atMs - beforeMs) / TICK_MS - 1
    if (byTick.get(atMs)?.[0]?.previousMs === beforeMs) skipped += missing
    else lost += Math.max(1, missing)
  }
  const counts = [...byTick.values()].map(({ length }) => length)
  return {
    due: ((ticks.at(-1) ?? 0) - (ticks[0] ?? 0)) / TICK_MS + 1,
    ranOnce: counts.filter((count) => count === 1).length,
    ranTwice: counts.filter((count) => count > 1).length,
    ...{ skipped, lost },
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  process.env.RAFT_P2P_DHT = 'private'
  const options = {
    kills: { type: 'string', default: '60' },
    every: { type: 'string', default: '10' },
  } as const
  const { kills, every } = parseArgs({ options }).values
  try {
    const report = await countTicks({
      kills: Number(kills),
      everyMs: Number(every) * 1000,
      log: console.log,
    })
    console.log(JSON.stringify(report))
    process.exitCode = report.ranTwice + report.lost > 0 ? 1 : 0
  } finally {
    await cleanUp()
  }
}
