/**
 * The object store with a slow line and with many chunks. `npx tsx bench/disks.ts [far] [upkeep]`
 * after `npm run build`. Needs root, nftables and loop devices. Nothing leaves this machine.
 *
 *   far     downloads in a zone of three, with the other two members behind 20 Mbit/s and without
 *   upkeep  a node with `--chunks` chunks, in turns with one that has 1,000
 */
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { linkSync, mkdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { crc32 } from 'node:zlib'
import { CHUNK_BYTES, chunkName } from '../objects/catalog/records.ts'
import { pathOf } from '../objects/chunks/own-copies.ts'
import { S3_PORT } from '../options/config.ts'
import { Disk } from '../test/process/objects/soak-disk.ts'
import { DiskCluster } from '../test/support/process/disk-cluster.ts'
import { cleanUp, eventually } from '../test/support/process/harness.ts'
import { leading } from '../test/support/process/leading.ts'
import { createNatLab, type NatHost } from '../test/support/process/nat-lab.ts'
import {
  addUser,
  asAdmin,
  beginRaw,
  type Credentials,
  endpointOf,
  raw,
} from '../test/support/process/s3-cluster.ts'
import { cpuMs, quiet } from './machine.ts'
import { rateOf } from './objects/clients.ts'
import { fillCatalog } from './objects/stopped-node.ts'
import { inTurns } from './objects/turns.ts'

const ROUNDS = 5
const FILE_BYTES = 96e6
const BLOB_CHUNKS = 500
/** This is longer than the minute after which 0.3.0 listed all files. */
const IDLE_MS = 70_000

process.env.RAFT_P2P_DHT = 'private'
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { chunks: { type: 'string', default: '1000000' } },
})

function run([file = '', ...args]: readonly string[]): string {
  return execFileSync(file, args, { encoding: 'utf8' })
}

async function far(): Promise<void> {
  const lab = await createNatLab(['keep', 'keep'])
  const [near, other] = lab.hosts as [NatHost, NatHost]
  const machines = [near, near.addNeighbour(), near.addNeighbour(), other, other.addNeighbour()]
  const nodes = machines.map((one, at) =>
    one.start({
      args: ['--expect', '5', '--zone', at < 3 ? 'near' : 'far', '--s3', `127.0.0.1:${S3_PORT}`],
    }),
  )
  const limit = (rate: string): void => {
    for (const [prefix, device] of [
      [lab.internetPrefix, 'v1'],
      [other.routerPrefix, 'wan'],
    ] as const)
      run([
        ...prefix,
        ...`tc qdisc replace dev ${device} root tbf rate ${rate} burst 128kb latency 50ms`.split(
          ' ',
        ),
      ])
  }
  const crossed = (): number =>
    Number(run([...other.routerPrefix, 'cat', '/sys/class/net/wan/statistics/rx_bytes']))
  const leader = await leading(nodes)
  const keys = await asAdmin(leader, (admin) =>
    addUser(admin, 'bench', { write: [{ bucket: '*' }] }),
  )
  const [endpoint, path] = [await near.door(S3_PORT), '/bench/file']
  await raw(endpoint, keys, { method: 'PUT', path: '/bench' })
  await eventually('the sizes of the disks', async () =>
    (await leader.status()).objects?.disks.every((one) => one.capacityBytes),
  )
  limit('20mbit')
  const [before, startMs] = [crossed(), performance.now()]
  const { status } = await raw(endpoint, keys, {
    method: 'PUT',
    path,
    body: randomBytes(FILE_BYTES),
  })
  if (status !== 200) throw new Error(`the upload got the status ${status}`)
  const uploadMs = performance.now() - startMs
  await eventually(
    'copies in both zones',
    () =>
      sleep(1000).then(async () =>
        (await leader.status()).zones?.every((one) => one.waitingBytes === 0),
      ),
    600_000,
  )
  await sleep(5000)
  console.log(
    `upload: ${(FILE_BYTES / uploadMs / 1000).toFixed(0)} MB/s; ${((crossed() - before) / FILE_BYTES).toFixed(2)} times its size crossed the line, with all headers`,
  )
  await inTurns(['20mbit', '10gbit'], ROUNDS, async (rate) => {
    limit(rate)
    const [download, fromMs] = [beginRaw(endpoint, keys, { path }), performance.now()]
    download.request.end()
    let bytes = 0
    for await (const piece of await download.response) bytes += piece.length
    if (bytes !== FILE_BYTES)
      throw new Error(`the download must have ${FILE_BYTES} bytes, but has ${bytes}`)
    return { 'download, MB/s': bytes / (performance.now() - fromMs) / 1000 }
  })
  await lab.close()
}

