/** Applies the changes of objects. Each checks everything before it writes anything. Pure. */
import { encodeAsciiJson } from '../../../base/pure/ascii-json.ts'
import { mark } from '../../../base/pure/marks.ts'
import { Pace, type Sliced } from '../../../base/pure/slices.ts'
import { ByteWriter, equalBytes } from '../../../protocol/bytes.ts'
import type { ObjectRights } from '../../../protocol/objects.ts'
import { commitBlob, isAvailable, releaseBlob, unkeep } from './blobs.ts'
import { type Catalog, headOf, type Storage, type StoredObject } from './catalog.ts'
import type { Change, Outcome } from './changes.ts'
import { type Condition, failureOf, isEmpty } from './conditions.ts'
import { dropFallbackOfDeleted, keepFallback } from './fallbacks.ts'
import { keptFenceOf } from './fences.ts'
import { covers } from './grants.ts'
import { encodeExtents, INLINE_BYTES_MAX, isContent, KEYS, type ObjectSummary } from './records.ts'
import { addTo } from './rows.ts'

export interface ObjectPath {
  readonly bucket: string
  readonly key: string
}

const ROW_SCRATCH = new Uint8Array(2 * INLINE_BYTES_MAX)

type NewObject = Omit<StoredObject, 'version'>

export function* putObject(
  catalog: Catalog,
  change: Change<'putInline' | 'putBlob' | 'copy'>,
  inline: Uint8Array,
  level: number,
): Sliced<Outcome> {
  const { bucket, content, attributes, source } = change
  const copied = source && catalog.object(source.bucket, source.key)
  if (copied?.version !== source?.version) {
    mark('catalog: the source of a copy has changed')
    return 'outdated'
  }
  const failure = failureAt(catalog, change, change.condition)
  if (failure !== null) return failure
  const absorbed = (change.type !== 'copy' && change.absorbs) || []
  if (absorbed.some((one) => catalog.summary(bucket, one.key)?.version !== one.version))
    return 'outdated'
  let extents: StoredObject['extents'] = []
  if (change.type === 'putInline') {
    if (inline.length !== content.size || inline.length > INLINE_BYTES_MAX) return 'malformed'
    if (!fitsShare(catalog, change)) {
      mark('catalog: the inline share fills before a put is applied')
      return 'share-full'
    }
  } else if (change.type === 'putBlob') {
    const outcome = yield* commitBlob(catalog, change, content.size)
    if (outcome !== 'done') return outcome
    extents = [{ blob: change.blob.id, size: content.size }]
  } else {
    extents = change.extents
    const isSame =
      copied?.isInline === false &&
      copied.size === content.size &&
      equalBytes(encodeExtents(copied.extents), encodeExtents(extents))
    if (!isSame) return 'malformed'
    const pace = new Pace()
    for (const { blob } of extents) {
      addTo(catalog, KEYS.shared(blob), 1)
      if (pace.isDue()) yield
    }
  }
  if (change.type !== 'putInline') yield* keepFallback(catalog, change, extents)
  for (const one of absorbed) yield* replaceObject(catalog, { bucket, key: one.key }, null)
  yield* replaceObject(catalog, change, {
    ...content,
    attributes,
    isInline: change.type === 'putInline',
    fence: keptFenceOf(change, level),
    inline,
    extents,
  })
  return 'done'
}

export function* reviveObject(catalog: Catalog, change: Change<'revive'>): Sliced<Outcome> {
  const { condition, content, attributes, extents } = change
  const failure = failureAt(catalog, change, condition)
  if (failure !== null) return failure
  if (extents.reduce((sum, { size }) => sum + size, 0) !== content.size) return 'malformed'
  const pace = new Pace()
  for (const extent of extents) {
    if (!isAvailable(catalog, extent)) return 'outdated'
    if (pace.isDue()) yield
  }
  for (const { blob } of extents) {
    if (!unkeep(catalog, blob)) addTo(catalog, KEYS.shared(blob), 1)
    if (pace.isDue()) yield
  }
  yield* keepFallback(catalog, change, extents)
  yield* replaceObject(catalog, change, {
    ...content,
    attributes,
    isInline: false,
    inline: new Uint8Array(0),
    extents,
  })
  return 'done'
}

/**
 * Whether an object may be stored *inline*, in the catalog itself and without chunks. It may if all
 * inline objects together stay within `shareBytes`, or at least do not grow.
 */
