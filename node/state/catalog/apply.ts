/**
 * Applies one operation from the log to the catalog, identically on every member. A refused change
 * writes nothing. Pure.
 */

import { mark } from '../../../base/pure/marks.ts'
import type { Sliced } from '../../../base/pure/slices.ts'
import { LAYOUT_LEVEL } from '../../../protocol/levels.ts'
import { encodeMessage, type Message, type ObjectRights } from '../../../protocol/objects.ts'
import {
  abandonBlobs,
  beginBlob,
  freeBlobs,
  lastCopiesOn,
  markMember,
  setHolders,
} from './blobs.ts'
import type { Catalog } from './catalog.ts'
import { type Change, decodeChange, encodeOutcomes, type Outcome } from './changes.ts'
import { releaseFallbacks } from './fallbacks.ts'
import { isOvertaken, raiseFences } from './fences.ts'
import { allowsChange } from './grants.ts'
import { limitRefusal } from './limits.ts'
import { listUploads } from './listing.ts'
import { deleteObjects, putObject, reviveObject, setAttribute } from './objects.ts'
import { changePoint, releaseKept } from './points.ts'
import { isInstanceRecord } from './public.ts'
import { BUCKETS_MAX, KEYS, RULES_MAX } from './records.ts'
import { addTo, createStore, updateStore } from './rows.ts'
import { changeUpload, removeUpload, writeUpload } from './uploads.ts'

/**
 * `rights` are those of the user in whose name the operation runs. Without them it may do
 * everything.
 */
export function* applyChange(
  catalog: Catalog,
  operation: Uint8Array,
  level: number,
  rights?: ObjectRights,
): Sliced<Uint8Array> {
  const change = decodeChange(operation, level)
  const outcome = change === null ? 'malformed' : yield* run(catalog, change, level, rights)
  const outcomes = typeof outcome === 'string' ? [outcome] : outcome
  if (change !== null && outcomes.includes('done')) {
    raiseFences(catalog, change.head)
    if (catalog.has(KEYS.era) && changesFiles(change.head)) addTo(catalog, KEYS.fileChanges, 1)
  }
  return encodeOutcomes(outcomes)
}

/**
 * Whether the change concerns files. Even while an app is idle, each of its workerd instances keeps
 * rewriting a record about itself in the app's bucket. Those records do not count as files.
 */
function changesFiles(change: Change): boolean {
  if (!('bucket' in change)) return false
  const paths =
    change.type === 'delete' ? change.objects : [{ key: 'key' in change ? change.key : '' }]
  return paths.some(({ key }) => !isInstanceRecord({ bucket: change.bucket, key }))
}

/**
 * Stops garbage collection in a restored state, which may not know the newest chunks on the disks.
 */
export function holdCollection(catalog: Catalog): void {
  updateStore(catalog, { isHeld: true })
}

function* run(
  catalog: Catalog,
  { head: change, body }: Message<Change>,
  level: number,
  rights?: ObjectRights,
): Sliced<Outcome | Outcome[]> {
  if (rights !== undefined && !allowsChange(rights, change)) return 'AccessDenied'
  if (isOvertaken(catalog, change)) return 'overtaken'
  if (change.type === 'createBucket') return createBucket(catalog, change, level)
  if (change.type === 'describeMembers') return describeMembers(catalog, change)
  if ('point' in change || change.type === 'storePoint') return yield* changePoint(catalog, change)
  if (!catalog.has('bucket' in change ? KEYS.bucket(change.bucket) : KEYS.store))
    return 'NoSuchBucket'
  const refusal = level < LAYOUT_LEVEL ? null : limitRefusal(catalog, change, rights)
  if (refusal !== null) return refusal
  switch (change.type) {
    case 'configureBucket':
      return configureBucket(catalog, change)
    case 'setPublicPrefix':
      return setPublicPrefix(catalog, change)
    case 'deleteBucket':
      return yield* deleteBucket(catalog, change.bucket)
    case 'putInline':
    case 'putBlob':
    case 'copy':
      return yield* putObject(catalog, change, body, level)
    case 'revive':
      return yield* reviveObject(catalog, change)
    case 'releaseKept':
      return yield* releaseKept(catalog, change.blobs)
    case 'releaseFallbacks':
      return yield* releaseFallbacks(catalog, change)
    case 'tag':
    case 'setAcl':
      return setAttribute(catalog, change)
    case 'delete':
      return yield* deleteObjects(catalog, change, rights)
    case 'createUpload':
      writeUpload(catalog, change, { ...change.summary, attributes: change.attributes })
      return 'done'
    case 'putPart':
    case 'completeUpload':
    case 'abortUpload':
      return yield* changeUpload(catalog, change, level)
    case 'beginBlob':
      return beginBlob(catalog, change)
    case 'abandonBlobs':
      return abandonBlobs(catalog, change)
    case 'freeBlobs':
      return yield* freeBlobs(catalog, change)
    case 'setHolders':
      return setHolders(catalog, change)
    case 'mark':
      return markMember(catalog, change)
    case 'leave':
      if (lastCopiesOn(catalog, change) > 0) return 'last-copy'
      return markMember(catalog, { member: change.member, mark: 'leaving', isSet: true })
    case 'resumeCollection':
      updateStore(catalog, { isHeld: false, keepsFound: undefined as never })
      return 'done'
  }
}