/** Gives a stopped node objects whose chunks are hard links to sparse files of zeros. */
async function addChunks(directory: string, folder: string, count: number): Promise<void> {
  await fillCatalog(directory, (apply, store, member) => {
    const chunks = Array(BLOB_CHUNKS).fill({
      crc: crc32(Buffer.alloc(CHUNK_BYTES)),
      holders: [member],
    })
    for (let made = 0; made < count; made += BLOB_CHUNKS) {
      const id = randomBytes(12).toString('hex')
      const content = { size: BLOB_CHUNKS * CHUNK_BYTES, etag: id, modifiedMs: 0 }
      apply({ type: 'beginBlob', blob: id, writer: 1 })
      apply({
        type: 'putBlob',
        bucket: 'bucket',
        key: id,
        condition: {},
        attributes: { headers: [] },
        content,
        blob: { id, chunks },
      })
      const [first = '', ...others] = chunks.map((_, at) =>
        join(folder, pathOf({ store, name: chunkName(id, at) })),
      )
      mkdirSync(dirname(first), { recursive: true })
      writeFileSync(first, '')
      truncateSync(first, CHUNK_BYTES)
      for (const path of others) linkSync(first, path)
    }
  })
}

/** Returns the number of reads and writes that have reached the block device. */
function requestsTo({ path }: Disk): number {
  const { dev } = statSync(path)
  const fields = readFileSync(`/sys/dev/block/${dev >> 8}:${dev & 255}/stat`, 'utf8')
    .trim()
    .split(/\s+/)
  return Number(fields[0]) + Number(fields[4])
}

async function upkeep(): Promise<void> {
  const start = async (count: number) => {
    const disk = new Disk(8e9)
    const cluster = await DiskCluster.of([
      { args: ['--objects-dir', disk.path, '--dht', 'off', '--no-local'] },
    ])
    const node = cluster.n(1)
    await cluster.until(({ room }) => room?.bytes)
    await node.stop()
    await addChunks(`${node.options.data}`, disk.path, count)
    node.restart()
    await node.ready(120_000)
    await cluster.run('files resume-collection')
    await cluster.until(({ chunks, missingCopies }) => chunks === count && missingCopies === 0)
    return {
      count,
      disk,
      node,
      endpoints: [await endpointOf(node)],
      credentials: cluster.credentials as Credentials,
    }
  }
  const sides = [await start(Number(values.chunks)), await start(1000)] as const
  await sleep(30_000)
  await quiet(60_000)
  for (const { disk } of sides) run(['sync', '--file-system', disk.path])
  const before = sides.map(({ disk, node }) => [requestsTo(disk), cpuMs(node.pid)] as const)
  await sleep(IDLE_MS)
  for (const [at, { count, disk, node }] of sides.entries()) {
    const [requests, ms] = before[at] ?? [0, 0]
    console.log(
      `idle with ${count} chunks: ${requestsTo(disk) - requests} requests to the disk and ${(cpuMs(node.pid) - ms).toFixed(0)} ms of CPU time in ${IDLE_MS / 1000} s`,
    )
  }
  const [body, count] = [randomBytes(20 * 1024), 1500]
  await inTurns(sides, ROUNDS, async (side) => {
    const fromMs = cpuMs(side.node.pid)
    const rate = await rateOf(side, { count }, (send, at) =>
      send('PUT', `/bucket/${at % 100}`, body),
    )
    await sleep(3000)
    return {
      'PUT/s': rate,
      'µs of CPU time for a PUT, with its upkeep': (1000 * (cpuMs(side.node.pid) - fromMs)) / count,
    }
  })
  for (const { node, disk } of sides) await node.kill().then(() => disk.destroy())
}

const PARTS = new Map(Object.entries({ far, upkeep }))
for (const name of positionals.length > 0 ? positionals : PARTS.keys()) {
  const part = PARTS.get(name)
  if (part === undefined) throw new Error(`"${name}" is not one of ${[...PARTS.keys()].join(', ')}`)
  await part().finally(cleanUp)
}
