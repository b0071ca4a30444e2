/**
 * Streams blobs to and from their chunks in bounded memory. A transfer can always work on one
 * chunk, and on a few further ones while the node runs few transfers.
 */

import { crc32 } from 'node:zlib'
import { inChunks } from '../../base/in-chunks.ts'
import { invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import { returnBuffer, takeBuffer } from '../../base/spare-buffers.ts'
import type { BlobFields } from '../../node/state/catalog/changes.ts'
import type { Destination } from '../../node/state/catalog/limits.ts'
import { CHUNK_BYTES, chunkName, type Extent } from '../../node/state/catalog/records.ts'
import { appPartAt } from '../../protocol/app-storage.ts'
import { APP_BUCKET_PREFIX } from '../../protocol/objects.ts'
import { admitData, requireBlobSize } from '../admission.ts'
import { ObjectError } from '../errors.ts'
import type { ByteRange, Host } from '../host.ts'
import type { Copies } from './copies.ts'
import { PendingBlobs } from './pending-blobs.ts'
import { layoutOf, reachableIds } from './placement.ts'
import { NODE_SHARE, type Share, Shares } from './shares.ts'
import { type Spread, Spreader } from './spreader.ts'
import { TransferQueue } from './transfer-queue.ts'

export type Bytes = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

/**
 * How many further chunks one transfer may have in flight, and all transfers of a pool together.
 * Anonymous callers, users and the state of apps each have a pool (shares.ts).
 */
const AHEAD_MAX = 3
const ALL_AHEAD_MAX = 8
/**
 * How long an upload waits for the copies beyond the required ones. A copy that arrives after the
 * commit costs a read and a log entry. Under load all copies are slow, so the wait grows with the
 * time that the required ones took.
 */
const LATE_COPY_MS = { min: 20, max: 100 }
/** While a small machine runs many downloads, each reads its chunk in parts of this size. */
const SLICE_BYTES = 256 * 1024
/** A read is repeated after these pauses, because a copy may have moved or a link may be back. */
const RETRY_MS = [100, 1000, 3000]

export class Transfers {
  readonly pending: PendingBlobs
  readonly #host: Host
  readonly #copies: Copies
  readonly #spreader: Spreader
  readonly shares = new Shares()
  /** An upload holds its whole chunk in memory, so on a small machine each pool has a queue. */
  readonly #queues = new Map<string, TransferQueue>()

  constructor(host: Host, copies: Copies) {
    this.#host = host
    this.#copies = copies
    this.pending = new PendingBlobs(host)
    this.#spreader = new Spreader(host, copies)
  }

  /**
   * Writes a new blob, which stays pending until `commit` has ended. This node must have applied
   * the creation of the store. `to` is the id of the blob if that belongs to a restore point.
   */
  async write<T>(
    to: Destination | string,
    source: Bytes,
    commit: (written: BlobFields) => Promise<T>,
    share = NODE_SHARE,
  ): Promise<T> {
    const host = this.#host
    const isPoint = typeof to === 'string'
    const admit = (size: number): Promise<ReturnType<typeof admitData>> =>
      host.read((catalog) =>
        isPoint
          ? { layout: layoutOf(catalog, host), zones: 1, isAppState: false }
          : admitData(host, catalog, to, size),
      )
    // Like an app's data, a volume's must survive as many failures as the keys that name it.
    const isOfApp =
      !isPoint &&
      (to.bucket.startsWith(APP_BUCKET_PREFIX) || appPartAt(to.bucket, to.key) === 'volume')
    await admit(0)
    const { id, begun } = this.pending.begin(isPoint ? to : undefined)
    try {
      await begun
      let spreadMs = 0
      const chunks: (Spread & { readonly crc: number })[] = []
      const written = this.#pipelined(
        share,
        this.#queueOf(share),
        inChunks(source, CHUNK_BYTES, takeBuffer),
        async (bytes, index) => {
          const size = index * CHUNK_BYTES + bytes.length
          requireBlobSize(size)
          const { layout, zones, isAppState } = await admit(size)
          const file = {
            store: layout.store.id,
            ...(isAppState && { isAppState }),
            name: chunkName(id, index),
            size: bytes.length,
            crc: crc32(bytes),
          }
          const startMs = host.nowMs()
          const spread = await this.#spreader.spread(layout, file, bytes, { isOfApp, zones })
          void spread.settled.then((isUnused) => isUnused && returnBuffer(bytes))
          // If a member is beyond the LAN, slow copies are due to its link, and are no sign of
          // load.
          if (!layout.members.some((one) => one.isDistant)) spreadMs = host.nowMs() - startMs
          return { crc: file.crc, ...spread }
        },
      )
      for await (const chunk of written) chunks.push(chunk)
      await Promise.race([
        Promise.all(chunks.map(({ settled }) => settled)),
        host.sleep(Math.min(LATE_COPY_MS.max, LATE_COPY_MS.min + Math.floor(2 * spreadMs))),
      ])
      invariant(
        chunks.every(({ holders }) => holders.length > 0),
        'each chunk must have a holder before its blob is committed',
      )
      return await commit({
        blob: { id, chunks: chunks.map(({ crc, holders }) => ({ crc, holders })) },
        ...(isOfApp && { isOfApp }),
      })
    } finally {
      this.pending.end(id)
    }
  }

  /**
   * Yields a range of the concatenated extents, which are the blobs that make up an object. The
   * caller must have pinned those blobs, so that they are not freed meanwhile (pins.ts).
   */
  read(extents: readonly Extent[], range: ByteRange, share: Share): AsyncGenerator<Uint8Array> {
    const isCrowded = (): boolean =>
      this.shares.countOf(share.pool) > (this.#host.transfersMax ?? Number.POSITIVE_INFINITY)
    const ranges = chunkRanges(extents, range, () => (isCrowded() ? SLICE_BYTES : CHUNK_BYTES))
    return this.#pipelined(share, null, ranges, async (wanted) => {
      for (let attempt = 0; ; attempt++) {
        const { layout, chunk } = await this.#host.read((catalog) => ({
          layout: layoutOf(catalog, this.#host),
          chunk: catalog.chunk(wanted.name),
        }))
        if (chunk === null)
          throw new ObjectError(
            'ServiceUnavailable',
            'the object was replaced or deleted while this node was cut off; read it again',
          )
        try {
          const file = { ...chunk, store: layout.store.id }
          const bytes = await this.#copies.fetch(layout, file, wanted)
          // A view would keep the whole chunk in memory.
          return isCrowded() ? Buffer.from(bytes) : bytes
        } catch (error) {
          const pauseMs = RETRY_MS[attempt]
          if (pauseMs === undefined) throw error
          mark('transfers: a read finds no copy and is retried')
          await this.#host.sleep(pauseMs)
        }
      }
    })
  }

  /**
   * Rejects at once if a chunk of the range is only on members that are out of reach. A node that
   * is cut off would otherwise send the start of a file, and then wait for links in vain.
   */
  async requireReachable(extents: readonly Extent[], range: ByteRange): Promise<void> {
    const { layout, doubtful } = await this.#host.read((catalog) => {
      const layout = layoutOf(catalog, this.#host)
      const reachable = reachableIds(layout.members)
      const doubtful = Array.from(chunkRanges(extents, range), ({ name }) =>
        catalog.chunk(name),
      ).filter((chunk) => !chunk?.holders.some((one) => reachable.includes(one)))
      return { layout, doubtful }
    })
    // A member may have a copy that the catalog does not list yet.
    for (const chunk of doubtful) {
      if (chunk === null) continue
      await this.#copies.fetch(layout, { ...chunk, store: layout.store.id }, { start: 0, end: 0 })
    }
  }

  #queueOf({ pool }: Share): TransferQueue | null {
    const { transfersMax } = this.#host
    if (transfersMax === undefined) return null
    return this.#queues.getOrInsertComputed(pool, () => new TransferQueue(this.#host, transfersMax))
  }

  /** Yields the results of `work` in the order of the inputs. */
  async *#pipelined<In, Out>(
    share: Share,
    queue: TransferQueue | null,
    inputs: AsyncIterable<In> | Iterable<In>,
    work: (input: In, index: number) => Promise<Out>,
  ): AsyncGenerator<Out> {
    const release = this.shares.take(share)
    let leave: (() => void) | undefined
    try {
      if (queue !== null) leave = await queue.enter(share.owner)
      const running: Promise<Out>[] = []
      let index = 0
      for await (const input of inputs) {
        const result = work(input, index++)
        // A failure is thrown when its result is awaited below, or never if the transfer ends
        // first.
        result.catch(() => {})
        running.push(result)
        while (
          running.length > Math.min(AHEAD_MAX, ALL_AHEAD_MAX / this.shares.countOf(share.pool))
        )
          yield await (running.shift() as Promise<Out>)
      }
      while (running.length > 0) yield await (running.shift() as Promise<Out>)
    } finally {
      leave?.()
      release()
    }
  }
}

/**
 * Yields each chunk that overlaps a range of the concatenated extents, with the overlap. An overlap
 * above `bytesMax` comes in several parts.
 */
export function* chunkRanges(
  extents: readonly Extent[],
  range: ByteRange,
  bytesMax = (): number => CHUNK_BYTES,
): Generator<ByteRange & { readonly name: string }> {
  let offset = 0
  for (const { blob, size } of extents) {
    const end = Math.min(size, range.end - offset)
    for (let at = Math.max(0, range.start - offset); at < end;) {
      const index = Math.floor(at / CHUNK_BYTES)
      const base = index * CHUNK_BYTES
      const next = Math.min(base + CHUNK_BYTES, end, at + bytesMax())
      yield { name: chunkName(blob, index), start: at - base, end: next - base }
      at = next
    }
    offset += size
  }
}
