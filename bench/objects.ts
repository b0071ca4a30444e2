/**
 * The object store on three nodes. `npx tsx bench/objects.ts [transfer] [small] [large]
 * [many]` after `npm run build`. The DHT is private: nothing leaves this machine.
 *
 *   transfer an object of 256 MB, in turns with Garage
 *   small    small objects, in turns with Garage
 *   large    each node's peak memory for one object of `--megabytes`
 *   many     a cluster with `--objects` objects, in turns with one that has 1,000
 */
import { randomBytes, randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import { cleanUp } from '../test/support/process/harness.ts'
import { startS3Cluster } from '../test/support/process/s3-cluster.ts'
import { memoryMb, quiet } from './machine.ts'
import { rateOf, roundTrip, type Send, type Target } from './objects/clients.ts'
import { startGarage } from './objects/garage.ts'
import { inTurns, QUIET_MS_MAX } from './objects/turns.ts'

const READ_OBJECTS = 200
/** Three nodes that share two cores need this long until V8 has compiled the path of a GET. */
const WARM_UP_SECONDS = 10

process.env.RAFT_P2P_DHT = 'private'
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '2' },
    megabytes: { type: 'string', default: '5000' },
    objects: { type: 'string', default: '1000000' },
  },
})
const [seconds, rounds] = [Number(values.seconds), Number(values.rounds)]

async function withBucket<T extends Target>(starting: Promise<T>): Promise<T> {
  const target = await starting
  await rateOf(target, { callers: 1, count: 1 }, (send) => send('PUT', '/bench'))
  return target
}

const peaksOf = (nodes: readonly { pid: number }[]): string =>
  nodes.map(({ pid }) => memoryMb(pid, 'peak').toFixed(0)).join(', ')

async function besideGarage() {
  return [await withBucket(startS3Cluster(3)), await withBucket(startGarage())] as const
}

async function transfer(): Promise<void> {
  const sides = await besideGarage()
  await inTurns<Target>(sides, rounds, async (side) => {
    const { up, down } = await roundTrip(side, '/bench/large', 256, () => quiet(QUIET_MS_MAX))
    return { 'upload, MB/s': up, 'download, MB/s': down }
  })
  console.log(`peak MB: ${sides.map(({ nodes }) => peaksOf(nodes)).join(' against ')}`)
}

async function small(): Promise<void> {
  const sides = await besideGarage()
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
  for (const side of sides) await rateOf(side, { seconds: WARM_UP_SECONDS }, get)
  await inTurns<Target>(sides, rounds, async (side) => ({
    '4 KiB GET/s': await rateOf(side, { seconds }, get),
  }))
  // Only the first size is stored inline.
  for (const kib of [4, 20, 256]) {
    await inTurns<Target>(sides, rounds, async (side) => ({
      [`${kib} KiB PUT/s`]: await rateOf(side, { seconds }, (send) =>
        send('PUT', `/bench/${kib}-${randomInt(20_000)}`, randomBytes(kib * 1024)),
      ),
    }))
  }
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

const PARTS = new Map(Object.entries({ transfer, small, large, many }))
for (const name of positionals.length > 0 ? positionals : PARTS.keys()) {
  const part = PARTS.get(name)
  if (part === undefined) throw new Error(`"${name}" is not one of ${[...PARTS.keys()].join(', ')}`)
  await part().finally(cleanUp)
}
