/**
 * Whether one client's load breaks another's. A quiet client runs alone, and then beside each load
 * of neighbours/loads.ts. Both use the etcd API of the leader of three nodes.
 * `npx tsx bench/neighbours.ts` after `npm run build`; it exits with 1 if raft-p2p misses a target.
 * The DHT is private: nothing leaves this machine.
 *
 *   --keys 1000000         scales the data and the loads
 *   --loads a,b            by default all. They share a cluster, so a load may reuse memory that an earlier one took: run it
 *                          by itself for its full RSS rise
 *   --with raft-p2p,etcd   etcd is taken from the PATH
 *   --own-core ROLE        the leader or a follower gets a core to itself, and only its stalls count. It needs `taskset`
 *   --seconds 5            the shortest window. A load repeats for that long, except a delete, and always runs to its end
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { cleanUp, eventually, ROOT, Running, statusOf } from '../test/support/process/harness.ts'
import { type Member, start } from './contenders.ts'
import { memoryMb } from './machine.ts'
import { messageOf, withClient, within } from './neighbours/calls.ts'
import { fill, workload } from './neighbours/loads.ts'
import { MachinePauses, type Span } from './neighbours/machine-pauses.ts'
import { giveOwnCore } from './neighbours/own-core.ts'
import { type QuietResult, runQuietClient } from './neighbours/quiet-client.ts'

const STALL_MS_MAX = 100
const P99_RATIO_MAX = 5
const RSS_RISE_MB_MAX = 200
/** The slowest load needs 80 s. */
const LOAD_MS_MAX = 150_000
const SETTLE_MS_MAX = 60_000
const WARM_UP_MS = 2000
const RSS_SAMPLE_MS = 20
const ALONE = 'alone'

type Name = 'raft-p2p' | 'etcd'

/** One measured window. A figure that could not be measured is NaN, which meets no target. */
interface Row extends QuietResult {
  outcome: string
  /** Of the load, the cluster or the measurement. `errors` are the quiet client's. */
  readonly failures: string[]
  seconds: number
  /** How far the term rose. */
  elections: number
  /** The longest stall on each clock of stall-probe.mjs. */
  stallMs: number
  stallOwnMs: number
  stallCpuMs: number
  /** The longest stall without the time in which a hypervisor had stopped a core. */
  stallNetMs: number
  rssRiseMb: number
}
type Rows = ReadonlyMap<string, Row>

process.env.RAFT_P2P_DHT = 'private'
const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '1000000' },
    loads: { type: 'string' },
    with: { type: 'string', default: 'raft-p2p,etcd' },
    'own-core': { type: 'string' },
    seconds: { type: 'string', default: '5' },
  },
})
const keys = Number(values.keys)
const windowMs = Number(values.seconds) * 1000
if (!Number.isInteger(keys) || keys < 1)
  throw new Error(`--keys must be an integer of at least 1, but is ${values.keys}`)
if (!(windowMs > 0)) throw new Error(`--seconds must be positive, but is ${values.seconds}`)
const { small, loads } = workload(keys)
const ownCore = values['own-core']
if (ownCore !== undefined && ownCore !== 'leader' && ownCore !== 'follower')
  throw new Error(`--own-core must be leader or follower, but is ${ownCore}`)
const loadNames = selected(values.loads, Object.keys(loads))
/** Its processes end with each cluster. */
let pauses: MachinePauses

function selected<T extends string>(list: string | undefined, all: readonly T[]): T[] {
  const names: readonly string[] = list?.split(',') ?? all
  const unknown = names.find((name) => !all.includes(name as T))
  if (unknown !== undefined) throw new Error(`"${unknown}" is not one of ${all.join(', ')}`)
  return all.filter((name) => names.includes(name))
}

/** Waits until all nodes name the same leader. Throws if one has died. */
function leadership(members: readonly Member[]): Promise<{ url: string; term: number }> {
  const status = ({ url }: Member) =>
    withClient(url, (client) => within(5000, 'status', client.ask('Maintenance/Status')))
  return eventually('a leader', async () => {
    const exit = members.find(({ running }) => running.exit !== null)?.running.exit
    if (exit) throw new Error(`a node died: ${JSON.stringify(exit)}`)
    const all = await Promise.all(members.map(status)).catch(() => [])
    const at = all.findIndex(({ header }) => all.every(({ leader }) => leader === header.member_id))
    const leader = members[at]
    return leader && { url: leader.url, term: Number(all[at].raftTerm) }
  })
}

/** Keeps a snapshot that earlier writes have started out of the next window. */
async function snapshotsDone(members: readonly Member[]): Promise<void> {
  const isIdle = async (url: string) => ((await statusOf(url)).snapshot?.state ?? 'idle') === 'idle'
  for (const { url } of members)
    await eventually('the end of a snapshot', () => isIdle(url), SETTLE_MS_MAX)
}