function createBucket(
  catalog: Catalog,
  { bucket, store, createdMs, settings }: Change<'createBucket'>,
  level: number,
): Outcome {
  if (catalog.has(KEYS.bucket(bucket))) return 'BucketAlreadyOwnedByYou'
  if (catalog.counter(KEYS.buckets).count >= BUCKETS_MAX) return 'TooManyBuckets'
  createStore(catalog, store, level >= LAYOUT_LEVEL)
  catalog.table.set(KEYS.bucket(bucket), encodeMessage({ ...settings, createdMs }))
  addTo(catalog, KEYS.buckets, 1)
  return 'done'
}

function describeMembers(
  catalog: Catalog,
  { members, fields, isInitial }: Change<'describeMembers'>,
): Outcome {
  for (const member of members) {
    const before = catalog.member(member)
    const after = isInitial ? { ...fields, ...before } : { ...before, ...fields }
    catalog.table.set(KEYS.member(member), encodeMessage(after))
  }
  if (fields.capacity) updateStore(catalog, { isWeighted: true })
  return 'done'
}

function configureBucket(
  catalog: Catalog,
  { bucket, settings, remove = [] }: Change<'configureBucket'>,
): Outcome {
  const kept = { ...catalog.bucket(bucket) }
  for (const name of remove) delete kept[name]
  catalog.table.set(KEYS.bucket(bucket), encodeMessage({ ...kept, ...settings }))
  addTo(catalog, KEYS.bucketChanges, 1)
  return 'done'
}

function setPublicPrefix(
  catalog: Catalog,
  { bucket, prefix, isPublic }: Change<'setPublicPrefix'>,
): Outcome {
  const before = catalog.bucket(bucket)
  const isOutside = (one: string): boolean => !one.startsWith(prefix)
  const publicPrefixes = before?.publicPrefixes?.filter(isOutside) ?? []
  const listablePrefixes = !isPublic && before?.listablePrefixes?.filter(isOutside)
  if (isPublic && publicPrefixes.push(prefix) > RULES_MAX) return 'malformed'
  return configureBucket(catalog, {
    type: 'configureBucket',
    bucket,
    settings: { publicPrefixes, ...(listablePrefixes && { listablePrefixes }) },
    remove: ['policy'],
  })
}

/** As in S3, unfinished uploads end with their bucket. */
function* deleteBucket(catalog: Catalog, bucket: string): Sliced<Outcome> {
  if (catalog.has(KEYS.usage(bucket))) return 'BucketNotEmpty'
  catalog.aclSearches.delete(bucket)
  for (;;) {
    const [first] = listUploads(catalog, {
      bucket,
      prefix: '',
      delimiter: '',
      after: '',
      limit: 1,
    }).entries
    if (first === undefined) break
    mark('catalog: an upload ends with its bucket')
    yield* removeUpload(catalog, { bucket, key: first.key, upload: first.id })
    yield
  }
  catalog.table.delete(KEYS.bucket(bucket))
  addTo(catalog, KEYS.buckets, -1)
  return 'done'
}
