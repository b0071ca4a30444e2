/**
 * The records of the catalog, and their keys and encodings (docs/internals/objects.md). They are
 * stored data from feature level 3 on. Pure.
 *
 * A *blob* is the data of one PUT or one part. It has a random id, never changes, and is stored in
 * *chunks* of CHUNK_BYTES. An *inline* object is a small one that has no blob: its data is in its
 * row. A *Message* is a JSON value followed by raw bytes (protocol/objects.ts).
 */

import { type Checked, flag, integer, type Shape, text } from '../../../base/pure/shapes.ts'
import { ByteReader, ByteWriter, MalformedError } from '../../../protocol/bytes.ts'
import { ID_DIGITS, isId, isObjectKey } from '../../../protocol/object-names.ts'
import { list, optional, record } from '../../../protocol/schema.ts'

export const CHUNK_BYTES = 2 * 1024 * 1024
/** The chunks of one blob are listed in one log entry, which this limit keeps below 3 MiB. */
export const BLOB_CHUNKS_MAX = 65_536
export const INLINE_BYTES_MAX = 16 * 1024
export const PARTS_MAX = 10_000
export const BUCKETS_MAX = 1000
export const RULES_MAX = 100
export const POLICY_BYTES_MAX = 20 * 1024
export const TAGS_MAX = 10

export const KEYS = {
  /** The StoreRecord. */
  store: 's',
  bucket: (name: string) => `b${name}`,
  /**
   * A Message of the ObjectSummary, whose body is a Message of the Attributes, whose body is the
   * inline data or the extents.
   */
  object: (bucket: string, key: string) => `o${bucket}/${key}`,
  uploads: (bucket: string, prefix: string) => `u${bucket}/${prefix}`,
  /** A Message of the UploadSummary, whose body is a Message of the Attributes. */
  upload: (bucket: string, key: string, id: string) => `u${bucket}/${key}\0${id}`,
  parts: (upload: string) => `q${upload}`,
  part: (upload: string, number: number) => `q${upload}${`${number}`.padStart(5, '0')}`,
  /** A blob that is being written. The value is the id of the writing member. */
  pending: (blob: string) => `p${blob}`,
  /** A Counter of the references to a blob beyond the first. */
  shared: (blob: string) => `r${blob}`,
  /** A blob without references, which a download may still be reading. */
  garbage: (blob: string) => `g${blob}`,
  /** A KeptBlob: it has no references, but a restore point may name it. */
  kept: (blob: string) => `j${blob}`,
  /**
   * A restore point (Point), by the id of the blob that holds its snapshot or the index of its
   * segments.
   */
  point: (blob: string) => `y${blob}`,
  chunk: (name: string) => `c${name}`,
  /** A Counter of the chunks that exactly these members hold. */
  holders: (members: readonly number[]) => `h${members}`,
  /** A Counter of a bucket's objects, or with '' of all objects. */
  usage: (bucket: string) => `n${bucket}`,
  /** A Counter of the unfinished uploads' parts that count towards a bucket's quota. */
  partUsage: (bucket: string) => `t${bucket}`,
  /** A MemberRecord. It may exist before the first bucket. */
  member: (id: number) => `m${id}`,
  fallbacks: 'F',
  /** A Fallback, by the key of its file or the folder of its database (fallbacks.ts). */
  fallback: (bucket: string, unit: string) => `F${bucket}/${unit}`,
  /** The row that an object of a fallback had. */
  fallbackObject: (id: number, key: string) => `O${id}/${key}`,
  /** A blob whose files stay for a fallback. */
  retained: (blob: string, id: number | '') => `R${blob}${id}`,
  /** A Counter with the version of the last change in this slot (fences.ts). */
  fence: (slot: number | '') => `l${slot}`,
  /** The remaining rows are Counters too. Those from `versions` on only rise. */
  buckets: 'k',
  inline: 'i',
  /** Counts the deleted blobs that restore points keep, and their bytes. */
  keptUsage: 'f',
  /** The last era of the newest restore point, or 0 if there is none. `Point` has an example. */
  horizon: 'z',
  versions: 'v',
  /** The present era. */
  era: 'e',
  pointIds: 'a',
  /** Counts the changes of files from the first restore point on. */
  fileChanges: 'd',
  chunkChanges: 'w',
  bucketChanges: 'x',
} as const