export function fitsShare(
  catalog: Catalog,
  {
    bucket,
    key,
    content,
    shareBytes,
  }: ObjectPath & Pick<Change<'putInline'>, 'content' | 'shareBytes'>,
): boolean {
  const roomBytes = Math.max(0, shareBytes - catalog.counter(KEYS.inline).bytes)
  if (content.size <= roomBytes) return true
  const before = catalog.summary(bucket, key)
  return before?.isInline === true && content.size <= roomBytes + before.size
}

export function setAttribute(catalog: Catalog, change: Change<'tag' | 'setAcl'>): Outcome {
  const object = catalog.object(change.bucket, change.key)
  if (object === null) return 'NoSuchKey'
  const changed = change.type === 'tag' ? { tags: change.tags } : { isPublic: change.isPublic }
  const attributes = { ...object.attributes, ...changed }
  writeRow(catalog, change, { ...object, attributes, fence: undefined })
  return 'done'
}

/** As in S3, deleting an absent object succeeds whatever the condition. */
export function* deleteObjects(
  catalog: Catalog,
  { bucket, objects, folder }: Change<'delete'>,
  rights?: ObjectRights,
): Sliced<Outcome[]> {
  if (folder !== undefined) {
    if (rights && !covers(rights.write, bucket, folder)) return ['AccessDenied']
    if (!namesAll(catalog, { bucket, key: folder }, objects)) return ['PreconditionFailed']
  }
  const outcomes: Outcome[] = []
  const pace = new Pace()
  for (const { key, condition } of objects) {
    const before = isEmpty(condition) ? null : catalog.summary(bucket, key)
    const failure =
      rights && !covers(rights.write, bucket, key)
        ? 'AccessDenied'
        : before && failureOf(condition, before)
    if (failure === null) yield* replaceObject(catalog, { bucket, key }, null, pace)
    outcomes.push(failure ?? 'done')
    if (pace.isDue()) yield
  }
  return outcomes
}

function namesAll(
  catalog: Catalog,
  { bucket, key: folder }: ObjectPath,
  objects: Change<'delete'>['objects'],
): boolean {
  const named = new Map(objects.map(({ key, condition }) => [KEYS.object(bucket, key), condition]))
  for (const { key, value } of catalog.table.scan(KEYS.object(bucket, folder))) {
    const condition = named.get(key)
    if (condition === undefined || failureOf(condition, headOf<ObjectSummary>(value)) !== null)
      return false
    named.delete(key)
  }
  return named.size === 0
}

/**
 * Stores the object, or with null deletes it. The caller has counted the references of the new
 * extents.
 */
export function* replaceObject(
  catalog: Catalog,
  path: ObjectPath,
  after: NewObject | null,
  pace = new Pace(),
): Sliced {
  const before = catalog.storage(path.bucket, path.key)
  for (const extent of before?.extents ?? []) {
    releaseBlob(catalog, extent)
    if (pace.isDue()) yield
  }
  if (after === null) {
    catalog.table.delete(KEYS.object(path.bucket, path.key))
    yield* dropFallbackOfDeleted(catalog, path.bucket, path.key)
  } else writeRow(catalog, path, after)
  recount(catalog, KEYS.usage(path.bucket), before, after)
  recount(catalog, KEYS.usage(''), before, after)
  recount(catalog, KEYS.inline, before?.isInline ? before : null, after?.isInline ? after : null)
}

/** Most changes have no condition, and need not decode the present object. */
function failureAt(catalog: Catalog, path: ObjectPath, condition: Condition): Outcome | null {
  return isEmpty(condition) ? null : failureOf(condition, catalog.summary(path.bucket, path.key))
}

function recount(
  catalog: Catalog,
  key: string,
  before: Storage | null,
  after: Storage | null,
): void {
  if (before?.size === after?.size) return
  addTo(
    catalog,
    key,
    Number(after !== null) - Number(before !== null),
    (after?.size ?? 0) - (before?.size ?? 0),
  )
}

function writeRow(catalog: Catalog, { bucket, key }: ObjectPath, object: NewObject): void {
  const { isInline, upload, fence } = object
  const summary = {
    ...isContent.pick(object),
    version: addTo(catalog, KEYS.versions, 1),
    isInline,
    upload,
    fence,
  }
  const data = isInline ? object.inline : encodeExtents(object.extents)
  // The row is a Message (protocol/objects.ts) whose body is another Message. Both are written at
  // once, so that the data is not copied twice.
  const row = new ByteWriter(ROW_SCRATCH)
  row.bytes(encodeAsciiJson(summary)).bytes(encodeAsciiJson(object.attributes)).raw(data)
  catalog.table.set(KEYS.object(bucket, key), row.since(0))
  if (object.attributes.isPublic) catalog.aclSearches.set(bucket, { found: key })
}
