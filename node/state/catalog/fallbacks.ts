/**
 * Keeps the last version that had two copies while its successor has one (rule 66). Pure.
 *
 * Such a *fallback* belongs to a *unit*: a file, or the folder of a database, whose files are of
 * use only together. It copies the rows of that version, and *retains* its blobs. Those become
 * garbage and unknown as usual, so they count nowhere, and nobody repairs them. But a member keeps
 * the files of a retained blob, unless it is `spared` because it has the successor.
 *
 *   event                               n1, the voter   n2, the stand-by   fallback
 *   v1 is stored                        v1              v1                 -
 *   n2 is off; v2 and v3 are stored     v3              v1                 v1
 *   n2 returns, and fetches v3          v3              v1 v3              v1
 *   the leader releases the fallback    v3              v3                 -
 */
import { Pace, type Sliced } from '../../../base/pure/slices.ts'
import { encodeMessage } from '../../../protocol/objects.ts'
import { type Catalog, decodeObject, headOf, type StoredObject } from './catalog.ts'
import type { Change, Outcome } from './changes.ts'
import {
  databaseFileOf,
  databaseFolderOf,
  isBefore,
  newestFiles,
  OWNER_FILE,
  type Position,
} from './database-files.ts'
import {
  blobOf,
  type Chunk,
  chunksOfExtent,
  type Extent,
  KEYS,
  type ObjectSummary,
} from './records.ts'
import { addTo } from './rows.ts'

export interface Fallback {
  readonly bucket: string
  /** The key of a file, or the folder of a database. */
  readonly unit: string
  /** The fallback's id, which is never reused. */
  readonly id: number
  /** When the version was written. */
  readonly modifiedMs: number
  /** For a database, the position of the last write that the version contains. */
  readonly position?: Position
}

interface Retained {
  readonly spared: readonly number[]
  readonly crcs: readonly number[]
}

type Replacing = Change<'putBlob' | 'copy' | 'revive' | 'completeUpload'>

export function unitOf(bucket: string, key: string): string {
  return databaseFolderOf(bucket, key) ?? key
}

export function fallbackOf(catalog: Catalog, bucket: string, unit: string): Fallback | null {
  const row = catalog.table.get(KEYS.fallback(bucket, unit))
  return row && headOf(row)
}

export function* fallbacksAfter(catalog: Catalog, last?: Fallback): Generator<Fallback> {
  const start = last && { after: KEYS.fallback(last.bucket, last.unit) }
  for (const { value } of catalog.table.scan(KEYS.fallbacks, start)) yield headOf(value)
}

export function objectsOf(catalog: Catalog, { id }: Fallback): Map<string, StoredObject> {
  const prefix = KEYS.fallbackObject(id, '')
  const objects = new Map<string, StoredObject>()
  for (const { key, value } of catalog.table.scan(prefix))
    objects.set(key.slice(prefix.length), decodeObject(value))
  return objects
}

/** Returns the chunks of an object of the fallback. The catalog may have forgotten their rows. */
export function retainedChunks(
  catalog: Catalog,
  { id }: Fallback,
  { extents }: StoredObject,
): Pick<Chunk, 'name' | 'size' | 'crc'>[] {
  return extents.flatMap((extent) => {
    const row = catalog.table.get(KEYS.retained(extent.blob, id))
    const crcs = row === null ? [] : headOf<Retained>(row).crcs
    return chunksOfExtent(extent).map((one, at) => ({ ...one, crc: crcs[at] ?? 0 }))
  })
}

/** Whether the member must keep its file of this chunk for a fallback. */
export function isRetained(catalog: Catalog, chunk: string, member: number): boolean {
  for (const { value } of catalog.table.scan(KEYS.retained(blobOf(chunk), '')))
    if (!headOf<Retained>(value).spared.includes(member)) return true
  return false
}

export function* chunksOf(catalog: Catalog, extents: readonly Extent[]): Generator<Chunk | null> {
  for (const extent of extents)
    for (const { name } of chunksOfExtent(extent)) yield catalog.chunk(name)
}

/**
 * Makes the present version the fallback if it has two copies, and these extents of its successor
 * do not. Call it before the change replaces anything.
 */
