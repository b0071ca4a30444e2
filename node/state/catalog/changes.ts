/**
 * The changes of the catalog as they stand in the log: OBJECTS_CODE, then a Message
 * (protocol/objects.ts) whose body is the data of an *inline* object, a small one that is stored in
 * the catalog itself. Pure.
 */

import { type Checked, flag, integer, isObject } from '../../../base/pure/shapes.ts'
import { ByteWriter } from '../../../protocol/bytes.ts'
import { BATCH_MAX, isChunkName, isId, isObjectKey } from '../../../protocol/object-names.ts'
import {
  decodeMessage,
  encodeMessage,
  isBucketName,
  type Message,
  OBJECTS_CODE,
} from '../../../protocol/objects.ts'
import {
  ALL_LEVELS,
  choice,
  fits,
  levelOf,
  list,
  NO_LEVEL,
  nameIn,
  optional,
  record,
} from '../../../protocol/schema.ts'
import { isCondition } from './conditions.ts'
import {
  BLOB_CHUNKS_MAX,
  BUCKET_SETTINGS,
  isAttributes,
  isBucketSettings,
  isContent,
  isExtent,
  isMemberRecord,
  isPairs,
  isPointSummary,
  isUploadSummary,
  MARK_LEVELS,
  PART_CHECKSUMS,
  PARTS_MAX,
} from './records.ts'

/** The feature level from which the catalog knows which chunks belong to apps. */
export const APP_CHUNKS_LEVEL = 4

/** The feature level from which a put can delete other objects in the same step. */
export const ABSORBING_LEVEL = 5

/** The feature level from which one change can begin several blobs. */
export const SPARE_BLOBS_LEVEL = 5

/**
 * The feature level from which a change is refused if a later change of the same thing was applied
 * first (fences.ts).
 */
export const FENCES_LEVEL = 6

/**
 * The feature level from which a replaced version can stay as a *fallback* while its successor has
 * only one copy (fallbacks.ts).
 */
export const FALLBACKS_LEVEL = 6

/** The feature level from which a delete can name all objects of a folder as its condition. */
export const WHOLE_FOLDER_LEVEL = 6

const SEEN = { seen: [FENCES_LEVEL, optional(integer(0))] } as const
const isU32 = integer(0, 0xffff_ffff)
const isMembers = list(isU32, 1024)
const isNewBlob = record({
  id: [3, isId],
  chunks: [3, list(record({ crc: [3, isU32], holders: [3, isMembers] }), BLOB_CHUNKS_MAX)],
})
/** A pending blob whose chunks are written. */
export type NewBlob = Checked<typeof isNewBlob>

const PATH = { bucket: [3, isBucketName], key: [3, isObjectKey] } as const
const isSource = record({ ...PATH, version: [3, integer(0)] })
/**
 * The object that a copy has read. The copy is refused if that has changed, so it reads and writes
 * at one point in time.
 */
export type Source = Checked<typeof isSource>
/**
 * The bounds that the proposing node sets, which are checked when the change is applied
 * (limits.ts).
 */
const BOUNDS = {
  catalogBytesMax: [4, optional(integer(0))],
  /** The number of zones that the node waits for before it acknowledges the change. */
  zones: [4, optional(integer(1))],
} as const
const OBJECT = {
  ...PATH,
  ...BOUNDS,
  ...SEEN,
  content: [3, isContent],
  condition: [3, isCondition],
} as const
const PUT = { ...OBJECT, attributes: [3, isAttributes], source: [3, optional(isSource)] } as const
const isAbsorbed = record({
  key: [ABSORBING_LEVEL, isObjectKey],
  version: [ABSORBING_LEVEL, integer(0)],
})
/** The objects of its bucket that a put deletes. The put is refused if one of them has changed. */
const ABSORBS = { absorbs: [ABSORBING_LEVEL, optional(list(isAbsorbed, BATCH_MAX))] } as const
const BLOB = { blob: [3, isNewBlob], isOfApp: [APP_CHUNKS_LEVEL, optional(flag)] } as const
/**
 * Asks for a fallback if the new version has one copy. The `spared` members have the new version,
 * and need not keep the old one (fallbacks.ts).
 */
const FALLBACK = {
  fallback: [FALLBACKS_LEVEL, optional(record({ spared: [FALLBACKS_LEVEL, isMembers] }))],
} as const
const isExtents = list(isExtent, PARTS_MAX)

