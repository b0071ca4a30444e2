/**
 * Stateful functions on three nodes: takeover, deploys under load, and durable writes in turns with
 * workerd on one MinIO node, if `minio` is on the PATH. `npx tsx bench/workerd.ts [rounds]
 * [deploys,writes,takeover]` after `npm run build`. It needs root, iproute2 and nftables. Nothing
 * leaves this machine.
 *
 * The part `cpu` runs only if it is named: the CPU time of durable writes, in turns with the last
 * release. A third argument scales its counts.
 */
import { Agent, get } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { findWorkerd } from '../functions/workerd/binary.ts'
import { areInstalled } from '../test/process/etcd/programs.ts'
import {
  type AppNode,
  STATEFUL_APP,
  signalAll,
  startApps,
} from '../test/process/functions/workerd/app-cluster.ts'
import { startMinio } from '../test/process/objects/s3-programs.ts'
import { freePort } from '../test/support/free-port.ts'
import {
  agreed,
  cleanUp,
  eventually,
  http,
  ROOT,
  Running,
  temporaryDirectory,
} from '../test/support/process/harness.ts'
import { createNatLab, type NatHost } from '../test/support/process/nat-lab.ts'
import { haveRelease, LAST_RELEASE, type Release, releaseCli } from '../test/support/release.ts'
import { median, withRange } from './figures.ts'
import { cpuMs } from './machine.ts'
import { inTurns } from './objects/turns.ts'

process.env.RAFT_P2P_DHT = 'private'
const rounds = Number(process.argv[2] ?? 5)
const parts = process.argv[3] ?? 'deploys,writes,takeover'
const TURN_MS = 2000
/** At some hundred writes a second, V8 compiles for about this long. */
const WARM_UP_MS = 20_000
const scale = Number(process.argv[4] ?? 1)
/** One caller warms up, because workerd stores the writes of many callers with one request. */
const WARM_UP_WRITES = 3000
const TURNS = [
  { callers: 1, count: 400 },
  { callers: 32, count: 3000 },
]

/** Sends each URL in a closed loop until `over` settles, or for that many requests in all. */
async function load(
  urls: readonly string[],
  over: Promise<unknown> | number,
): Promise<{ ok: number; failed: number; longestMs: number }> {
  const agent = new Agent({ keepAlive: true })
  const seen = { ok: 0, failed: 0, longestMs: 0 }
  let left = typeof over === 'number' ? over : Number.POSITIVE_INFINITY
  const loops = urls.map(async (url) => {
    while (left-- > 0) {
      const fromMs = performance.now()
      const status = await new Promise((resolve) => {
        get(url, { agent }, (answer) =>
          answer.resume().on('close', () => resolve(answer.complete && answer.statusCode)),
        ).on('error', resolve)
      })
      seen[status === 200 ? 'ok' : 'failed']++
      seen.longestMs = Math.max(seen.longestMs, performance.now() - fromMs)
    }
  })
  if (typeof over !== 'number')
    await over.finally(() => {
      left = 0
    })
  await Promise.all(loops)
  agent.destroy()
  return seen
}

async function deploys(apps: readonly AppNode[]): Promise<void> {
  const paths = ['instance', 'object-increment/a', 'd1-increment/a']
  const deployThrice = async (): Promise<void> => {
    for (let count = 0; count < 3; count++) await apps[0]?.raft('deploy', STATEFUL_APP)
    await eventually('the old versions to end', () =>
      apps.every((app) => app.instancePids.length === 1),
    )
  }
  const { ok, failed, longestMs } = await load(
    apps.flatMap(({ url }) => paths.map((path) => `${url}/fn/stateful/${path}`)),
    deployThrice(),
  )
  console.log(
    `three deploys: ${failed} of ${ok + failed} requests failed; the longest took ${longestMs.toFixed(0)} ms`,
  )
}

async function startOnMinio(): Promise<string> {
  const { endpoint, credentials: keys } = await startMinio('bench')
  const own = `127.0.0.1:${await freePort()}`
  const flags = [
    '--experimental',
    '--cluster-addr=127.0.0.1:0',
    `--socket-addr=http=${own}`,
    `--data-dir=${temporaryDirectory()}`,
  ]
  const workerd = new Running({
    command: [`${findWorkerd()}`, 'serve', STATEFUL_APP, ...flags],
    env: {
      WORKERD_ESBUILD: join(ROOT, 'node_modules/.bin/esbuild'),
      WORKERD_CLUSTER_KEY: 'k'.repeat(32),
      WORKERD_CLUSTER_BUCKET: 's3://bench',
      AWS_ENDPOINT_URL_S3: `${endpoint}`,
      AWS_REGION: 'us-east-1',
      AWS_ACCESS_KEY_ID: keys.accessKeyId,
      AWS_SECRET_ACCESS_KEY: keys.secretAccessKey,
    },
  })
  await eventually(
    () => workerd.tail(),
    async () => (await http(`http://${own}`, '/instance')).status === 200,
  )
  return `http://${own}`
}

async function leaderIn(apps: readonly AppNode[]): Promise<number> {
  return (await agreed(apps.map(({ node }) => node))).findIndex(({ role }) => role === 'leader')
}