export type Pair = readonly [name: string, value: string]
const isTexts = list(text(16_384), 1024)
const isPair: Shape<Pair> = (value): value is Pair => isTexts(value) && value.length === 2
export const isPairs = list(isPair, 2048)

/**
 * `value` is in base64. A checksum of the parts' checksums ends in a hyphen and the number of
 * parts.
 */
const isChecksum = record({ algorithm: [3, text(16)], value: [3, text(128)] })
export type Checksum = Checked<typeof isChecksum>

export const PART_CHECKSUMS_LEVEL = 4
export const PART_CHECKSUMS = [PART_CHECKSUMS_LEVEL, optional(list(text(128), PARTS_MAX))] as const

export const isAttributes = record({
  /** The headers that a GET returns, user metadata included. Their names are in lower case. */
  headers: [3, isPairs],
  tags: [3, optional(isPairs)],
  /** Whether anybody may read the object. */
  isPublic: [3, optional(flag)],
  /** The checksum of each part, by the algorithm of the object's. */
  partChecksums: PART_CHECKSUMS,
})
export type Attributes = Checked<typeof isAttributes>

export const isContent = record({
  size: [3, integer(0)],
  /** The ETag, without quotes. */
  etag: [3, text(64)],
  checksum: [3, optional(isChecksum)],
  modifiedMs: [3, integer(0)],
})
export type Content = Checked<typeof isContent>

export interface ObjectSummary extends Content {
  /** A number that changes with each change of the object, and is never reused. */
  readonly version: number
  readonly isInline: boolean
  /** The multipart upload that made the object. It lets a repeated completion succeed. */
  readonly upload?: string | undefined
  /**
   * The fence of the write that has stored this version, if that write was unconditional. A
   * concurrent write may then count as applied just before it (fences.ts).
   */
  readonly fence?: number | undefined
}

export const isUploadSummary = record({
  createdMs: [3, integer(0)],
  /** When the upload was created or last got a part. */
  activeMs: [3, integer(0)],
  checksum: [3, optional(record({ algorithm: [3, text(16)], isComposite: [3, flag] }))],
})
export type UploadSummary = Checked<typeof isUploadSummary>

export interface Part extends Content {
  readonly number: number
  readonly blob: string
  /** Whether it is in `partUsage`, because its bucket had a quota when it was uploaded. */
  readonly isCounted?: true
}

const isCorsRule = record({
  id: [3, optional(text(255))],
  origins: [3, isTexts],
  methods: [3, isTexts],
  headers: [3, isTexts],
  exposed: [3, isTexts],
  maxAgeSeconds: [3, optional(integer(0))],
})
export type CorsRule = Checked<typeof isCorsRule>

const isLifecycleRule = record({
  prefix: [3, isObjectKey],
  tags: [3, isPairs],
  largerThan: [3, optional(integer(0))],
  smallerThan: [3, optional(integer(0))],
  days: [3, optional(integer(1))],
  dateMs: [3, optional(integer(0))],
  uploadDays: [3, optional(integer(1))],
})
export type LifecycleRule = Checked<typeof isLifecycleRule>

const BUCKET_LIMITS = {
  quotaBytes: [4, optional(integer(0))],
  quotaObjects: [4, optional(integer(0))],
  zonesMin: [4, optional(integer(1, 2))],
  staleReads: [6, optional(flag)],
} as const
export const isBucketLimits = record(BUCKET_LIMITS)

export const BUCKET_SETTINGS = {
  /** Whether anybody may read all objects. */
  isPublic: [3, optional(flag)],
  /** Whether anybody may list the objects. */
  isListable: [3, optional(flag)],
  /** Anybody may read the objects under these prefixes. */
  publicPrefixes: [4, optional(list(isObjectKey, RULES_MAX))],
  /** Anybody may list the objects under these prefixes. */
  listablePrefixes: [4, optional(list(isObjectKey, RULES_MAX))],
  /** The policy that has set `isPublic` and the prefixes, for clients that read it back. */
  policy: [4, optional(text(POLICY_BYTES_MAX))],
  tags: [3, optional(isPairs)],
  cors: [3, optional(list(isCorsRule, RULES_MAX))],
  /** The enabled rules, and the XML of all rules for clients that read them back. */
  lifecycle: [
    3,
    optional(record({ rules: [3, list(isLifecycleRule, RULES_MAX)], xml: [3, text(128 * 1024)] })),
  ],
  ...BUCKET_LIMITS,
} as const
export const isBucketSettings = record(BUCKET_SETTINGS)
export type BucketSettings = Checked<typeof isBucketSettings>
export type Bucket = BucketSettings & { readonly createdMs: number }

