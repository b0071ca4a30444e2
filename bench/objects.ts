/**
 * The object store on three nodes. `npx tsx bench/objects.ts [transfer] [small] [calls] [large]
 * [many]` after `npm run build`. The DHT is private: nothing leaves this machine.
 *
 *   transfer an object of 256 MB, in turns with each of `--against`: minio, garage, baseline,
 *            the last release, or `0.7.0@PATH` for that release on another executable of Node
 *   small    objects of `--kib`, likewise
 *   calls    the system calls of a PUT of 20 KiB, likewise; it needs root, perf and tracefs
 *   large    each node's peak memory for one object of `--megabytes`
 *   many     a cluster with `--objects` objects, in turns with one that has 1,000
 */

import { randomBytes, randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import { cleanUp, NodeProcess, Running } from '../test/support/process/harness.ts'
import { startS3Cluster } from '../test/support/process/s3-cluster.ts'
import { haveRelease, LAST_RELEASE, releaseCli } from '../test/support/release.ts'
import { cpuMs, memoryMb, quiet } from './machine.ts'
import { startBaseline } from './objects/baseline.ts'
import { rateOf, roundTrip, type Send, type Target } from './objects/clients.ts'
import { startGarage } from './objects/garage.ts'
import { startMinio } from './objects/minio.ts'
import { inTurns, QUIET_MS_MAX } from './objects/turns.ts'

const READ_OBJECTS = 200
/** V8 needs about this many requests to compile their path. Larger PUTs share that of 20 KiB. */
const WARM_UP = { gets: 30_000, puts: 8500, putBytesMax: 256 * 2 ** 20 }
const COUNTED_PUTS = 2000
const TRANSFER_MB = 256

type Side = Target & { readonly nodes: readonly { readonly pid: number }[] }

process.env.RAFT_P2P_DHT = 'private'
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    against: { type: 'string', default: 'minio,garage' },
    kib: { type: 'string', default: '4,20,256' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '2' },
    megabytes: { type: 'string', default: '5000' },
    objects: { type: 'string', default: '1000000' },
  },
})
const seconds = Number(values.seconds)
const rounds = Number(values.rounds)

async function withBucket<T extends Target>(starting: Promise<T>): Promise<T> {
  const target = await starting
  await rateOf(target, { callers: 1, count: 1 }, (send) => send('PUT', '/bench'))
  return target
}

const peaksOf = (nodes: readonly { pid: number }[]): string =>
  nodes.map(({ pid }) => memoryMb(pid, 'peak').toFixed(0)).join(', ')

const peers = values.against.split(',')

function startPeer(name: string): Promise<Side> {
  if (name === 'minio') return startMinio()
  if (name === 'garage') return startGarage()
  if (name === 'baseline') return startBaseline()
  const [release, node = process.execPath] = name.split('@')
  if (release === LAST_RELEASE && haveRelease(release))
    return startS3Cluster(3, { cli: releaseCli(release), node })
  throw new Error(
    `--against takes minio, garage, baseline, or ${LAST_RELEASE} in a full clone, not "${name}"`,
  )
}

async function besidePeers(): Promise<Side[]> {
  const sides: Side[] = [await withBucket(startS3Cluster(3))]
  for (const name of peers) sides.push(await withBucket(startPeer(name)))
  return sides
}

const cpuMsOf = ({ nodes }: Side): number => nodes.reduce((sum, { pid }) => sum + cpuMs(pid), 0)

/** MinIO and Garage are compiled, and so get a tenth of the count. */
async function warmUp(
  sides: readonly Side[],
  count: number,
  step: (send: Send) => Promise<unknown>,
): Promise<void> {
  for (const side of sides)
    await rateOf(side, { count: side.nodes[0] instanceof NodeProcess ? count : count / 10 }, step)
}

/** The CPU time is that of all three nodes, with the background work that follows a round. */
async function compare(
  sides: readonly Side[],
  name: string,
  warmUpCount: number,
  step: (send: Send) => Promise<unknown>,
): Promise<void> {
  await warmUp(sides, warmUpCount, step)
  const measure = async (side: Side): Promise<Record<string, number>> => {
    const beforeMs = cpuMsOf(side)
    let count = 0
    const rate = await rateOf(side, { seconds }, (send) => step(send).then(() => count++))
    await quiet(QUIET_MS_MAX)
    return { [`${name}/s`]: rate, [`CPU ms per ${name}`]: (cpuMsOf(side) - beforeMs) / count }
  }
  await inTurns(sides, rounds, measure, peers)
}