/** The longest event-loop stall of any node since the last call (stall-probe.mjs). */
async function takeStall(members: readonly Member[]): Promise<Partial<Row>> {
  const stalls = await Promise.all(
    members.map(({ running }) => {
      running.events.length = 0
      running.signal('SIGUSR2')
      return running.waitForEvent('stall')
    }),
  )
  const longest = (clock: string) => Math.max(...stalls.map((stall) => Number(stall[clock])))
  return {
    stallMs: longest('wallMs'),
    stallOwnMs: longest('ownMs'),
    stallCpuMs: longest('cpuMs'),
    stallNetMs: Math.max(
      0,
      ...stalls.flatMap(({ spans }) => (spans as Span[]).map((span) => pauses.netMs(span))),
    ),
  }
}

function rssMb({ running }: Member): number {
  try {
    return memoryMb(running.pid)
  } catch {
    // The node has died, which `leadership` reports.
    return Number.NaN
  }
}

async function rssRiseDuring(
  members: readonly Member[],
  work: () => Promise<unknown>,
): Promise<number> {
  const beforeMb = members.map(rssMb)
  let riseMb = 0
  const sampling = setInterval(() => {
    riseMb = Math.max(riseMb, ...members.map((member, at) => rssMb(member) - (beforeMb[at] ?? 0)))
  }, RSS_SAMPLE_MS)
  await work().finally(() => clearInterval(sampling))
  return riseMb
}

/**
 * Starts the load's process, whose start-up is not measured. The returned function runs the load
 * and records it in `row`.
 */
async function readyLoad(load: string, url: string, row: Row): Promise<() => Promise<void>> {
  const args = ['bench/neighbours/noisy-client.ts', load, url, String(keys), String(windowMs)]
  // A real client has a machine of its own. This one shares the nodes' cores, so V8 gets one helper
  // thread instead of four.
  const command = [process.execPath, '--v8-pool-size=1', ...process.execArgv, ...args]
  const noisy = new Running({ command, cwd: ROOT, stdin: true })
  await noisy.waitForEvent('ready')
  return async () => {
    const startedMs = performance.now()
    try {
      noisy.write('\n')
      const { outcome, failure } = await noisy.waitForEvent(
        'done',
        undefined,
        windowMs + LOAD_MS_MAX,
      )
      if (failure === undefined) row.outcome = String(outcome)
      else row.failures.push(String(failure))
    } catch (error) {
      row.failures.push(`the load did not finish: ${messageOf(error)}`)
    }
    row.seconds = (performance.now() - startedMs) / 1000
    await noisy.kill()
  }
}

/** Returns the nodes whose stalls count. */
function arrangeCores(members: readonly Member[], leaderUrl: string): readonly Member[] {
  if (ownCore === undefined) return members
  const chosen = members.find(({ url }) => (url === leaderUrl) === (ownCore === 'leader')) as Member
  const others = members.filter((one) => one !== chosen).map(({ running }) => running.pid)
  giveOwnCore(chosen.running.pid, others)
  return [chosen]
}

/** Fills `row` step by step, so that it keeps the earlier figures if a step throws. */
async function measure(name: Name, members: readonly Member[], load: string, row: Row) {
  if (name === 'raft-p2p') await snapshotsDone(members)
  const { url, term } = await leadership(members)
  const probed = arrangeCores(members, url)
  const quietly = (work: () => Promise<unknown>) =>
    withClient(url, (client) => runQuietClient(client, work))
  if (load === ALONE) await quietly(() => sleep(WARM_UP_MS))
  const run = load === ALONE ? null : await readyLoad(load, url, row)
  if (name === 'raft-p2p') await takeStall(probed)
  const quiet = await quietly(async () => {
    row.rssRiseMb = await rssRiseDuring(members, () => Promise.all([run?.(), sleep(windowMs)]))
  })
  Object.assign(row, quiet)
  row.elections = (await leadership(members)).term - term
  if (name === 'raft-p2p') Object.assign(row, await takeStall(probed))
}

async function startMembers(name: Name): Promise<readonly Member[]> {
  const nodeEnv = {
    NODE_OPTIONS: `--import ${new URL('stall-probe.mjs', import.meta.url)}`,
    RAFT_P2P_S3: '127.0.0.1:0',
  }
  const cluster = await start(name, { nodes: 3, profiles: null, base: null, nodeEnv })
  if (typeof cluster === 'string') throw new Error(cluster)
  // This ends only the throughput benchmark's load generator.
  cluster.close()
  pauses = new MachinePauses()
  return cluster.members ?? []
}

