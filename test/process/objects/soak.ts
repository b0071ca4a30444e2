/**
 * Five nodes serve S3 clients through the faults of soak-faults.ts, and then must pass
 * soak-checks.ts. Needs root, iproute2, nftables and loop devices.
 *
 *   npm run soak:objects -- [--rounds 1] [--megabytes 100] [--seed N] [--only TEXT]
 *
 * A round has each fault once, or each whose name contains the text. The megabytes are those that
 * the bucket holds at a time. The seed fixes the faults and the clients' random numbers, but not
 * the timing.
 * The soak runs in namespaces of its own, so its processes, mounts and networks end with it.
 */
import { strict as assert } from 'node:assert'
import { execFileSync, spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Random } from '../../../node/raft/random.ts'
import { eventually } from '../../support/process/harness.ts'
import { addUser } from '../../support/process/s3-cluster.ts'
import { SoakBucket } from './soak-bucket.ts'
import { abortUploads, checkDisks, checkHistory, readAll } from './soak-checks.ts'
import { administer, type Machine, RECOVERY_MS, SoakCluster } from './soak-cluster.ts'
import { FAULTS } from './soak-faults.ts'
import { Workload } from './soak-workload.ts'

const WRITES_PER_STEP = 10

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '1' },
    megabytes: { type: 'string', default: '100' },
    only: { type: 'string', default: '' },
    seed: { type: 'string', default: `${randomInt(1e6)}` },
  },
})
const rounds = integerOf('rounds', 1, 100)
const megabytes = integerOf('megabytes', 10, 10_000)
const seed = integerOf('seed', 0, 1e6)
const faults = Object.entries(FAULTS).filter(([name]) => name.includes(values.only))
assert.ok(
  faults.length > 0,
  `--only must be part of one of these, but is "${values.only}":\n${Object.keys(FAULTS).join('\n')}`,
)
const random = new Random(seed)
/** It is set in the namespaces only. */
const logFile = process.env.SOAK_LOG

function integerOf(name: keyof typeof values, min: number, max: number): number {
  const value = Number(values[name])
  if (/^\d+$/.test(values[name]) && value >= min && value <= max) return value
  throw new Error(`--${name} must be an integer from ${min} to ${max}, but is "${values[name]}"`)
}

function shuffled<T>(items: readonly T[]): T[] {
  const left = [...items]
  return items.flatMap(() => left.splice(random.below(left.length), 1))
}

function log(line: string): void {
  console.log(`${process.uptime().toFixed(0)} s: ${line}`)
  appendFileSync(logFile as string, `soak ${new Date().toISOString()} ${line}\n`)
}

async function injectFaults(
  cluster: SoakCluster,
  bucket: SoakBucket,
  workload: Workload,
): Promise<void> {
  const progress = async (): Promise<void> => {
    const wanted = workload.written + WRITES_PER_STEP
    await eventually('acknowledged writes', () => workload.written >= wanted, RECOVERY_MS)
  }
  const refusals = (): number =>
    [...bucket.counts].reduce((sum, [label, count]) => sum + (/507$/.test(label) ? count : 0), 0)
  for (let round = 0; round < rounds; round++) {
    for (const [name, inject] of shuffled(faults)) {
      // Under load some third copy is always on its way.
      const leader = await workload.pausedFor(() => cluster.healthy())
      await progress()
      const order = shuffled(cluster.machines)
      const first: Machine[] = random.below(2) === 0 ? [leader] : []
      const machines = [...new Set([...first, ...order])] as [Machine, Machine, ...Machine[]]
      log(`${name} (order ${machines.map((one) => one.name)}; ${leader.name} leads)`)
      await inject({ cluster, random, machines, progress, refusals })
      await progress()
    }
  }
  workload.stop()
  await eventually('answers to the last requests', () => workload.hasEnded, RECOVERY_MS)
  await cluster.healthy()
}

async function soak(): Promise<void> {
  assert.equal(process.pid, 1, 'SOAK_LOG must not be set outside the namespaces of the soak')
  mkdirSync('/run/netns', { recursive: true })
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', '/run/netns'])
  execFileSync('ip', ['link', 'set', 'lo', 'up'])
  // A disk also needs room for garbage and open uploads, and for the copies of two other machines.
  const cluster = await SoakCluster.start((2 * megabytes + 600) * 1e6, logFile as string)
  const { endpoints } = cluster
  const [endpoint] = endpoints as [string]
  const bucket = new SoakBucket(
    await administer(await cluster.healthy(), (admin) =>
      addUser(admin, 'soak', { write: [{ bucket: '*' }] }),
    ),
  )
  const create = { method: 'PUT', path: '' }
  await eventually(
    'a bucket',
    async () =>
      (await bucket.send('create', endpoint, create, ['BucketAlreadyOwnedByYou'])) !== null,
  )
  const workload = new Workload(bucket, endpoints, seed, megabytes * 1e6)
  await Promise.all([workload.ended, injectFaults(cluster, bucket, workload)])
  log(
    `answers: ${[...bucket.counts]
      .sort()
      .map((count) => count.join(': '))
      .join(', ')}`,
  )

  await abortUploads(bucket, endpoint)
  const objects = await readAll(bucket, endpoints)
  checkHistory(bucket)
  log(
    `${objects.size} objects are whole on every node; ${bucket.history.length} operations are linearizable`,
  )
  const files = await checkDisks(cluster, [...objects.values()])
  log(`the disks have ${files} chunk files: three good copies of each chunk, and no others`)
  for (const key of objects.keys())
    await eventually(`the deletion of ${key}`, () => bucket.delete({ endpoint, key }))
  await checkDisks(cluster, [])
  log('no chunk file is left after the deletion of all objects')
}

/** Runs this file again as the first process of new namespaces, and returns its exit code. */
async function runIsolated(): Promise<number> {
  assert.equal(process.getuid?.(), 0, 'the soak mounts disks and makes networks: run it as root')
  const folder = mkdtempSync(join(tmpdir(), 'soak-'))
  const nodesLog = `${folder}.log`
  const args = [...process.argv.slice(2), '--seed', `${seed}`]
  console.log(`seed ${seed}`)
  const child = spawn(
    'unshare',
    [
      ...['--mount', '--net', '--pid', '--mount-proc', '--kill-child'],
      ...[process.execPath, ...process.execArgv, process.argv[1] as string, ...args],
    ],
    {
      stdio: 'inherit',
      env: { ...process.env, TMPDIR: folder, SOAK_LOG: nodesLog, RAFT_P2P_DHT: 'private' },
    },
  )
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
    process.on(signal, () => child.kill('SIGKILL'))
  const [status] = await once(child, 'exit').finally(() =>
    rmSync(folder, { recursive: true, force: true, maxRetries: 10 }),
  )
  if (status === 0) rmSync(nodesLog)
  console.log(status === 0 ? 'passed' : `failed; the nodes' log is ${nodesLog}`)
  return status ?? 1
}

if (logFile === undefined) process.exit(await runIsolated())
await soak()
process.exit(0)