/**
 * The marks that a member can have, each with its feature level. `away`: it has been out of reach
 * for `replace-after`, so nobody waits for it. `full`: it has no free space. `leaving`: it is being
 * removed, or was.
 */
export const MARK_LEVELS = { away: 3, full: 3, leaving: 3 }
export type Mark = keyof typeof MARK_LEVELS
export const MARKS = Object.keys(MARK_LEVELS) as readonly Mark[]

/**
 * The state of the whole store, from the first bucket or restore point on. For each mark it lists
 * the members that have it.
 */
export interface StoreRecord extends Readonly<Record<Mark, readonly number[]>> {
  /**
   * Names the folder of the chunks. A restored cluster keeps this id, and any other cluster has
   * another, so no cluster deletes foreign chunks.
   */
  readonly id: string
  /**
   * True from a restore until the operator resumes garbage collection. Meanwhile no node deletes a
   * chunk.
   */
  readonly isHeld: boolean
  /**
   * True from a restore that did not pause garbage collection, until the operator confirms it. Each
   * node then keeps the unknown files that it finds on its disk for a while (sweeper.ts).
   */
  readonly keepsFound?: boolean
  /**
   * Whether capacities decide the members' shares. A store of 0.3.0 lacks it until an operator sets
   * a capacity, so that an upgrade moves no data.
   */
  readonly isWeighted?: boolean
  /**
   * When a restore point was last removed to free space, by the leader's wall clock. It is 0 once
   * an operator has acknowledged that.
   */
  readonly evictedMs?: number
}

export const FAULT_CHARS_MAX = 600
const isCapacity: Shape<number | 'disk'> = (value): value is number | 'disk' =>
  value === 'disk' || integer(0)(value)
const MEMBER_SETTINGS = {
  zone: [4, optional(text(32))],
  capacity: [4, optional(isCapacity)],
  isDraining: [4, optional(flag)],
} as const
export const isMemberSettings = record(MEMBER_SETTINGS)

/** An operator's settings for a member (MemberSettings), and what the nodes have observed of it. */
export const isMemberRecord = record({
  ...MEMBER_SETTINGS,
  /** The size of its disk for chunks, to within a tenth. */
  diskBytes: [4, optional(integer(0))],
  /** Why it cannot use that disk, or '' if it can. */
  fault: [4, optional(text(FAULT_CHARS_MAX))],
  /** Whether the disk of its log lacks the space for a larger state. */
  isCramped: [4, optional(flag)],
  /** Whether it has been out of reach for `repair-after`, so that others take its copies. */
  isGone: [4, optional(flag)],
})
export type MemberRecord = Checked<typeof isMemberRecord>

export interface Counter {
  readonly count: number
  readonly bytes: number
}

export function decodeCounter(value: Uint8Array | null): Counter {
  if (value === null) return { count: 0, bytes: 0 }
  const reader = new ByteReader(value)
  return { count: reader.u64(), bytes: reader.u64() }
}

/** A reference from an object to one blob, which it always uses in full. */
export const isExtent = record({ blob: [3, isId], size: [3, integer(0)] })
export type Extent = Checked<typeof isExtent>

export function encodeExtents(extents: readonly Extent[]): Uint8Array {
  const writer = new ByteWriter()
  for (const { blob, size } of extents) writer.raw(Uint8Array.fromHex(blob)).u64(size)
  return writer.finish()
}

export function decodeExtents(bytes: Uint8Array): Extent[] {
  const extents: Extent[] = []
  for (const reader = new ByteReader(bytes); reader.remaining > 0;) {
    extents.push({ blob: reader.raw(ID_DIGITS / 2).toHex(), size: reader.u64() })
  }
  return extents
}

export interface Chunk {
  readonly name: string
  readonly size: number
  /** The CRC-32 of its bytes. */
  readonly crc: number
  /**
   * Counts the changes of `holders`, so that a change which was decided on an older record is
   * refused.
   */
  readonly version: number
  /** The members that have a synced copy, in ascending order. Some may have been removed since. */
  readonly holders: readonly number[]
  /** Whether it holds the state of an app, which may need more copies (placement.ts). */
  readonly isOfApp?: boolean
  /**
   * The era in which its blob was committed (points.ts). Only the first chunk has it, and not in
   * era 0.
   */
  readonly born?: number
}