/** Each change, like each field, begins with its feature level (protocol/schema.ts). */
export const CHANGES = {
  /** The `store` of the first bucket becomes the id of the StoreRecord. */
  createBucket: [
    3,
    record({
      bucket: [3, isBucketName],
      store: [3, isId],
      createdMs: [3, integer(0)],
      settings: [3, isBucketSettings],
      ...SEEN,
    }),
  ],
  /** Removes the settings that `remove` names, and then replaces those in `settings`. */
  configureBucket: [
    3,
    record({
      bucket: [3, isBucketName],
      settings: [3, isBucketSettings],
      remove: [4, optional(list(nameIn(BUCKET_SETTINGS), 64))],
      ...SEEN,
    }),
  ],
  /** Ends the public prefixes that begin with `prefix`, and then with `isPublic` adds that one. */
  setPublicPrefix: [
    4,
    record({ bucket: [4, isBucketName], prefix: [4, isObjectKey], isPublic: [4, flag], ...SEEN }),
  ],
  deleteBucket: [3, record({ bucket: [3, isBucketName], ...SEEN })],
  /** `shareBytes` is the limit on the data of all inline objects. */
  putInline: [3, record({ ...PUT, shareBytes: [3, integer(0)], ...ABSORBS })],
  putBlob: [3, record({ ...PUT, ...BLOB, ...ABSORBS, ...FALLBACK })],
  /**
   * Shares the blobs of the source. The change repeats their extents, because the quota bounds
   * growth by the length of an operation.
   */
  copy: [3, record({ ...PUT, source: [3, isSource], extents: [3, isExtents], ...FALLBACK })],
  tag: [3, record({ ...PATH, tags: [3, isPairs], ...BOUNDS, ...SEEN })],
  setAcl: [4, record({ ...PATH, isPublic: [4, flag], ...SEEN })],
  /**
   * A delete has one outcome for each object. With `folder` it is refused as a whole, unless it
   * names all objects under that prefix, and all their conditions hold.
   */
  delete: [
    3,
    record({
      bucket: [3, isBucketName],
      objects: [3, list(record({ key: [3, isObjectKey], condition: [3, isCondition] }), BATCH_MAX)],
      folder: [WHOLE_FOLDER_LEVEL, optional(isObjectKey)],
      ...SEEN,
    }),
  ],
  createUpload: [
    3,
    record({
      ...PATH,
      upload: [3, isId],
      summary: [3, isUploadSummary],
      attributes: [3, isAttributes],
      ...BOUNDS,
    }),
  ],
  putPart: [
    3,
    record({
      ...PATH,
      upload: [3, isId],
      number: [3, integer(1, PARTS_MAX)],
      content: [3, isContent],
      ...BLOB,
      ...BOUNDS,
      ...SEEN,
    }),
  ],
  completeUpload: [
    3,
    record({
      ...OBJECT,
      upload: [3, isId],
      extents: [3, isExtents],
      partChecksums: PART_CHECKSUMS,
      ...FALLBACK,
    }),
  ],
  /** With `activeMs`, the abort is refused if the upload has got a part since. */
  abortUpload: [3, record({ ...PATH, upload: [3, isId], activeMs: [3, optional(integer(0))] })],
  beginBlob: [
    3,
    record({
      blob: [3, isId],
      writer: [3, isU32],
      spares: [SPARE_BLOBS_LEVEL, optional(list(isId, BATCH_MAX))],
    }),
  ],
  /** Ends pending blobs. A write that names one of them later is refused. */
  abandonBlobs: [3, record({ blobs: [3, list(isId, BATCH_MAX)] })],
  /** Forgets the chunks of garbage blobs, after which the nodes delete their files. */
  freeBlobs: [3, record({ blobs: [3, list(isId, BATCH_MAX)] })],
  setHolders: [
    3,
    record({ chunk: [3, isChunkName], version: [3, integer(0)], holders: [3, isMembers] }),
  ],
  mark: [3, record({ member: [3, isU32], mark: [3, choice(MARK_LEVELS)], isSet: [3, flag] })],
  /**
   * Marks a member as leaving, if each of its chunks is also on a member that stays and is
   * `confirmed`, which means that it has checked its files.
   */
  leave: [3, record({ member: [3, isU32], confirmed: [3, isMembers] })],
  resumeCollection: [3, record({})],
  /** Replaces these fields of each member's record. With `isInitial`, it sets only absent ones. */
  describeMembers: [
    4,
    record({
      members: [4, isMembers],
      fields: [4, isMemberRecord],
      isInitial: [4, optional(flag)],
      ...SEEN,
    }),
  ],
  /**
   * The steps of a restore point (points.ts). With `store`, it creates the StoreRecord if needed.
   */
  beginPoint: [4, record({ point: [4, isId], store: [4, optional(isId)] })],
  renewPoint: [4, record({ point: [4, isId], isTaken: [4, flag] })],
  storePoint: [4, record({ blob: [4, isNewBlob], summary: [4, isPointSummary] })],
  /** Commits a pending blob as a segment of a restore point's snapshot. */
  storeSegment: [5, record({ point: [5, isId], blob: [5, isNewBlob], size: [5, integer(1)] })],
  /**
   * Lets a restore point keep segments of another one. It is refused if one of them has been
   * released.
   */
  shareSegments: [5, record({ point: [5, isId], blobs: [5, list(isId, BATCH_MAX)] })],
  /** With `renewals`, the removal is refused if the restore point has been renewed since. */
  removePoint: [
    4,
    record({
      point: [4, isId],
      renewals: [4, optional(integer(0))],
      evictedMs: [4, optional(integer(0))],
    }),
  ],
  /** Makes garbage of those kept blobs that no restore point names any more. */
  releaseKept: [4, record({ blobs: [4, list(isId, BATCH_MAX)] })],
  /** Stores an object of a restore point again. Its blobs must be referenced or kept. */
  revive: [
    4,
    record({ ...OBJECT, attributes: [4, isAttributes], extents: [4, isExtents], ...FALLBACK }),
  ],
  /**
   * Ends the fallbacks of these files or databases (fallbacks.ts), unless a newer fallback, with
   * another id, has replaced one.
   */
  releaseFallbacks: [
    6,
    record({
      units: [
        6,
        list(
          record({ bucket: [6, isBucketName], key: [6, isObjectKey], id: [6, integer(0)] }),
          BATCH_MAX,
        ),
      ],
    }),
  ],
} as const
const isType = nameIn(CHANGES)