async function transfer(): Promise<void> {
  const sides = await besidePeers()
  const measure = async (side: Side): Promise<Record<string, number>> => {
    const startMs = cpuMsOf(side)
    let middleMs = 0
    const { up, down } = await roundTrip(side, '/bench/large', TRANSFER_MB, async () => {
      await quiet(QUIET_MS_MAX)
      middleMs = cpuMsOf(side)
    })
    return {
      'upload, MB/s': up,
      'CPU ms per MB uploaded': (middleMs - startMs) / TRANSFER_MB,
      'download, MB/s': down,
      'CPU ms per MB downloaded': (cpuMsOf(side) - middleMs) / TRANSFER_MB,
    }
  }
  await inTurns(sides, rounds, measure, peers)
  console.log(`peak MB: ${sides.map(({ nodes }) => peaksOf(nodes)).join(' against ')}`)
}

const putOf =
  (kib: number) =>
  (send: Send): Promise<Buffer> =>
    send('PUT', `/bench/${kib}-${randomInt(20_000)}`, randomBytes(kib * 1024))

async function small(): Promise<void> {
  const sides = await besidePeers()
  const bodies = Array.from({ length: READ_OBJECTS }, () => randomBytes(4096))
  for (const side of sides)
    await rateOf(side, { count: READ_OBJECTS }, (send, at) =>
      send('PUT', `/bench/read-${at}`, bodies[at]),
    )
  const get = async (send: Send): Promise<void> => {
    const at = randomInt(READ_OBJECTS)
    if (!bodies[at]?.equals(await send('GET', `/bench/read-${at}`)))
      throw new Error(`object ${at} has other bytes than were written`)
  }
  await compare(sides, '4 KiB GET', WARM_UP.gets, get)
  for (const kib of values.kib.split(',').map(Number)) {
    const warmUpCount = Math.min(WARM_UP.puts, WARM_UP.putBytesMax / 1024 / kib)
    await compare(sides, `${kib} KiB PUT`, warmUpCount, putOf(kib))
  }
}

async function calls(): Promise<void> {
  const sides = await besidePeers()
  await warmUp(sides, WARM_UP.puts, putOf(20))
  const measure = async (side: Side): Promise<Record<string, number>> => {
    const pids = side.nodes.map(({ pid }) => pid)
    const perf = new Running({
      command: ['perf', 'stat', '-x,', '-e', 'raw_syscalls:sys_enter', '-p', `${pids}`],
    })
    await quiet(0)
    await rateOf(side, { count: COUNTED_PUTS }, putOf(20))
    await quiet(QUIET_MS_MAX)
    perf.signal('SIGINT')
    await perf.ended()
    const [, count] = /^(\d+),/m.exec(perf.stderr) ?? []
    if (count === undefined) throw new Error(`perf must print a count, but printed: ${perf.tail()}`)
    return { 'system calls per PUT': Number(count) / COUNTED_PUTS }
  }
  await inTurns(sides, rounds, measure, peers)
}

async function large(): Promise<void> {
  const cluster = await withBucket(startS3Cluster(3))
  await roundTrip(cluster, '/bench/large', Number(values.megabytes))
  console.log(
    `peak MB of the nodes for an object of ${values.megabytes} MB: ${peaksOf(cluster.nodes)}`,
  )
}

async function many(): Promise<void> {
  const keyOf = (at: number): string => `photos/2026/${`${at}`.padStart(9, '0')}.jpg`
  const body = randomBytes(100)
  const filled = async (count: number) => {
    const cluster = await withBucket(startS3Cluster(3))
    await rateOf(cluster, { count, callers: 192 }, (send, at) =>
      send('PUT', `/bench/${keyOf(at)}`, body),
    )
    return { ...cluster, count }
  }
  const sides = [await filled(Number(values.objects)), await filled(1000)] as const
  await inTurns(sides, rounds, async (side) => ({
    'PUT/s': await rateOf(side, { seconds }, (send) =>
      send('PUT', `/bench/${keyOf(randomInt(side.count))}`, body),
    ),
    'pages of 1,000/s': await rateOf(side, { seconds, callers: 3 }, (send) =>
      send('GET', `/bench?list-type=2&start-after=${keyOf(randomInt(side.count - 999))}`),
    ),
  }))
  const { state, objects } = (await sides[0].nodes[0]?.status()) ?? {}
  console.log(
    `${objects?.objects} objects take ${state?.bytes} of ${state?.bytesMax} bytes of state; peak MB: ${peaksOf(sides[0].nodes)}`,
  )
}

const PARTS = new Map(Object.entries({ transfer, small, calls, large, many }))
for (const name of positionals.length > 0 ? positionals : PARTS.keys()) {
  const part = PARTS.get(name)
  if (part === undefined) throw new Error(`"${name}" is not one of ${[...PARTS.keys()].join(', ')}`)
  await part().finally(cleanUp)
}
