/** The changes of the catalog as they stand in the log: OBJECTS_CODE, then a Message whose body is the data of an inline object. Pure. */
import {
  type Checked,
  flag,
  integer,
  isObject,
  listOf,
  objectOf,
  oneOf,
  optional,
} from '../../base/pure/shapes.ts'
import { ByteWriter } from '../../protocol/bytes.ts'
import {
  decodeMessage,
  encodeMessage,
  isBucketName,
  type Message,
  OBJECTS_CODE,
} from '../../protocol/objects.ts'
import { isCondition } from './conditions.ts'
import {
  BLOB_CHUNKS_MAX,
  isAttributes,
  isBucketSettings,
  isChunkName,
  isContent,
  isExtent,
  isId,
  isObjectKey,
  isPairs,
  isUploadSummary,
  MARKS,
  PARTS_MAX,
} from './records.ts'

/** The most objects or blobs that one change names. */
export const BATCH_MAX = 1000

const isU32 = integer(0, 0xffff_ffff)
const isMembers = listOf(isU32, 1024)
const isNewBlob = objectOf({
  id: isId,
  chunks: listOf(objectOf({ crc: isU32, holders: isMembers }), BLOB_CHUNKS_MAX),
})
/** A pending blob whose chunks are written. */
export type NewBlob = Checked<typeof isNewBlob>

const PATH = { bucket: isBucketName, key: isObjectKey }
const isSource = objectOf({ ...PATH, version: integer(0) })
/** The object that a copy has read. The copy is refused if that has changed, so it reads and writes at one point in time. */
export type Source = Checked<typeof isSource>
const OBJECT = { ...PATH, content: isContent, condition: isCondition }
const PUT = { ...OBJECT, attributes: isAttributes, source: optional(isSource) }
const isExtents = listOf(isExtent, PARTS_MAX)

const SHAPES = {
  /** The `store` of the first bucket becomes the id of the StoreRecord. */
  createBucket: objectOf({
    bucket: isBucketName,
    store: isId,
    createdMs: integer(0),
    settings: isBucketSettings,
  }),
  /** Replaces the settings that it names. */
  configureBucket: objectOf({ bucket: isBucketName, settings: isBucketSettings }),
  deleteBucket: objectOf({ bucket: isBucketName }),
  /** `shareBytes` is the limit on the data of all inline objects. */
  putInline: objectOf({ ...PUT, shareBytes: integer(0) }),
  putBlob: objectOf({ ...PUT, blob: isNewBlob }),
  /** Shares the blobs of the source. It repeats their extents, because the quota bounds growth by the length of an operation. */
  copy: objectOf({ ...PUT, source: isSource, extents: isExtents }),
  tag: objectOf({ ...PATH, tags: isPairs }),
  /** It has one outcome for each object. */
  delete: objectOf({
    bucket: isBucketName,
    objects: listOf(objectOf({ key: isObjectKey, condition: isCondition }), BATCH_MAX),
  }),
  createUpload: objectOf({
    ...PATH,
    upload: isId,
    summary: isUploadSummary,
    attributes: isAttributes,
  }),
  putPart: objectOf({
    ...PATH,
    upload: isId,
    number: integer(1, PARTS_MAX),
    content: isContent,
    blob: isNewBlob,
  }),
  completeUpload: objectOf({ ...OBJECT, upload: isId, extents: isExtents }),
  /** With `activeMs`, it is refused if the upload has got a part since. */
  abortUpload: objectOf({ ...PATH, upload: isId, activeMs: optional(integer(0)) }),
  beginBlob: objectOf({ blob: isId, writer: isU32 }),
  /** Ends pending blobs. A write that names one of them later is refused. */
  abandonBlobs: objectOf({ blobs: listOf(isId, BATCH_MAX) }),
  /** Forgets the chunks of garbage blobs, after which the nodes delete their files. */
  freeBlobs: objectOf({ blobs: listOf(isId, BATCH_MAX) }),
  setHolders: objectOf({ chunk: isChunkName, version: integer(0), holders: isMembers }),
  mark: objectOf({ member: isU32, mark: oneOf(MARKS), isSet: flag }),
  /** Marks a member as leaving, if each of its chunks is also on a member that stays and is `confirmed`, which means that it has checked its files. */
  leave: objectOf({ member: isU32, confirmed: isMembers }),
  resumeCollection: objectOf({}),
}

export type ChangeType = keyof typeof SHAPES
export const CHANGE_TYPES = Object.keys(SHAPES) as ChangeType[]
export type Change<Type extends ChangeType = ChangeType> = {
  [One in Type]: { readonly type: One } & Checked<(typeof SHAPES)[One]>
}[Type]

/** A result is the byte 1, and the index in this list of each outcome. So add only at the end. The names in upper case are S3's error codes. */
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
] as const
export type Outcome = (typeof OUTCOMES)[number]

export function isChange(value: unknown): value is Change {
  return isObject(value) && oneOf(CHANGE_TYPES)(value.type) && SHAPES[value.type](value)
}

export function encodeChange(change: Change, inline?: Uint8Array): Uint8Array {
  const message = encodeMessage(change, inline)
  return new ByteWriter(1 + message.length).u8(OBJECTS_CODE).raw(message).finish()
}

/** Returns null if the operation is malformed. */
export function decodeChange(operation: Uint8Array): Message<Change> | null {
  const { head, body } = decodeMessage(operation.subarray(1))
  if (operation[0] !== OBJECTS_CODE || !isChange(head)) return null
  // Unknown fields are dropped, because grants are checked by whether a change has a `bucket` and a `key`.
  return {
    head: Object.assign(SHAPES[head.type].pick(head as never), { type: head.type }) as Change,
    body,
  }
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

/** These changes run also when the state is full, because deleting and repairing must. They add at most a few bytes for each chunk. */
const ALWAYS_ADMITTED: readonly ChangeType[] = [
  'deleteBucket',
  'delete',
  'abortUpload',
  'abandonBlobs',
  'freeBlobs',
  'setHolders',
  'mark',
  'leave',
  'resumeCollection',
]
/** The most bytes of rows that one byte of a change's JSON makes. */
const GROWTH_PER_BYTE = 6

/** Returns an upper bound on what the operation adds to the state, for the quota. */
export function growthOfChange(operation: Uint8Array): number {
  const change = decodeChange(operation)
  if (change === null || ALWAYS_ADMITTED.includes(change.head.type)) return 0
  return change.body.length + GROWTH_PER_BYTE * (operation.length - change.body.length)
}
