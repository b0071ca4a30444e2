/**
 * The object store with a slow line and with many chunks.
 * `npx tsx bench/disks.ts [far] [upkeep] [start]` after `npm run build`. Needs root, nftables and
 * loop devices. Nothing leaves this machine.
 *
 *   far     downloads in a zone of three, with the other two members behind 20 Mbit/s and without
 *   upkeep  a node with `--chunks` chunks, in turns with one that has 1,000
 *   start   restarts of a node with as many small chunks in packs, in turns with chunks in files
 */
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { linkSync, mkdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { crc32 } from 'node:zlib'
import { CHUNK_BYTES, chunkName } from '../node/state/catalog/records.ts'
import { pathOf } from '../objects/chunks/own-copies.ts'
import {
  BLOCK_BYTES,
  BLOCKS_MAX,
  blockCountOf,
  encodeIndex,
  INDEX_BLOCKS,
} from '../objects/packs/format.ts'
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
import { cpuMs, memoryMb, quiet } from './machine.ts'
import { rateOf } from './objects/clients.ts'
import { fillCatalog } from './objects/stopped-node.ts'
import { inTurns } from './objects/turns.ts'

const ROUNDS = 5
const FILE_BYTES = 96e6
const SMALL_BYTES = 20 * 1024
const BLOB_CHUNKS = 500
/** This is long enough to include any upkeep that runs once a minute. */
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
  const endpoint = await near.door(S3_PORT)
  const path = '/bench/file'
  await raw(endpoint, keys, { method: 'PUT', path: '/bench' })
  await eventually('the sizes of the disks', async () =>
    (await leader.status()).objects?.disks.every((one) => one.capacityBytes),
  )
  limit('20mbit')
  const before = crossed()
  const startMs = performance.now()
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
    const download = beginRaw(endpoint, keys, { path })
    const fromMs = performance.now()
    download.request.end()
    let bytes = 0
    for await (const piece of await download.response) bytes += piece.length
    if (bytes !== FILE_BYTES)
      throw new Error(`the download must have ${FILE_BYTES} bytes, but has ${bytes}`)
    return { 'download, MB/s': bytes / (performance.now() - fromMs) / 1000 }
  })
  await lab.close()
}

type Storing = (folder: string, store: string, names: readonly string[]) => void

/** The files are hard links to a sparse one. */
const inFiles: Storing = (folder, store, names) => {
  const [first = '', ...others] = names.map((name) => join(folder, pathOf({ store, name })))
  for (const shard of new Set([first, ...others].map(dirname)))
    mkdirSync(shard, { recursive: true })
  writeFileSync(first, '')
  truncateSync(first, CHUNK_BYTES)
  for (const path of others) linkSync(first, path)
}

/** The pack is sparse after its index, which is all that a start reads. */
const inPack: Storing = (folder, store, names) => {
  const id = randomBytes(12).toString('hex')
  const size = SMALL_BYTES
  const entries = names.map((name, at) => ({
    name,
    size,
    block: INDEX_BLOCKS + at * blockCountOf(size),
  }))
  const path = join(folder, store, 'packs', id)
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, encodeIndex(id, entries))
  truncateSync(path, BLOCKS_MAX * BLOCK_BYTES)
}

/** Gives a stopped node objects of this size, which have `count` chunks of zeros together. */
async function addChunks(
  directory: string,
  folder: string,
  count: number,
  { size = BLOB_CHUNKS * CHUNK_BYTES, storing = inFiles } = {},
): Promise<void> {
  await fillCatalog(directory, (apply, store, member) => {
    const names: string[] = []
    const chunks = Array(Math.ceil(size / CHUNK_BYTES)).fill({
      crc: crc32(Buffer.alloc(CHUNK_BYTES)),
      holders: [member],
    })
    for (let made = 0; made < count; made += chunks.length) {
      const id = randomBytes(12).toString('hex')
      const content = { size, etag: id, modifiedMs: 0 }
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
      if (names.push(...chunks.map((_, at) => chunkName(id, at))) === BLOB_CHUNKS)
        storing(folder, store, names.splice(0))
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
  const startWith = async (count: number) => {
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
  const sides = [await startWith(Number(values.chunks)), await startWith(1000)] as const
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
  const body = randomBytes(SMALL_BYTES)
  const count = 1500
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

async function start(): Promise<void> {
  const filled = async (storing: Storing): Promise<DiskCluster> => {
    const cluster = await DiskCluster.of([
      { args: ['--dht', 'off', '--no-local', '--restore-points', 'off'] },
    ])
    const data = `${cluster.n(1).options.data}`
    await cluster.putMany(1)
    await cluster.n(1).stop()
    await addChunks(data, join(data, 'objects.d'), Number(values.chunks), {
      size: SMALL_BYTES,
      storing,
    })
    return cluster
  }
  await inTurns([await filled(inPack), await filled(inFiles)], 3, async (cluster) => {
    const node = cluster.n(1)
    const fromMs = performance.now()
    node.restart()
    await node.ready(120_000)
    const readyMs = performance.now() - fromMs
    await cluster.readAll()
    const readMs = performance.now() - fromMs
    await quiet(120_000)
    const figures = {
      'ms until ready': readyMs,
      'ms until a small file is read': readMs,
      'CPU ms with the full pass': cpuMs(node.pid),
      'peak MB': memoryMb(node.pid, 'peak'),
    }
    await node.kill()
    return figures
  })
}

const PARTS = new Map(Object.entries({ far, upkeep, start }))
for (const name of positionals.length > 0 ? positionals : PARTS.keys()) {
  const part = PARTS.get(name)
  if (part === undefined) throw new Error(`"${name}" is not one of ${[...PARTS.keys()].join(', ')}`)
  await part().finally(cleanUp)
}
