/**
 * Applies the changes of blobs and their chunks. Pure. A blob passes through these states, and only
 * a kept one can go back:
 *
 *   state        rows                     begins with
 *   pending      pending                  `beginBlob`, before any chunk is written
 *   referenced   chunks                   the PUT of an object or part
 *   kept         chunks, kept             the end of its last reference, if restore points need it
 *   garbage      chunks, garbage          the end of its last reference or restore point
 *   unknown      none                     `freeBlobs`, or `abandonBlobs` for a pending blob
 *
 * A blob that holds a segment of a restore point's snapshot goes straight from pending to kept.
 *
 * Nodes delete the files of unknown blobs. That needs no grace period, because a PUT of a blob that
 * is not pending is refused.
 */
import { invariant } from '../../../base/pure/assert.ts'
import { mark } from '../../../base/pure/marks.ts'
import { Pace, type Sliced } from '../../../base/pure/slices.ts'
import { encodeMessage } from '../../../protocol/objects.ts'
import type { Catalog } from './catalog.ts'
import type { BlobFields, Change, Outcome } from './changes.ts'
import {
  CHUNK_BYTES,
  type Chunk,
  chunkName,
  type Extent,
  encodeChunk,
  KEYS,
  type KeptBlob,
} from './records.ts'
import { addTo, updateStore } from './rows.ts'

/**
 * One change frees at most this many chunks, so that other writes do not wait long. The rest stays
 * garbage.
 */
const FREED_CHUNKS_MAX = 2048

export function beginBlob(
  catalog: Catalog,
  { blob, spares = [], writer }: Change<'beginBlob'>,
): Outcome {
  const blobs = [blob, ...spares]
  const row = encodeMessage(writer)
  const isTaken = (one: string): boolean =>
    catalog.chunks(one, '', 1).length > 0 || catalog.has(KEYS.garbage(one))
  if (blobs.some(isTaken)) return 'malformed'
  for (const one of blobs) catalog.table.set(KEYS.pending(one), row)
  return 'done'
}

export function abandonBlobs(catalog: Catalog, { blobs }: Change<'abandonBlobs'>): Outcome {
  for (const blob of blobs) catalog.table.delete(KEYS.pending(blob))
  addTo(catalog, KEYS.chunkChanges, 1)
  return 'done'
}

/** Gives a pending blob its first reference. Any outcome but `done` changes nothing. */
export function* commitBlob(
  catalog: Catalog,
  { blob: { id, chunks }, isOfApp = false }: BlobFields,
  size: number,
): Sliced<Outcome> {
  if (chunks.length !== Math.ceil(size / CHUNK_BYTES)) return 'malformed'
  if (!catalog.has(KEYS.pending(id))) {
    mark('catalog: a write names an abandoned blob')
    return 'outdated'
  }
  const leaving = catalog.store?.leaving ?? []
  if (chunks.some(({ holders }) => holders.every((one) => leaving.includes(one)))) {
    mark('catalog: a new chunk is only on leaving members')
    return 'outdated'
  }
  catalog.table.delete(KEYS.pending(id))
  catalog.recent?.used.add(id)
  const pace = new Pace()
  const born = catalog.counter(KEYS.era).count
  for (const [index, { crc, holders }] of chunks.entries()) {
    addChunk(catalog, {
      name: chunkName(id, index),
      size: Math.min(CHUNK_BYTES, size - index * CHUNK_BYTES),
      crc,
      version: 0,
      holders,
      isOfApp,
      born: index === 0 ? born : 0,
    })
    if (pace.isDue()) yield
  }
  addTo(catalog, KEYS.chunkChanges, 1)
  return 'done'
}

/** Ends one reference to a blob. */
export function releaseBlob(catalog: Catalog, { blob, size }: Extent): void {
  if (catalog.has(KEYS.shared(blob))) return void addTo(catalog, KEYS.shared(blob), -1)
  const horizon = catalog.counter(KEYS.horizon).count
  const born = horizon === 0 ? 0 : (catalog.chunk(chunkName(blob, 0))?.born ?? 0)
  if (horizon === 0 || born > horizon || size === 0) return discardBlob(catalog, blob)
  keep(catalog, blob, [born, catalog.counter(KEYS.era).count, size])
}

export function keep(catalog: Catalog, blob: string, kept: KeptBlob): void {
  const [, , size] = kept
  catalog.table.set(KEYS.kept(blob), encodeMessage(kept))
  addTo(catalog, KEYS.keptUsage, 1, size)
}