async function runContender(name: Name): Promise<Rows> {
  console.log(`\n${name}, ${keys} keys`)
  printCells('load', 'outcome', [
    'seconds',
    'errors',
    'p99 ms',
    'x alone',
    'elections',
    'stall ms',
    'stall net',
    'stall own',
    'stall CPU',
    'RSS +MB',
  ])
  const rows = new Map<string, Row>()
  const filled = new Set<string>()
  let members: readonly Member[] | null = null
  for (const load of [ALONE, ...loadNames]) {
    if (name === 'etcd' && loads[load]?.isOursOnly) continue
    const row: Row = {
      outcome: '',
      failures: [],
      errors: [],
      seconds: NaN,
      p99Ms: NaN,
      ...{
        elections: NaN,
        stallMs: NaN,
        stallNetMs: NaN,
        stallOwnMs: NaN,
        stallCpuMs: NaN,
        rssRiseMb: NaN,
      },
    }
    try {
      members ??= await startMembers(name)
      for (const set of [small, loads[load]?.needs ?? small]) {
        if (!filled.has(set.prefix)) await fill((await leadership(members)).url, set)
        filled.add(set.prefix)
      }
      await measure(name, members, load, row)
    } catch (error) {
      // The cluster is broken, so the next load gets a new one.
      row.failures.push(messageOf(error))
      await cleanUp()
      members = null
      filled.clear()
    }
    rows.set(load, row)
    printRow(load, row, rows)
  }
  await cleanUp()
  return rows
}

function p99Ratio(row: Row, rows: Rows): number {
  return row.p99Ms / (rows.get(ALONE)?.p99Ms ?? Number.NaN)
}

function printCells(load: string, outcome: string, cells: readonly string[]): void {
  console.log(`${load.padEnd(14)}${cells.map((cell) => cell.padStart(10)).join('')}  ${outcome}`)
}

function printRow(load: string, row: Row, rows: Rows): void {
  const { failures, errors } = row
  const cell = (figure: number, digits = 0) => (Number.isNaN(figure) ? '-' : figure.toFixed(digits))
  printCells(load, failures.length > 0 ? `FAILED: ${failures.join('; ')}` : row.outcome, [
    ...[
      cell(row.seconds, 1),
      cell(errors.length),
      cell(row.p99Ms, 1),
      cell(p99Ratio(row, rows), 1),
    ],
    ...[
      cell(row.elections),
      cell(row.stallMs),
      cell(row.stallNetMs),
      cell(row.stallOwnMs),
      cell(row.stallCpuMs),
      cell(row.rssRiseMb),
    ],
  ])
  for (const error of new Set(errors)) {
    console.log(`    quiet client, ${errors.filter((one) => one === error).length} x ${error}`)
  }
}

/** Prints each target with the loads that miss it. Returns whether all are met. */
function judge(rows: Rows, etcd: Rows | undefined): boolean {
  const targets: Record<string, (row: Row, load: string) => boolean> = {
    'every load completes': (row) => row.failures.length === 0,
    'the quiet client has no error': (row) => row.errors.length === 0 && !Number.isNaN(row.p99Ms),
    'no election': (row) => row.elections === 0,
    [`no stall over ${STALL_MS_MAX} ms`]: (row) => row.stallMs <= STALL_MS_MAX,
    'the same without the pauses of a virtual machine': (row) => row.stallNetMs <= STALL_MS_MAX,
    [`p99 beside reads at most ${P99_RATIO_MAX} x alone, or at most etcd's`]: (row, load) =>
      loads[load]?.kind !== 'read' ||
      p99Ratio(row, rows) <= P99_RATIO_MAX ||
      row.p99Ms <= (etcd?.get(load)?.p99Ms ?? 0),
    [`RSS rises by less than ${RSS_RISE_MB_MAX} MB`]: (row) => row.rssRiseMb < RSS_RISE_MB_MAX,
  }
  console.log(`\ntargets of raft-p2p${etcd ? '' : ' (etcd was not run)'}`)
  let areAllMet = true
  for (const [target, isMet] of Object.entries(targets)) {
    const missed = [...rows].filter(([load, row]) => !isMet(row, load)).map(([load]) => load)
    console.log(
      missed.length === 0 ? `met     ${target}` : `MISSED  ${target}: ${missed.join(', ')}`,
    )
    areAllMet &&= missed.length === 0
  }
  return areAllMet
}

const results = new Map<Name, Rows>()
for (const name of selected<Name>(values.with, ['raft-p2p', 'etcd'])) {
  results.set(name, await runContender(name))
}
const ours = results.get('raft-p2p')
process.exit(ours === undefined || judge(ours, results.get('etcd')) ? 0 : 1)
