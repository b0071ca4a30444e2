/**
 * Reads chunks for `undo` and `backup`. To a client, each restore point is one blob with a snapshot
 * file. If it is stored as segments, the chunks of that blob are assembled here.
 */
import { hash as hashOf } from 'node:crypto'
import { inParallel } from '../../base/in-parallel.ts'
import {
  blobOf,
  CHUNK_BYTES,
  type Chunk,
  chunkName,
  chunksOfExtent,
  type Extent,
  KEYS,
  type Point,
} from '../../node/state/catalog/records.ts'
import { type Layout, layoutOf } from '../chunks/placement.ts'
import { ObjectError } from '../errors.ts'
import type { Host } from '../host.ts'
import { type RowRange, rowsIn } from '../segments/rows.ts'
import {
  decodeIndex,
  framed,
  framedSize,
  PARALLEL_SEGMENTS,
  type Segment,
  type SegmentIndex,
} from '../segments/segment-index.ts'
import type { ObjectStore } from '../store.ts'
import { pointGone } from './changing.ts'

export class ChunkReader {
  readonly #store: ObjectStore
  /** The index of the point that was read last. */
  #last: (SegmentIndex & { readonly blob: string }) | null = null

  constructor(store: ObjectStore) {
    this.#store = store
  }

  async read(name: string): Promise<Uint8Array> {
    const store = this.#store
    const blob = blobOf(name)
    const stored = await this.#stored(blob)
    if (stored?.snapshotBytes === undefined) return fetchChunk(store, name)
    const chunks = chunksOfExtent({ blob, size: stored.snapshotBytes })
    const at = chunks.findIndex((one) => one.name === name)
    if (at < 0) throw pointGone()
    const chunk = new Uint8Array(chunks[at]?.size ?? 0)
    const parts = overlapping(await this.#segments(blob, stored.size), at * CHUNK_BYTES)
    await inParallel(parts, PARALLEL_SEGMENTS, async ([segment, offset]) => {
      const bytes = framed(segment, await fetchChunk(store, chunkName(segment.id, 0)))
      chunk.set(bytes.subarray(Math.max(0, -offset), chunk.length - offset), Math.max(0, offset))
    })
    return chunk
  }

  /**
   * Reads only the segments that are needed to find the wanted keys or catalog entries, so the cost
   * does not grow with the state.
   */
  async rows(blob: string, range: RowRange): Promise<Uint8Array> {
    const stored = await this.#stored(blob)
    if (stored?.snapshotBytes === undefined) throw pointGone()
    return rowsIn(await this.#segments(blob, stored.size), range, async ({ id, size, hash }) => {
      const content = await fetchChunk(this.#store, chunkName(id, 0))
      // The snapshot's own checksums are chained from its start, so a single segment is checked
      // against its hash in the index instead.
      if (content.length === size && hashOf('sha256', content) === hash) return content
      throw new ObjectError('BadDigest', `segment ${id} does not match the index of its point`)
    })
  }

  #stored(blob: string): Promise<Point['stored']> {
    return this.#store.host.read((catalog) => {
      // The blob of a removed restore point stays for a while. It holds the index of the segments,
      // which a client must not get in place of a snapshot.
      if (catalog.has(KEYS.garbage(blob))) throw pointGone()
      return catalog.point(blob)?.stored
    })
  }

  async #segments(blob: string, size: number): Promise<readonly Segment[]> {
    if (this.#last?.blob !== blob)
      this.#last = { blob, ...(await readIndex(this.#store, { blob, size })) }
    return this.#last.segments
  }
}

/** Yields the segments of the chunk that begins at `start`, each with its offset from there. */
function* overlapping(segments: readonly Segment[], start: number): Generator<[Segment, number]> {
  let offset = -start
  for (const segment of segments) {
    if (offset >= CHUNK_BYTES) return
    const size = framedSize([segment])
    if (offset + size > 0) yield [segment, offset]
    offset += size
  }
}

export async function readIndex(store: ObjectStore, blob: Extent): Promise<SegmentIndex> {
  const chunks = chunksOfExtent(blob).map(({ name }) => fetchChunk(store, name))
  return decodeIndex(Buffer.concat(await Promise.all(chunks)))
}

export function findChunk(
  host: Host,
  name: string,
): Promise<{ layout: Layout; file: Chunk & { store: string } }> {
  return host.read((catalog) => {
    const chunk = catalog.chunk(name)
    const layout = layoutOf(catalog, host)
    if (chunk === null) throw pointGone()
    return { layout, file: { ...chunk, store: layout.store.id } }
  })
}

async function fetchChunk({ host, copies }: ObjectStore, name: string): Promise<Uint8Array> {
  const { layout, file } = await findChunk(host, name)
  return copies
    .fetch(layout, file, { start: 0, end: file.size })
    .catch(({ code, message, body }: ObjectError) => {
      throw new ObjectError(code, message, { ...body, chunkLost: true })
    })
}