export function discardBlob(catalog: Catalog, blob: string): void {
  catalog.table.set(KEYS.garbage(blob), new Uint8Array(0))
  if (catalog.recent?.used.delete(blob)) catalog.recent.garbage.add(blob)
}

/** Takes the blob out of the state `kept`, and returns whether it was in that state. */
export function unkeep(catalog: Catalog, blob: string): boolean {
  const [, , size] = catalog.kept(blob) ?? []
  if (size === undefined) return false
  catalog.table.delete(KEYS.kept(blob))
  addTo(catalog, KEYS.keptUsage, -1, -size)
  return true
}

/**
 * Whether an object may refer to this blob, with exactly this size. The snapshot of a restore point
 * does not qualify.
 */
export function isAvailable(catalog: Catalog, { blob, size }: Extent): boolean {
  const count = Math.ceil(size / CHUNK_BYTES)
  const isWhole =
    catalog.chunk(chunkName(blob, count - 1))?.size === size - (count - 1) * CHUNK_BYTES &&
    !catalog.has(KEYS.chunk(chunkName(blob, count)))
  const [, , , isSegment] = catalog.kept(blob) ?? []
  return isWhole && !isSegment && !catalog.has(KEYS.garbage(blob)) && !catalog.has(KEYS.point(blob))
}

export function* freeBlobs(catalog: Catalog, { blobs }: Change<'freeBlobs'>): Sliced<Outcome> {
  const pace = new Pace()
  let left = FREED_CHUNKS_MAX
  for (const blob of blobs.filter((one) => catalog.has(KEYS.garbage(one)))) {
    for (const chunk of catalog.chunks(blob, '', left)) {
      removeChunk(catalog, chunk)
      left--
      if (pace.isDue()) yield
    }
    if (left === 0) {
      mark('catalog: garbage is left for the next change')
      break
    }
    catalog.table.delete(KEYS.garbage(blob))
    catalog.recent?.garbage.delete(blob)
  }
  addTo(catalog, KEYS.chunkChanges, 1)
  return 'done'
}

export function setHolders(
  catalog: Catalog,
  { chunk: name, version, holders }: Change<'setHolders'>,
): Outcome {
  const chunk = catalog.chunk(name)
  if (chunk?.version !== version) {
    mark('catalog: holders were chosen from an outdated record')
    return 'outdated'
  }
  removeChunk(catalog, chunk)
  addChunk(catalog, { ...chunk, version: version + 1, holders })
  addTo(catalog, KEYS.chunkChanges, 1)
  return 'done'
}

export function markMember(
  catalog: Catalog,
  { member, mark: name, isSet }: Omit<Change<'mark'>, 'type'>,
): Outcome {
  const others = catalog.store?.[name].filter((one) => one !== member) ?? []
  updateStore(catalog, { [name]: isSet ? [...others, member] : others })
  return 'done'
}

/**
 * Counts the chunks whose last copy would leave with the member. Another copy counts only on a
 * member that stays in the cluster and is `confirmed`, which means that it has checked its files.
 */
export function lastCopiesOn(
  catalog: Catalog,
  { member, confirmed }: Omit<Change<'leave'>, 'type'>,
): number {
  const leaving = [member, ...(catalog.store?.leaving ?? [])]
  const staying = confirmed.filter((one) => !leaving.includes(one))
  return catalog
    .holderSets()
    .filter(
      ({ holders }) => holders.includes(member) && !holders.some((one) => staying.includes(one)),
    )
    .reduce((sum, { count }) => sum + count, 0)
}

function addChunk(catalog: Catalog, chunk: Chunk): void {
  // Only a blob without chunks can become pending, and its commit ends that state.
  invariant(!catalog.has(KEYS.chunk(chunk.name)), 'a chunk is counted for one set of holders')
  const holders = [...new Set(chunk.holders)].sort((a, b) => a - b)
  catalog.table.set(KEYS.chunk(chunk.name), encodeChunk({ ...chunk, holders }))
  addTo(catalog, KEYS.holders(holders), 1, chunk.size)
  catalog.observer?.(chunk, false)
}

function removeChunk(catalog: Catalog, chunk: Chunk): void {
  const { name, holders, size } = chunk
  invariant(
    holders.every((one, at) => one > (holders[at - 1] ?? -1)),
    'the holders of a chunk are distinct and ascending',
  )
  catalog.table.delete(KEYS.chunk(name))
  addTo(catalog, KEYS.holders(holders), -1, -size)
  catalog.observer?.(chunk, true)
}