async function writes(apps: readonly AppNode[]): Promise<void> {
  const leads = await leaderIn(apps)
  const bases = {
    MinIO: await startOnMinio(),
    leader: apps[leads]?.url,
    follower: apps[(leads + 1) % 3]?.url,
  }
  const contenders = Object.entries(bases).map(([name, url]) => ({
    name,
    url: `${url}/fn/stateful/object-increment/${name}`,
  }))
  for (const { url } of contenders) await load(Array(4).fill(url), sleep(WARM_UP_MS))
  for (const callers of [1, 32]) {
    const rates: number[][] = contenders.map(() => [])
    for (let round = 0; round < rounds; round++) {
      for (const [at, { url }] of contenders.entries()) {
        rates[at]?.push(
          ((await load(Array(callers).fill(url), sleep(TURN_MS))).ok * 1000) / TURN_MS,
        )
      }
    }
    for (const [at, own] of rates.entries()) {
      const ratio = withRange(own.map((rate, round) => rate / (rates[0]?.[round] ?? 0)))
      console.log(
        `writes of ${callers}, ${contenders[at]?.name}: ${median(own).toFixed(0)}/s, ratio ${ratio}`,
      )
    }
  }
}

/** The object lives on the leader's machine. Each CPU time is the sum over the three machines. */
async function cpuOfWrites(): Promise<void> {
  const names: Release[] = [LAST_RELEASE]
  const sides: { apps: AppNode[]; url: string }[] = []
  const write = async (url: string, callers: number, count: number): Promise<number> => {
    const { ok, failed } = await load(Array(callers).fill(url), count * scale)
    if (failed > 0) throw new Error(`every write must succeed, but ${failed} failed at ${url}`)
    return ok
  }
  for (const name of [undefined, ...names]) {
    if (name && !haveRelease(name)) throw new Error(`the release ${name} cannot be built`)
    // With this variable a release deploys with its own command.
    process.env.TEST_RELEASE = name ?? ''
    const apps = await startApps(Array(3).fill(name ? { cli: releaseCli(name) } : {}))
    await apps[0]?.deployStateful()
    const leader = apps[await leaderIn(apps)] as AppNode
    await leader.until('object-increment/a')
    const url = `${leader.url}/fn/stateful/object-increment/a`
    await write(url, 1, WARM_UP_WRITES)
    sides.push({ apps, url })
  }
  for (const { callers, count } of TURNS) {
    console.log(`callers: ${callers}`)
    const measure = async ({ apps, url }: (typeof sides)[0]): Promise<Record<string, number>> => {
      const cpuMsOf = (pids: number[]): number => pids.reduce((sum, pid) => sum + cpuMs(pid), 0)
      const groups = Object.entries({
        nodes: apps.map(({ node }) => node.pid),
        hosts: apps.map(({ hostPid }) => hostPid),
        workerd: apps.flatMap(({ instancePids }) => instancePids),
        all: apps.flatMap(({ pids }) => pids),
      }).map(([name, pids]) => ({ name, pids, beforeMs: cpuMsOf(pids) }))
      const fromMs = performance.now()
      const written = await write(url, callers, count)
      const figures: Record<string, number> = {
        'writes/s': (written * 1000) / (performance.now() - fromMs),
      }
      for (const { name, pids, beforeMs } of groups)
        figures[`CPU ms per write, ${name}`] = (cpuMsOf(pids) - beforeMs) / written
      return figures
    }
    await inTurns(sides, rounds, measure, names)
  }
}

/**
 * A machine without power sends no reset, so its line is cut before its processes are killed. The
 * victim leads in every other round.
 */
async function takeover(): Promise<void> {
  const lab = await createNatLab(['open', 'open', 'open'])
  const apps = await startApps(lab.hosts.map((machine) => ({ machine })))
  await apps[0]?.deployStateful()
  for (const fault of ['killed-instance', 'power-loss']) {
    const timesMs: number[] = []
    for (let round = 0; round < rounds; round++) {
      const at = (await agreed(apps.map(({ node }) => node))).findIndex(
        ({ role }) => (role === 'leader') === (round % 2 === 0),
      )
      const owner = apps[at] as AppNode
      const other = apps[(at + 1) % 3] as AppNode
      const host = lab.hosts[at] as NatHost
      const path = `object-increment/${fault}-${round}`
      for (const app of [owner, ...apps]) await app.until(path)
      if (fault === 'power-loss') host.cut()
      signalAll(fault === 'power-loss' ? owner.pids : owner.instancePids, 'SIGKILL')
      const fromMs = performance.now()
      await other.until(path)
      timesMs.push(Math.round(performance.now() - fromMs))
      if (fault !== 'power-loss') continue
      host.heal()
      owner.node.restart()
    }
    console.log(`takeover after ${fault}: ${timesMs.join(', ')} ms`)
  }
  await lab.close()
}

try {
  if (/deploys|writes/.test(parts)) {
    const apps = await startApps([{}, {}, {}])
    await apps[0]?.deployStateful()
    if (parts.includes('deploys')) await deploys(apps)
    if (parts.includes('writes') && areInstalled('minio')) await writes(apps)
    await cleanUp()
  }
  if (parts.includes('cpu')) await cpuOfWrites().finally(cleanUp)
  if (parts.includes('takeover')) await takeover()
} finally {
  await cleanUp()
}
