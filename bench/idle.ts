/**
 * What idle nodes cost, beside the last release at the same time. Run it after `npm run build`, as
 * `npx tsx bench/idle.ts [part] [rounds]`. Nothing leaves this machine.
 *
 *   asleep   three nodes without apps, and with five stateful ones that sleep
 *   empty    one node with S3 and functions, as `start` runs it; also beside MinIO
 *   awake    the same with ten stateful apps that stay awake
 *
 * The default is `asleep`, whose apps sleep after 30 s instead of five minutes. CPU time and memory
 * are the sums of all nodes, hosts and instances. `empty` takes `minio` from the PATH, and needs a
 * network namespace with only `lo` (unshare -rn).
 */
import { copyFileSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  type AppNode,
  projectOf,
  startApps,
} from '../test/process/functions/workerd/app-cluster.ts'
import { CLI, cleanUp, temporaryDirectory } from '../test/support/process/harness.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../test/support/release.ts'
import { median } from './figures.ts'
import { cpuMs, memoryMb } from './machine.ts'
import { startSingleMinio } from './objects/minio.ts'

process.env.RAFT_P2P_DHT = 'private'
const WORDS = process.argv.slice(2)
const PART = WORDS.find((word) => !Number(word)) ?? 'asleep'
const ROUNDS = Number(WORDS.find(Number) ?? 3)
const ROUND_SECONDS = 20
const NAMES = ['one', 'two', 'three', 'four', 'five', 'six', 'seven', 'eight', 'nine', 'ten']
const APP = `export default {
  fetch: async (_, env) => Response.json(await env.DB.exec('CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES (1)')),
}`
const SINGLE = ['--s3', '127.0.0.1:0']

interface Side {
  readonly pids: () => number[]
  readonly commitIndex: () => Promise<number>
}

function print(name: string, sides: readonly (readonly number[])[]): void {
  const texts = sides.map(
    (all) =>
      `${median(all).toFixed(1)} (${Math.min(...all).toFixed(1)} to ${Math.max(...all).toFixed(1)})`,
  )
  console.log(`  ${name}: ${texts.join(' against ')}`)
}

function numberIn(path: string, field: string): number {
  return Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(readFileSync(path, 'utf8'))?.[1])
}

function pssMib(pid: number, field = 'Pss'): number {
  return numberIn(`/proc/${pid}/smaps_rollup`, field) / 1024
}

/** Unlike CPU time, this count hardly depends on the machine's load. */
function wakeUps(pid: number): number {
  return readdirSync(`/proc/${pid}/task`)
    .map((thread) => numberIn(`/proc/${pid}/task/${thread}/status`, 'voluntary_ctxt_switches'))
    .reduce((all, count) => all + count, 0)
}

async function roundsOf({ pids, commitIndex }: Side): Promise<Record<string, number>[]> {
  const sum = (read: (pid: number) => number): number =>
    pids().reduce((all, pid) => all + read(pid), 0)
  const rounds = []
  while (rounds.length < ROUNDS) {
    const entries = await commitIndex()
    const usedMs = sum(cpuMs)
    const woken = sum(wakeUps)
    await sleep(ROUND_SECONDS * 1000)
    rounds.push({
      '% of one core': (sum(cpuMs) - usedMs) / ROUND_SECONDS / 10,
      'wake-ups a second': (sum(wakeUps) - woken) / ROUND_SECONDS,
      'log entries a second': ((await commitIndex()) - entries) / ROUND_SECONDS,
      'resident MB': sum(memoryMb),
      'PSS, MiB': sum(pssMib),
      'of that anonymous': sum((pid) => pssMib(pid, 'Pss_Anon')),
    })
  }
  return rounds
}

function sideOf(apps: readonly AppNode[]): Side {
  return {
    pids: () => apps.flatMap(({ pids }) => pids),
    commitIndex: async () => (await apps[0]?.node.status())?.commitIndex ?? 0,
  }
}

async function measure(title: string, sides: readonly Side[], settleMs: number): Promise<void> {
  await sleep(settleMs)
  const results = await Promise.all(sides.map(roundsOf))
  console.log(title)
  for (const name of Object.keys(results[0]?.[0] ?? {}))
    print(
      name,
      results.map((rounds) => rounds.map((one) => one[name] as number)),
    )
}

/**
 * Starts a cluster of this build and one of the last release. PSS divides a page among the
 * processes that map it, so each cluster runs its own copy of Node.
 */
async function startBoth(size: number, args: string[]): Promise<AppNode[][]> {
  if (!haveRelease(LAST_RELEASE)) throw new Error(`release ${LAST_RELEASE} is missing`)
  const clusters: AppNode[][] = []
  for (const cli of [CLI, releaseCli(LAST_RELEASE)]) {
    const node = join(temporaryDirectory(), 'node')
    copyFileSync(process.execPath, node)
    // The shell replaces the runtime, which is the first word of the command.
    const prefix = ['/bin/sh', '-c', 'shift; exec "$0" "$@"', node]
    clusters.push(await startApps(Array(size).fill({ cli, prefix, args })))
  }
  return clusters
}

async function deploy(clusters: readonly AppNode[][], names: readonly string[]): Promise<void> {
  for (const [first] of clusters) {
    for (const name of names) {
      await first?.raft(
        'deploy',
        projectOf(name, APP, { d1_databases: [{ binding: 'DB', database_name: name }] }),
      )
      await first?.until('', undefined, name)
    }
  }
}

async function asleep(): Promise<void> {
  const clusters = await startBoth(3, ['--functions-idle', '3s'])
  const names = NAMES.slice(0, 5)
  await measure('no apps', clusters.map(sideOf), 40_000)
  await deploy(clusters, names)
  await measure('five apps', clusters.map(sideOf), 75_000)
  const times: number[][] = [[], []]
  for (const name of names) {
    for (const [at, [first]] of clusters.entries()) {
      const startMs = performance.now()
      await first?.ask('', name)
      times[at]?.push(performance.now() - startMs)
      await sleep(1500)
    }
  }
  print('first request, ms', times)
}

async function empty(): Promise<void> {
  const { pid } = await startSingleMinio()
  const sides = (await startBoth(1, SINGLE)).map(sideOf)
  sides.push({ pids: () => [pid], commitIndex: async () => 0 })
  await measure(`no apps: this build, ${LAST_RELEASE} and MinIO`, sides, 120_000)
}

async function awake(): Promise<void> {
  const clusters = await startBoth(1, [...SINGLE, '--functions-idle', '1h'])
  await deploy(clusters, NAMES)
  await measure(
    `ten apps that are awake: this build and ${LAST_RELEASE}`,
    clusters.map(sideOf),
    120_000,
  )
}

const run = { asleep, empty, awake }[PART]
if (run === undefined) throw new Error(`the part must be asleep, empty or awake, but is ${PART}`)
await run().finally(cleanUp)