/** The fields with which a change commits a new blob. */
export type BlobFields = Pick<Change<'putBlob'>, keyof typeof BLOB>
export type ChangeType = keyof typeof CHANGES
export const CHANGE_TYPES = Object.keys(CHANGES) as ChangeType[]
export type Change<Type extends ChangeType = ChangeType> = {
  [One in Type]: { readonly type: One } & Checked<(typeof CHANGES)[One][1]>
}[Type]

/**
 * A result is the byte 1, and the index in this list of each outcome. So add only at the end. The
 * names in upper case are S3's error codes.
 */
export const OUTCOMES = [
  'done',
  'AccessDenied',
  'NoSuchBucket',
  'NoSuchKey',
  'NoSuchUpload',
  'PreconditionFailed',
  'BucketAlreadyOwnedByYou',
  'BucketNotEmpty',
  'TooManyBuckets',
  'InvalidPart',
  'malformed',
  'share-full',
  'outdated',
  'last-copy',
  'QuotaExceeded',
  'catalog-full',
  'has-quota',
  'overtaken',
] as const
export type Outcome = (typeof OUTCOMES)[number]

export function isChange(value: unknown, level = ALL_LEVELS): value is Change {
  if (!isObject(value) || !isType(value.type)) return false
  const [since, schema] = CHANGES[value.type]
  return since <= level && fits(schema, value, level)
}

export function encodeChange(change: Change, inline: Uint8Array = new Uint8Array(0)): Uint8Array {
  const head = encodeMessage(change)
  const writer = new ByteWriter(1 + head.length + inline.length)
  return writer.u8(OBJECTS_CODE).raw(head).raw(inline).finish()
}

/**
 * Decodes an operation as the release of this level does, and returns null if it is malformed
 * there. A field that the level does not know is treated by its place:
 *
 * - At the top it is dropped, because grants are checked by whether a change has a `bucket` and a
 *   `key`.
 * - Inside another field it is kept unchecked, and stored wherever that field is stored whole. The
 *   state hash of level 3 depends on this.
 *
 * `levelOfChange` keeps both kinds out of the log.
 */
export function decodeChange(operation: Uint8Array, level = ALL_LEVELS): Message<Change> | null {
  const { head, body } = decodeMessage(operation.subarray(1))
  if (operation[0] !== OBJECTS_CODE || !isChange(head, level)) return null
  const [, schema] = CHANGES[head.type]
  return {
    head: Object.assign(schema.pick(head as never, level), { type: head.type }) as Change,
    body,
  }
}

/** Returns the feature level from which the operation may enter the log, or NO_LEVEL. */
export function levelOfChange(operation: Uint8Array): number {
  const { head } = decodeMessage(operation.subarray(1))
  if (!isObject(head)) return NO_LEVEL
  const { type, ...fields } = head
  if (!isType(type)) return NO_LEVEL
  const [since, schema] = CHANGES[type]
  return Math.max(since, levelOf(schema, fields))
}

export function encodeOutcomes(outcomes: readonly Outcome[]): Uint8Array {
  return Uint8Array.of(1, ...outcomes.map((outcome) => OUTCOMES.indexOf(outcome)))
}

/** The state machine answers a user who is locked out with a single byte. */
export function decodeOutcomes(result: Uint8Array): Outcome[] {
  return result[0] === 1
    ? Array.from(result.subarray(1), (index) => OUTCOMES[index] ?? 'malformed')
    : ['AccessDenied']
}

/**
 * These changes run also when the state is full, because deleting, unpublishing and repairing must
 * always work. They add at most a few bytes for each chunk.
 */
const ALWAYS_ADMITTED: readonly ChangeType[] = [
  'deleteBucket',
  'delete',
  'setAcl',
  'abortUpload',
  'abandonBlobs',
  'freeBlobs',
  'setHolders',
  'mark',
  'leave',
  'resumeCollection',
  'describeMembers',
  'beginPoint',
  'renewPoint',
  'removePoint',
  'releaseKept',
  'releaseFallbacks',
]
/** The most bytes of rows that one byte of a change's JSON makes. */
const GROWTH_PER_BYTE = 6

/** Returns an upper bound on what the operation adds to the state, for the quota. */
export function growthOfChange(operation: Uint8Array): number {
  const change = decodeChange(operation)
  if (change === null || ALWAYS_ADMITTED.includes(change.head.type)) return 0
  return change.body.length + GROWTH_PER_BYTE * (operation.length - change.body.length)
}
