// timeout: 400 s
// long
/**
 * Objects on three nodes through a full disk, flipped bits, a replaced machine and a slow reader.
 * `npm run soak:objects` mixes such faults at random.
 */
import { randomBytes } from 'node:crypto'
import { appendFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CHUNK_BYTES } from '../../../node/state/catalog/records.ts'
import { flipBit, readIfPresent } from '../../support/process/chunk-damage.ts'
import {
  agreed,
  cleanUp,
  eventually,
  leaderOf,
  type NodeOptions,
  type NodeProcess,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { mountDisk } from '../../support/process/mount-disk.ts'
import {
  addUser,
  asAdmin,
  beginRaw,
  type Credentials,
  chunkFilesOf,
  endpointOf,
  type RawRequest,
  raw,
  startS3Node,
} from '../../support/process/s3-cluster.ts'

const faults = suite('objects through faults')
const DISK_BYTES = 600e6
/** The nodes share this disk. */
const place = temporaryDirectory()
const unmount = mountDisk(place, DISK_BYTES)
const BODY = randomBytes(2.5 * CHUNK_BYTES)
const CHUNKS = [0, 1, 2].map((at) => BODY.subarray(at * CHUNK_BYTES, (at + 1) * CHUNK_BYTES))
let nodes: [NodeProcess, NodeProcess, NodeProcess]
let credentials: Credentials

function start(name: string, args: NodeOptions['args'] = []): Promise<NodeProcess> {
  const env = { RAFT_P2P_DATA_ROOT: place }
  return startS3Node({ data: join(place, name), env, args: ['--name', name, ...args] })
}

/** Repeats the request while it gets 503, as during an election on a busy machine. */
function send(node: NodeProcess, request: RawRequest): ReturnType<typeof raw> {
  return eventually(`an answer other than 503 for ${request.path}`, async () => {
    const answer = await raw(await endpointOf(node), credentials, request)
    return answer.status !== 503 && answer
  })
}

async function put(key: string, body: Buffer): Promise<void> {
  const answer = await send(nodes[0], { method: 'PUT', path: `/bucket/${key}`, body })
  assert.is(answer.status, 200, `${answer.body}`)
}

async function remove(key: string): Promise<void> {
  assert.is((await send(nodes[0], { method: 'DELETE', path: `/bucket/${key}` })).status, 204)
}

async function assertWhole(node: NodeProcess): Promise<void> {
  const { status, body } = await send(node, { path: '/bucket/kept' })
  assert.ok(body.equals(BODY), `${status} with ${body.length} bytes`)
}

/** Waits until each node has the chunks of BODY and no other file, and the catalog lists them. */
async function untilOnlyGoodCopies(): Promise<void> {
  const isRight = (node: NodeProcess): boolean => {
    const files = chunkFilesOf(node).map(readIfPresent)
    return files.length === CHUNKS.length && CHUNKS.every((chunk, at) => files[at]?.equals(chunk))
  }
  await eventually(
    () => `three good copies; there are\n${nodes.flatMap(chunkFilesOf).join('\n')}`,
    async () => nodes.every(isRight) && (await nodes[0].status()).objects?.missingCopies === 0,
    60_000,
  )
}

faults.before(async () => {
  nodes = await Promise.all([start('n1'), start('n2'), start('n3')])
  credentials = await asAdmin(await leaderOf(nodes), (admin) =>
    addUser(admin, 'tester', { write: [{ bucket: '*' }] }),
  )
  await send(nodes[0], { method: 'PUT', path: '/bucket' })
  await put('kept', BODY)
  await untilOnlyGoodCopies()
})
// Every test counts chunk files, so a failed one must not leave its objects.
faults.after.each(async () => {
  for (const key of ['later', 'film', 'marker']) await remove(key)
})
faults.after(async () => {
  unmount?.()
  await cleanUp()
})

const onSmallDisk = unmount === null ? faults.skip : faults
onSmallDisk('a full disk gets 507, and leaves the old object whole and no chunk over', async () => {
  // Only the upload's first chunks fit.
  const roomBytes = await eventually(
    'the room',
    async () => (await nodes[0].status()).objects?.room?.bytes,
  )
  const filler = join(place, 'filler')
  const zeros = Buffer.alloc(1e6)
  const fillerBytes = roomBytes - 4.5 * CHUNK_BYTES
  const body = randomBytes(4 * CHUNK_BYTES)
  try {
    for (let bytes = 0; bytes < fillerBytes; bytes += zeros.length) appendFileSync(filler, zeros)
    const refused = await send(nodes[1], { method: 'PUT', path: '/bucket/kept', body })
    assert.equal([refused.status, refused.code], [507, 'InsufficientStorage'])
    for (const node of nodes) await assertWhole(node)
    await untilOnlyGoodCopies()
  } finally {
    rmSync(filler, { force: true })
  }
  // A little room was left all along, so only a large figure shows that the reports are new.
  const isRoomy = async () => ((await nodes[0].status()).objects?.room?.bytes ?? 0) > roomBytes / 2
  await eventually('room again', isRoomy)
  await put('later', body)
  await remove('later')
  await untilOnlyGoodCopies()
})

faults('a node with flipped bits serves the right bytes, and repairs its copies', async () => {
  const [node] = nodes
  const [first, ...others] = chunkFilesOf(node) as [string, ...string[]]
  assert.ok(flipBit(first, 1000))
  const range = await send(node, { path: '/bucket/kept', headers: { range: 'bytes=990-1009' } })
  assert.equal(range.body, BODY.subarray(990, 1010))
  for (const path of others) assert.ok(flipBit(path, 1000))
  await assertWhole(node)
  await untilOnlyGoodCopies()
})

faults('a chunk that is damaged on all nodes is not served, and no copy is deleted', async () => {
  const paths = nodes.map((node) => chunkFilesOf(node)[0] as string)
  for (const path of paths) assert.ok(flipBit(path, 0))
  try {
    const { status, code } = await raw(await endpointOf(nodes[1]), credentials, {
      path: '/bucket/kept',
    })
    assert.equal([status, code], [503, 'ServiceUnavailable'])
    await eventually(
      'the status to count the chunk',
      async () => (await nodes[0].status()).objects?.unreadableChunks === 1,
    )
  } finally {
    assert.ok(flipBit(paths[0] as string, 0), 'the damaged file is still there')
  }
  await assertWhole(nodes[1])
  await untilOnlyGoodCopies()
})

faults('a slow download survives the deletion of its object, whose chunks go then', async () => {
  // This is more than the sockets and the node's read-ahead hold.
  const body = randomBytes(16 * CHUNK_BYTES)
  await put('film', body)
  const leader = await leaderOf(nodes)
  const follower = nodes.find((node) => node !== leader) as NodeProcess
  const download = await eventually('the head of the download', async () => {
    const request = { path: '/bucket/film' }
    const begun = beginRaw(await endpointOf(follower), credentials, request)
    begun.request.end()
    const response = await begun.response
    return response.statusCode === 200 ? response : void response.resume()
  })
  await remove('film')
  // When the chunk of this later object has gone, those of the first were due too.
  const marker = randomBytes(100_000)
  const markers = (): string[] =>
    nodes.flatMap(chunkFilesOf).filter((path) => readIfPresent(path)?.length === marker.length)
  await put('marker', marker)
  assert.ok(markers().length >= 2)
  await remove('marker')
  await eventually('the chunk of the marker to go', () => markers().length === 0)
  assert.is((await send(follower, { path: '/bucket/film' })).code, 'NoSuchKey')
  assert.ok((await buffer(download)).equals(body))
  await untilOnlyGoodCopies()
})

faults('a machine that replaces a lost one gets its copies without any read', async () => {
  const [n1, n2, n3] = nodes
  await n3.kill()
  rmSync(n3.options.data as string, { recursive: true })
  await eventually('the removal of n3', async () => {
    await raft(['members', 'remove', 'n3', '--yes', '--data', n1.options.data as string])
    return (await n1.status()).members.length === 2
  })
  nodes = [n1, n2, await start('n4')]
  await agreed(nodes)
  await untilOnlyGoodCopies()
  await assertWhole(nodes[2])
})

faults('scrubbing repairs a flipped bit that nobody reads', async () => {
  await nodes[1].stop()
  nodes[1] = await start('n2', ['--scrub-interval', '1s'])
  await agreed(nodes)
  assert.ok(flipBit(chunkFilesOf(nodes[1])[0] as string, 77))
  await untilOnlyGoodCopies()
})

faults.run()
