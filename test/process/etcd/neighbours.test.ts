// timeout: 600 s
// long
/**
 * One client's load beside another's watches, leases and reads, on real nodes.
 * `bench/neighbours.ts` measures the same loads.
 */
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Watch } from '../../../bench/neighbours/calls.ts'
import { fill } from '../../../bench/neighbours/loads.ts'
import { connect } from '../../../client/node.ts'
import { GrpcClient } from '../../support/grpc.ts'
import {
  agreed,
  cleanUp,
  eventually,
  http,
  type NodeOptions,
  type NodeProcess,
  raft,
  startCluster,
  statusOf,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const b = (text: string): Buffer => Buffer.from(text)
const under = (prefix: string) => ({ key: b(`${prefix}/`), range_end: b(`${prefix}0`) })
const first = (count: number) => ({
  key: b('k/'),
  range_end: b(`k/${String(count).padStart(8, '0')}`),
})
const opened: { close(): void }[] = []

function grpc(url: string): GrpcClient {
  const client = new GrpcClient(url)
  opened.push(client)
  return client
}

async function start(count = 1, options: NodeOptions = {}) {
  const nodes = startCluster(count, { ...options, args: ['--expect', String(count)] })
  await agreed(nodes)
  const node = nodes[0] as NodeProcess
  const url = await node.ready()
  const client = grpc(url)
  // A node closes a connection that makes no first call soon, and a fill can take longer.
  await client.ask('Maintenance/Status')
  return { nodes, node, url, client }
}

async function stop(): Promise<void> {
  for (const one of opened.splice(0)) one.close()
  await cleanUp()
}

/**
 * Watches a prefix through both APIs. The returned function waits until each watch has had `count`
 * events.
 */
async function watchBoth(
  url: string,
  prefix: string,
  from?: number,
): Promise<(count: number) => Promise<void>> {
  const etcd = await Watch.open(grpc(url), { ...under(prefix), ...{ start_revision: from } })
  const db = await connect(url.replace('http', 'ws'))
  opened.push(db)
  let events: number = 0
  let failure: unknown = null
  const options = {
    from: from ?? Number((await grpc(url).ask('KV/Range', { key: b('-') })).header.revision) + 1,
  }
  const follow = async () => {
    for await (const _ of db.watch(`${prefix}/`, options)) events++
  }
  follow().catch((error) => (failure = error.code))
  return async (count) => {
    await eventually(
      'the events',
      () =>
        failure !== null ||
        etcd.failure !== null ||
        Math.min(events, etcd.revisions.length) >= count,
    )
    assert.equal([failure, etcd.failure, events, etcd.revisions.length], [null, null, count, count])
  }
}

const watches = suite('watches and leases beside a noisy neighbour')
watches.after.each(stop)

watches('32 writers of 100 kB end no watch on other keys', async () => {
  const { url, client } = await start()
  const all = await Promise.all(Array.from({ length: 10 }, () => watchBoth(url, 'quiet')))
  const writer = async (_: unknown, at: number) => {
    for (let round = 0; round < 60; round++)
      await client.ask('KV/Put', { key: b(`loud/${at}`), value: Buffer.alloc(100_000) })
  }
  await Promise.all(Array.from({ length: 32 }, writer))
  all.push(await watchBoth(url, 'quiet', 2))
  await client.ask('KV/Put', { key: b('quiet/a') })
  for (const hasHad of all) await hasHad(1)
})

watches('a delete of 20 MB ends no watch, and its own watch gets every event', async () => {
  const { url, client } = await start()
  await fill(url, { prefix: 'loud', count: 20_000, valueBytes: 1000 })
  const quiet = await watchBoth(url, 'quiet')
  const loud = await watchBoth(url, 'loud')
  await client.ask('KV/DeleteRange', under('loud'))
  await client.ask('KV/Put', { key: b('quiet/a') })
  await quiet(1)
  await loud(20_000)
})

watches(
  'a watch resumes at a node that restarted from a snapshot, unless its own change is gone',
  async () => {
    const { node, url, client } = await start()
    const { header } = await client.ask('KV/Put', { key: b('gone/a') })
    await client.ask('KV/DeleteRange', under('gone'))
    for (let at = 0; at < 1000; at++)
      await client.ask('KV/Put', { key: b('loud'), value: Buffer.alloc(10_000) })
    assert.is(
      (
        await raft([
          'snapshot',
          'save',
          '--topic',
          TOPIC,
          '--connect',
          url.replace('http', 'ws'),
          `${temporaryDirectory()}/backup`,
        ])
      ).code,
      0,
    )
    await node.kill()
    node.restart()
    const again = await node.ready()
    const start_revision = Number(header.revision) + 1
    const quiet = await watchBoth(again, 'quiet', start_revision)
    await grpc(again).ask('KV/Put', { key: b('quiet/a') })
    await quiet(1)
    const gone = await Watch.open(grpc(again), { ...under('gone'), ...{ start_revision } })
    assert.is(await eventually('the end', () => gone.failure), 'ended as compacted')
  },
)

watches(
  'after 8 s without a quorum a watch goes on, and a lease waits one TTL for its owner',
  async () => {
    const { nodes, client } = await start(3)
    const watch = await Watch.open(client, under('held'))
    const strict = client
      .open('Watch/Watch', { hasleader: 'true' })
      .send({ create_request: under('held') })
    await strict.next()
    for (const ID of [1, 2]) {
      await client.ask('Lease/LeaseGrant', { ID, TTL: 5 })
      await client.ask('KV/Put', { key: b(`held/${ID}`), lease: ID })
    }
    for (const other of nodes.slice(1)) await other.kill()
    await sleep(8000)
    assert.is((await strict.status).message, 'etcdserver: no leader')
    nodes[1]?.restart()
    await eventually(
      'a write',
      async () => (await client.call('KV/Put', { key: b('back') })).code === 0,
    )
    assert.is((await client.ask('KV/Range', under('held'))).count, '2')
    await eventually('the end of the lease without an owner', async () => {
      await client.call('Lease/LeaseKeepAlive', { ID: 1 })
      return watch.failure !== null || watch.revisions.length > 2
    })
    assert.is(watch.failure, null)
    assert.equal(
      (await client.ask('KV/Range', under('held'))).kvs.map(
        ({ lease }: { lease: string }) => lease,
      ),
      ['1'],
    )
  },
)

watches.run()

const reads = suite<{ url: string }>('reads beside a noisy neighbour')
reads.before(async (context) => {
  const { url } = await start(1, { env: { NODE_OPTIONS: '--max-old-space-size=256' } })
  context.url = url
  await fill(context.url, { prefix: 'k', count: 1_000_000, valueBytes: 16 })
  await fill(context.url, { prefix: 'large', count: 1000, valueBytes: 100_000 })
})
reads.after(stop)

/** Sends a request, and returns its response as a paused stream of bytes, which is not decoded. */
function rawCall(url: string, method: string, message: object) {
  const stream = grpc(url).open(method)
  stream.raw.removeAllListeners('data').pause().end(stream.encode(message))
  return stream
}

/** Counts the bytes of a response. It pauses after each chunk for as long as `isSlow` says. */
async function sizeOf(response: AsyncIterable<Buffer>, isSlow = () => false): Promise<number> {
  let bytes = 0
  for await (const { length } of response) {
    bytes += length
    if (isSlow()) await sleep(length / 250)
  }
  return bytes
}

// bench/memory-limits.ts checks the node's memory while the page is unread.
reads('a page of 100 MB waits for its reader, and the node answers meanwhile', async ({ url }) => {
  const { raw, status } = rawCall(url, 'KV/Range', { ...under('large'), limit: 1000 })
  await once(raw, 'response')
  await statusOf(url)
  assert.ok((await sizeOf(raw)) > 1e8)
  assert.is((await status).code, 0)
})

reads('gets and new clients are served while 100 MB are read slowly', async ({ url }) => {
  const { raw, status } = rawCall(url, 'KV/Range', under('large'))
  await once(raw, 'response')
  let isSlow = true
  const size = sizeOf(raw, () => isSlow)
  try {
    const db = await connect(url.replace('http', 'ws'))
    opened.push(db)
    assert.ok(await db.get('k/00000001'))
  } finally {
    isSlow = false
  }
  assert.ok((await size) > 1e8)
  assert.is((await status).code, 0)
})

reads(
  'a client that reads at 2 Mbit/s for over a minute is not cut off, by gRPC or JSON',
  async ({ url }) => {
    const endMs = performance.now() + 65_000
    const isSlow = () => performance.now() < endMs
    const { raw, status } = rawCall(url, 'KV/Range', { ...under('large'), limit: 200 })
    const body = JSON.stringify({ key: btoa('large/'), range_end: btoa('large0'), limit: 548 })
    const [json] = (await once(
      request(`${url}/v3/kv/range`, { method: 'POST', agent: false }).end(body),
      'response',
    )) as [IncomingMessage]
    const sizes = await Promise.all([sizeOf(raw, isSlow), sizeOf(json, isSlow)])
    assert.equal(
      [(await status).code, json.complete, sizes.map((size) => Math.floor(size / 1e6))],
      [0, true, [20, 73]],
    )
  },
)

const inTxn = (range: object, count = 1) => ({
  success: Array(count).fill({ request_range: range }),
})
// biome-ignore format: a table
const LOADS = [
  ['128 last keys', 'KV/Txn', inTxn({ ...first(50_000), sort_order: 2, limit: 1, min_mod_revision: 1 }, 128), 5000],
  ['a sorted Range', 'KV/Range', { ...first(300_000), sort_order: 2, sort_target: 3 }, 1e7],
  ['the newest key', 'KV/Range', { ...first(1_000_000), sort_order: 2, sort_target: 2, limit: 1 }, 50],
  ['a Range in a Txn', 'KV/Txn', inTxn(first(300_000)), 1e7],
  ['a million keys in a Txn, with a heap of 256 MB', 'KV/Txn', inTxn(under('k')), 3e7],
  ['a DeleteRange', 'KV/DeleteRange', first(600_000), 10],
] as const

// bench/neighbours.ts checks how long such loads stall the node.
for (const [name, method, message, bytesMin] of LOADS) {
  reads(`${name}: it is answered in full, and so is every probe beside it`, async ({ url }) => {
    const { raw, status } = rawCall(url, method, message)
    let hasBegun = false
    raw.once('response', () => (hasBegun = true)).once('close', () => (hasBegun = true))
    const size = sizeOf(raw).catch(() => 0)
    while (!hasBegun) {
      assert.is((await http(url, '/healthz')).status, 200)
      await sleep(20)
    }
    assert.equal(await status, { code: 0, message: '' })
    assert.ok((await size) > bytesMin)
  })
}

reads('nobody sees half of a large delete', async ({ url }) => {
  const client = grpc(url)
  const count = async () =>
    Number(
      (await client.ask('KV/Range', { ...under('k'), count_only: true, serializable: true }))
        .count ?? 0,
    )
  const before = await count()
  const deleting = client.ask('KV/DeleteRange', under('k'))
  let seen = before
  while (seen === before) seen = await count()
  assert.equal([seen, Number((await deleting).deleted)], [0, before])
})

reads.run()