export function chunkName(blob: string, index: number): string {
  return `${blob}-${index.toString(16).padStart(4, '0')}`
}

export function blobOf(chunk: string): string {
  return chunk.slice(0, ID_DIGITS)
}

const OF_APP = 1
const HAS_BORN = 2

/** From feature level 4, the holders may be followed by `born`, and then by one byte of flags. */
export function encodeChunk({ size, crc, version, holders, isOfApp, born }: Chunk): Uint8Array {
  const writer = new ByteWriter().u32(size).u32(crc).u64(version)
  for (const holder of holders) writer.u32(holder)
  if (born) writer.u32(born)
  if (born || isOfApp) writer.u8((born ? HAS_BORN : 0) | (isOfApp ? OF_APP : 0))
  return writer.finish()
}

export function decodeChunk(name: string, value: Uint8Array): Chunk {
  const reader = new ByteReader(value)
  const chunk = {
    name,
    size: reader.u32(),
    crc: reader.u32(),
    version: reader.u64(),
    holders: [] as number[],
  }
  while (reader.remaining > 1) chunk.holders.push(reader.u32())
  if (reader.remaining === 0) return chunk
  const flags = reader.u8()
  const born = flags & HAS_BORN ? (chunk.holders.pop() ?? 0) : null
  if (flags < 1 || flags > 3 || born === 0)
    throw new MalformedError(
      `the flags of a chunk must be 1 to 3 and match its fields, but are ${flags}`,
    )
  return Object.assign(
    chunk,
    flags & OF_APP ? { isOfApp: true } : {},
    born === null ? {} : { born },
  )
}

/** Returns the chunks of a whole blob. */
export function chunksOfExtent({ blob, size }: Extent): Pick<Chunk, 'name' | 'size'>[] {
  return Array.from({ length: Math.ceil(size / CHUNK_BYTES) }, (_, index) => ({
    name: chunkName(blob, index),
    size: Math.min(CHUNK_BYTES, size - index * CHUNK_BYTES),
  }))
}

export const isPointSummary = record({
  atMs: [4, integer(0)],
  /** Why the restore point was taken, or '' if by the schedule. */
  reason: [4, text(200)],
  /** The size of its blob. */
  size: [4, integer(1)],
  /**
   * If present, the blob is not a snapshot, but the index of a snapshot's segments, and this is the
   * size of that snapshot.
   */
  snapshotBytes: [5, optional(integer(1))],
  objects: [4, integer(0)],
  /**
   * The fingerprints of two restore points are equal only if no key or file has changed between
   * them.
   */
  fingerprint: [4, text(100)],
})

/**
 * A restore point. Without `stored` it only holds chunks: it is being written, or belongs to a
 * running backup.
 *
 * The catalog does not list the blobs that a point's snapshot names. It counts *eras* instead, and
 * one begins before and after each snapshot. A deleted blob is kept if it was born no later than
 * the *horizon*, the last era of the newest point. It is released once its eras overlap no point.
 *
 *   event                        era  horizon  result
 *   blob A is committed           0      0
 *   point P begins                1    open    P is from 1; each deleted blob would be kept
 *   P's snapshot is taken         2      1     P is from 1 to 1
 *   blob B is committed           2      1
 *   B is deleted                  2      1     B is garbage: it was born in 2, after the horizon
 *   A is deleted                  2      1     A is kept, with `born` 0 and `died` 2
 *   point Q begins and is taken   4      3     Q is from 3 to 3
 *   P is removed                  4      3     A is released: the eras 0 to 2 do not overlap Q
 */
export interface Point {
  readonly blob: string
  /** The restore point's snapshot was taken in one of the eras `from` to `to`. */
  readonly from: number
  readonly to: number
  /**
   * A backup or undo that uses the restore point raises this number periodically, which keeps the
   * point from expiring.
   */
  readonly renewals: number
  readonly stored?: Checked<typeof isPointSummary> & { readonly id: number }
}

/**
 * The eras in which the blob was committed and lost its last reference, and its size. A segment
 * never has a reference: its eras are the `from` of the first and the last restore point that names
 * it.
 */
export type KeptBlob = readonly [born: number, died: number, size: number, isSegment?: true]