export function* keepFallback(
  catalog: Catalog,
  change: Replacing,
  extents: readonly Extent[],
): Sliced {
  const { bucket, key, fallback } = change
  if (fallback === undefined || (yield* hasTwoCopies(catalog, extents))) return
  const unit = unitOf(bucket, key)
  const version = yield* (unit === key ? safeFile : safeDatabase)(catalog, change)
  if (version === null) return
  const successors = [...chunksOf(catalog, extents)]
  const spared = fallback.spared.filter((one) => successors.every((c) => c?.holders.includes(one)))
  yield* dropFallback(catalog, bucket, unit)
  const id = addTo(catalog, KEYS.versions, 1)
  const pace = new Pace()
  let modifiedMs = 0
  for (const one of version.keys) {
    const row = new Uint8Array(catalog.table.get(KEYS.object(bucket, one)) ?? [])
    catalog.table.set(KEYS.fallbackObject(id, one), row)
    modifiedMs = Math.max(modifiedMs, headOf<ObjectSummary>(row).modifiedMs)
    for (const extent of catalog.storage(bucket, one)?.extents ?? []) {
      const crcs = Array.from(chunksOf(catalog, [extent]), (chunk) => chunk?.crc ?? 0)
      catalog.table.set(KEYS.retained(extent.blob, id), encodeMessage({ spared, crcs }))
      if (pace.isDue()) yield
    }
    if (pace.isDue()) yield
  }
  const kept = { bucket, unit, id, modifiedMs, position: version.position }
  catalog.table.set(KEYS.fallback(bucket, unit), encodeMessage(kept))
}

/**
 * A deleted file needs no fallback, and neither does a database whose OWNER_FILE
 * (database-files.ts) is deleted.
 */
export function* dropFallbackOfDeleted(catalog: Catalog, bucket: string, key: string): Sliced {
  const unit = unitOf(bucket, key)
  if (key === unit || key === unit + OWNER_FILE) yield* dropFallback(catalog, bucket, unit)
}

/** A fallback that has been replaced since the leader's decision stays. */
export function* releaseFallbacks(
  catalog: Catalog,
  { units }: Change<'releaseFallbacks'>,
): Sliced<Outcome> {
  const pace = new Pace()
  for (const { bucket, key, id } of units) {
    if (fallbackOf(catalog, bucket, key)?.id === id) yield* dropFallback(catalog, bucket, key)
    if (pace.isDue()) yield
  }
  return 'done'
}

function* dropFallback(catalog: Catalog, bucket: string, unit: string): Sliced {
  const fallback = fallbackOf(catalog, bucket, unit)
  if (fallback === null) return
  const pace = new Pace()
  for (const [key, { extents }] of objectsOf(catalog, fallback)) {
    for (const { blob } of extents) catalog.table.delete(KEYS.retained(blob, fallback.id))
    catalog.table.delete(KEYS.fallbackObject(fallback.id, key))
    if (pace.isDue()) yield
  }
  catalog.table.delete(KEYS.fallback(bucket, unit))
}

interface Version {
  readonly keys: readonly string[]
  readonly position?: Position
}

function* safeFile(catalog: Catalog, { bucket, key }: Replacing): Sliced<Version | null> {
  const present = catalog.storage(bucket, key)
  return present && (yield* hasTwoCopies(catalog, present.extents)) ? { keys: [key] } : null
}

/**
 * Returns the newest version of a database that has two copies: its snapshot and the batches before
 * the first file with one copy. Returns null if the existing fallback is newer. Only a new snapshot
 * or a merged batch causes earlier files to be deleted, so other writes need no fallback.
 */
function* safeDatabase(catalog: Catalog, change: Replacing): Sliced<Version | null> {
  const { bucket } = change
  const file = databaseFileOf(change.key)
  if (file === null || !(file.isSnapshot || 'absorbs' in change)) return null
  const files = newestFiles(catalog, bucket, file.folder)
  const pace = new Pace()
  const keys: string[] = []
  for (const { key } of files) {
    if (!(yield* hasTwoCopies(catalog, catalog.storage(bucket, key)?.extents ?? []))) break
    keys.push(key)
    if (pace.isDue()) yield
  }
  const last = files[keys.length - 1]
  if (last === undefined) return null
  const before = fallbackOf(catalog, bucket, file.folder)?.position
  // After an undo, even the newest files of the database may be older than its fallback.
  if (keys.length < files.length && before !== undefined && isBefore(last, before)) return null
  return { keys, position: { session: last.session, end: last.end } }
}

/**
 * Whether each chunk has two copies. That is true of an inline object, which has no chunks and is
 * in every member's log.
 */
function* hasTwoCopies(catalog: Catalog, extents: readonly Extent[]): Sliced<boolean> {
  const pace = new Pace()
  for (const chunk of chunksOf(catalog, extents)) {
    if ((chunk?.holders.length ?? 0) < 2) return false
    if (pace.isDue()) yield
  }
  return true
}
