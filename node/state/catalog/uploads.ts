/**
 * Applies the changes of multipart uploads. Each part holds one reference to its blob, which
 * completion passes to the object. Pure.
 */

import { mark } from '../../../base/pure/marks.ts'
import { Pace, type Sliced } from '../../../base/pure/slices.ts'
import { LAYOUT_LEVEL } from '../../../protocol/levels.ts'
import { encodeMessage } from '../../../protocol/objects.ts'
import { commitBlob, releaseBlob } from './blobs.ts'
import type { Catalog, Upload } from './catalog.ts'
import type { Change, Outcome } from './changes.ts'
import { failureOf } from './conditions.ts'
import { keepFallback } from './fallbacks.ts'
import { keptFenceOf } from './fences.ts'
import { type ObjectPath, replaceObject } from './objects.ts'
import { KEYS, type Part } from './records.ts'
import { addTo } from './rows.ts'

export interface UploadPath extends ObjectPath {
  readonly upload: string
}

const SLICE_PARTS = 64

export function writeUpload(
  catalog: Catalog,
  { bucket, key, upload }: UploadPath,
  { attributes, ...summary }: Upload,
): void {
  catalog.table.set(
    KEYS.upload(bucket, key, upload),
    encodeMessage(summary, encodeMessage(attributes)),
  )
}

export function* changeUpload(
  catalog: Catalog,
  change: Change<'putPart' | 'completeUpload' | 'abortUpload'>,
  level: number,
): Sliced<Outcome> {
  const upload = catalog.upload(change.bucket, change.key, change.upload)
  if (upload === null) return 'NoSuchUpload'
  if (change.type === 'putPart') return yield* putPart(catalog, change, upload, level)
  if (change.type === 'completeUpload') return yield* complete(catalog, change, upload, level)
  if ((change.activeMs ?? upload.activeMs) !== upload.activeMs) {
    mark('catalog: an expiring upload has got another part')
    return 'outdated'
  }
  yield* removeUpload(catalog, change)
  return 'done'
}

function* putPart(
  catalog: Catalog,
  change: Change<'putPart'>,
  upload: Upload,
  level: number,
): Sliced<Outcome> {
  const { number, content, blob } = change
  const outcome = yield* commitBlob(catalog, change, content.size)
  if (outcome !== 'done') return outcome
  const before = catalog.part(change.upload, number)
  if (before !== null) {
    mark('catalog: a part is replaced')
    releaseBlob(catalog, before)
    uncount(catalog, change.bucket, before)
  }
  // At feature level 3 there are no quotas. A bucket may still have `quotaBytes`, stored as a
  // setting that the level does not know, and it must have no effect there.
  const isCounted = level >= LAYOUT_LEVEL && catalog.bucket(change.bucket)?.quotaBytes !== undefined
  if (isCounted) addTo(catalog, KEYS.partUsage(change.bucket), 1, content.size)
  catalog.table.set(
    KEYS.part(change.upload, number),
    encodeMessage({
      ...content,
      number,
      blob: blob.id,
      ...(isCounted && { isCounted }),
    } satisfies Part),
  )
  writeUpload(catalog, change, {
    ...upload,
    activeMs: Math.max(upload.activeMs, content.modifiedMs),
  })
  return 'done'
}

function* complete(
  catalog: Catalog,
  change: Change<'completeUpload'>,
  { attributes }: Upload,
  level: number,
): Sliced<Outcome> {
  const { bucket, key, upload, extents, content, partChecksums } = change
  const sizes = new Map((yield* partsOf(catalog, upload)).map(({ blob, size }) => [blob, size]))
  const kept = new Set(extents.map(({ blob }) => blob))
  if (kept.size < extents.length || extents.some(({ blob, size }) => sizes.get(blob) !== size))
    return 'InvalidPart'
  if (extents.reduce((sum, { size }) => sum + size, 0) !== content.size) return 'malformed'
  const failure = failureOf(change.condition, catalog.summary(bucket, key))
  if (failure !== null) return failure
  yield* removeUpload(catalog, change, kept)
  yield* keepFallback(catalog, change, extents)
  yield* replaceObject(catalog, change, {
    ...content,
    attributes: partChecksums ? { ...attributes, partChecksums } : attributes,
    upload,
    isInline: false,
    fence: keptFenceOf(change, level),
    inline: new Uint8Array(0),
    extents,
  })
  return 'done'
}

/** Removes an upload and its parts, and releases all their blobs but the `kept` ones. */
export function* removeUpload(
  catalog: Catalog,
  { bucket, key, upload }: UploadPath,
  kept = new Set<string>(),
): Sliced {
  const pace = new Pace()
  for (const part of yield* partsOf(catalog, upload)) {
    catalog.table.delete(KEYS.part(upload, part.number))
    uncount(catalog, bucket, part)
    if (!kept.has(part.blob)) releaseBlob(catalog, part)
    if (pace.isDue()) yield
  }
  catalog.table.delete(KEYS.upload(bucket, key, upload))
}

/**
 * Removes a part from `partUsage`. Level 3 has no such counter, even if a part's row has
 * `isCounted` as an unknown field.
 */
function uncount(catalog: Catalog, bucket: string, { isCounted, size }: Part): void {
  if (isCounted && catalog.has(KEYS.partUsage(bucket)))
    addTo(catalog, KEYS.partUsage(bucket), -1, -size)
}

function* partsOf(catalog: Catalog, upload: string): Sliced<Part[]> {
  const parts: Part[] = []
  for (;;) {
    const page = catalog.parts(upload, parts.at(-1)?.number ?? 0, SLICE_PARTS)
    parts.push(...page)
    if (page.length < SLICE_PARTS) return parts
    yield
  }
}
