/**
 * The noisy neighbour's loads and their data. Counts are those for 1M keys, and scale with
 * `--keys`; value sizes and bit rates do not.
 */
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import type { Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import type { GrpcClient } from '../../test/support/grpc.ts'
import { eventually } from '../../test/support/process/harness.ts'
import { type KeyRange, Watch, withClient, within } from './calls.ts'
import { putByGrpc, putByHttp, putByLibrary } from './large-puts.ts'
import { moveLargeObject, putAndListSmallObjects, putParallelObjects } from './objects.ts'
import { getWithoutKeepAlive } from './short-connections.ts'

/** Both are within etcd's default limits for a transaction. */
const BATCH_PUTS_MAX = 128
const BATCH_BYTES_MAX = 500_000
const FILLERS = 16
const FILL_ATTEMPTS = 10
const DESCEND = 2
const SORT_BY = { key: 0, create: 2, mod: 3 }
const UNTHROTTLED = Number.POSITIVE_INFINITY

/** The keys `prefix/00000000`, `prefix/00000001` and so on. */
export interface KeySet {
  readonly prefix: string
  readonly count: number
  readonly valueBytes: number
}

export interface Load {
  readonly kind: 'read' | 'write'
  /** Is written before the measured window. */
  readonly needs: KeySet
  /** It deletes its data, and so cannot repeat. */
  readonly runsOnce?: true
  /** It uses an API that etcd does not have. */
  readonly isOursOnly?: true
  /** Returns what it received or did. Throws if the answer is a refusal, or incomplete. */
  run(client: GrpcClient, url: string): Promise<string>
}

const keyAt = (prefix: string, at: number) => Buffer.from(`${prefix}/${`${at}`.padStart(8, '0')}`)

function rangeOf({ prefix, count }: KeySet): Required<KeyRange> {
  return { key: keyAt(prefix, 0), range_end: keyAt(prefix, count) }
}

/**
 * Writes the keys in large transactions. It retries, because filling may itself cause an election.
 */
export async function fill(url: string, { prefix, count, valueBytes }: KeySet): Promise<void> {
  const value = Buffer.alloc(valueBytes, 'v')
  const batch = Math.min(BATCH_PUTS_MAX, Math.floor(BATCH_BYTES_MAX / valueBytes))
  const write = async (client: GrpcClient, filler: number): Promise<void> => {
    for (let first = filler * batch; first < count; first += FILLERS * batch) {
      const success = Array.from({ length: Math.min(batch, count - first) }, (_, at) => ({
        request_put: { key: keyAt(prefix, first + at), value },
      }))
      for (let attempt = 1; ; attempt++) {
        const { code, message } = await within(60_000, 'fill', client.call('KV/Txn', { success }))
        if (code === 0) break
        if (attempt === FILL_ATTEMPTS) throw new Error(`fill: gRPC status ${code} ${message}`)
        await sleep(1000)
      }
    }
  }
  await withClient(url, (client) =>
    Promise.all(Array.from({ length: FILLERS }, (_, filler) => write(client, filler))),
  )
}

/**
 * Counts the bytes of a response until it ends or breaks. While this sleeps, flow control holds the
 * sender back.
 */
async function countBytes(response: Readable, mbitPerSecond: number): Promise<number> {
  let bytes = 0
  let dueMs = 0
  try {
    for await (const { length } of response as AsyncIterable<Buffer>) {
      bytes += length
      // It makes up for a late timer, but a pause of the sender earns no burst.
      dueMs = Math.max(dueMs, performance.now() - 20) + (length * 8) / (mbitPerSecond * 1000)
      if (dueMs > performance.now()) await sleep(dueMs - performance.now())
    }
  } catch {
    // The caller sees that the response is incomplete, and reports how far it got.
  }
  return bytes
}

/** Responses are not decoded, so their size is the only check of their content. */
function checkedSize(bytes: number, { prefix, count, valueBytes }: KeySet): string {
  const bytesMin = count * (keyAt(prefix, 0).length + valueBytes)
  if (bytes < bytesMin) throw new Error(`got ${bytes} bytes of at least ${bytesMin}`)
  return bytes < 1e5 ? `${bytes} B` : `${(bytes / 1e6).toFixed(1)} MB`
}

function grpcRead(
  method: string,
  message: object,
  expected: KeySet,
  mbitPerSecond = UNTHROTTLED,
): Load['run'] {
  return async (client) => {
    const stream = client.open(method)
    // This removes the test client's decoder.
    stream.raw.removeAllListeners('data').end(stream.encode(message))
    const bytes = await countBytes(stream.raw, mbitPerSecond)
    const { code, message: reason } = await stream.status
    if (code !== 0)
      throw new Error(`gRPC status ${code} after ${bytes} bytes: ${reason || 'cut off'}`)
    return checkedSize(bytes, expected)
  }
}

function jsonRead(keys: KeySet, mbitPerSecond: number): Load['run'] {
  return async (_, url) => {
    const { key, range_end } = rangeOf(keys)
    const body = { key: key.toString('base64'), range_end: range_end.toString('base64') }
    const asked = request(`${url}/v3/kv/range`, { method: 'POST', agent: false })
    asked.on('error', () => {}).end(JSON.stringify(body))
    const [response] = (await once(asked, 'response')) as [IncomingMessage]
    const bytes = await countBytes(response, mbitPerSecond)
    if (response.statusCode !== 200) throw new Error(`HTTP status ${response.statusCode}`)
    if (!response.complete) throw new Error(`cut off after ${bytes} bytes`)
    return checkedSize(bytes, keys)
  }
}

async function deleteAll(client: GrpcClient, keys: KeySet): Promise<string> {
  const { deleted = 0 } = await client.ask('KV/DeleteRange', rangeOf(keys))
  if (Number(deleted) !== keys.count) throw new Error(`deleted ${deleted} of ${keys.count} keys`)
  return `${deleted} keys`
}

async function deleteWatched(client: GrpcClient, keys: KeySet): Promise<string> {
  const watch = await Watch.open(client, rangeOf(keys))
  await deleteAll(client, keys)
  const got = () => `${watch.revisions.length} of ${keys.count} events`
  await eventually(got, () => watch.failure !== null || watch.revisions.length === keys.count)
  if (watch.failure !== null) throw new Error(`its watch ${watch.failure} after ${got()}`)
  return got()
}

/** The keys that the cluster always holds, and the loads in the order in which they run. */
export function workload(keys: number): { small: KeySet; loads: Readonly<Record<string, Load>> } {
  const scaled = (count: number) => Math.ceil((count * keys) / 1e6)
  // A Range of 1M of these is about 90 MB, below the response limit of 128 MiB.
  const small = { prefix: 'small', count: keys, valueBytes: 64 }
  const large = { prefix: 'large', count: scaled(1000), valueBytes: 100_000 }
  const watched = { prefix: 'watched', count: scaled(20_000), valueBytes: 1000 }
  const first = (count: number, set: KeySet) => ({ ...set, count: scaled(count) })
  const many = first(300_000, small)
  const descending = (set: KeySet, by: keyof typeof SORT_BY, limit = 0) => ({
    ...rangeOf(set),
    sort_order: DESCEND,
    sort_target: SORT_BY[by],
    limit,
  })
  const lastKeys = Array<object>(128).fill(descending(first(60_000, small), 'key', 1))
  // A filter makes each range scan all of its keys.
  const lastFiltered = lastKeys.map((range) => ({ ...range, min_mod_revision: 1 }))
  const read = (needs: KeySet, run: Load['run']): Load => ({ kind: 'read', needs, run })
  const txn = (ranges: readonly object[], expected: KeySet) =>
    grpcRead('KV/Txn', { success: ranges.map((range) => ({ request_range: range })) }, expected)
  const slow = (set: KeySet, mbitPerSecond: number) =>
    grpcRead('KV/Range', rangeOf(set), set, mbitPerSecond)
  // biome-ignore format: a table
  const loads: Record<string, Load> = {
    'last-keys': read(small, txn(lastKeys, { ...small, count: lastKeys.length })),
    'last-filtered': read(small, txn(lastFiltered, { ...small, count: lastKeys.length })),
    'newest-key': read(small, grpcRead('KV/Range', descending(many, 'create', 1), { ...small, count: 1 })),
    'sorted-range': read(small, grpcRead('KV/Range', descending(many, 'mod'), many)),
    'txn-range': read(small, txn([rangeOf(many)], many)),
    'txn-range-all': read(small, txn([rangeOf(small)], small)),
    'slow-20mbit': read(large, slow(large, 20)),
    'slow-2mbit': read(large, slow(first(200, large), 2)),
    // In base64 these values are 73 MB.
    'slow-json': read(large, jsonRead(first(548, large), 100)),
    'large-page': read(large, grpcRead('KV/Range', { ...rangeOf(large), limit: large.count }, large)),
    connections: read(small, (_, url) => getWithoutKeepAlive(url, keyAt(small.prefix, 0), scaled(40))),
    'large-puts': { kind: 'write', needs: small, run: (client) => putByGrpc(client, scaled(10)) },
    'native-puts': { kind: 'write', needs: small, isOursOnly: true, run: (_, url) => putByLibrary(url, scaled(10)) },
    'http-puts': { kind: 'write', needs: small, isOursOnly: true, run: (_, url) => putByHttp(url, scaled(10)) },
    's3-large': { kind: 'write', needs: small, isOursOnly: true, run: (_, url) => moveLargeObject(url, scaled(256)) },
    's3-parallel': { kind: 'write', needs: small, isOursOnly: true, run: (_, url) => putParallelObjects(url) },
    's3-small': { kind: 'write', needs: small, isOursOnly: true, run: (_, url) => putAndListSmallObjects(url) },
    'delete-prefix': { kind: 'write', needs: watched, runsOnce: true, run: (client) => deleteWatched(client, watched) },
    // It comes last, because the other loads need the keys that it deletes.
    'delete-range': { kind: 'write', needs: small, runsOnce: true, run: (client) => deleteAll(client, many) },
  }
  return { small, loads }
}
