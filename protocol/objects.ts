/**
 * What clients and nodes agree on about buckets and objects, apart from the S3 API itself. Pure.
 */
import { decodeAsciiJson, encodeAsciiJson } from '../base/pure/ascii-json.ts'
import { ByteReader, ByteWriter, orNull } from './bytes.ts'

/** The bucket of an app, that is a stateful function, has a name with this prefix. */
export const APP_BUCKET_PREFIX = 'fn-'
/** The prefix of the R2 objects in an app's bucket. */
export const R2_PREFIX = 'v1/services/r2/'
/**
 * The operation code of a change of the object catalog. Only a node makes such operations, and it
 * refuses them from clients.
 */
export const OBJECTS_CODE = 25
/**
 * The name of the admin operation that carries the requests of `raft-p2p files` and
 * `raft-p2p bucket`, each as a message.
 */
export const FILES_OPERATION = 'files'
/** The most bytes of a file in one such request or answer. */
export const FILE_PIECE_BYTES = 256 * 1024

/**
 * A JSON value followed by raw bytes. It is encoded as u32 length of the JSON, the JSON in ASCII,
 * the bytes.
 */
export interface Message<Head = unknown> {
  readonly head: Head
  readonly body: Uint8Array
}

export function encodeMessage(head: unknown, body: Uint8Array = new Uint8Array(0)): Uint8Array {
  const json = encodeAsciiJson(head)
  return new ByteWriter(4 + json.length + body.length).bytes(json).raw(body).finish()
}

/** The head of a malformed message is undefined. The body is a view of `bytes`. */
export function decodeMessage(bytes: Uint8Array): Message {
  const reader = new ByteReader(bytes)
  const json = orNull(() => reader.bytes())
  return { head: json === null ? undefined : decodeAsciiJson(json), body: reader.rest() }
}

export const BUCKET_NAME_RULE =
  '3 to 63 lower-case letters, digits, hyphens and single dots, with a letter or digit at each end and around each dot, and no IP address'

export function isBucketName(name: unknown): name is string {
  return (
    typeof name === 'string' &&
    /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/.test(name) &&
    !/\.[.-]|-\.|^\d+(\.\d+){3}$/.test(name)
  )
}

export const ZONE_NAME_RULE = '1 to 32 letters, digits, dots, hyphens and underscores'

/**
 * Returns the stored form of a zone's name, or null. Names are case-insensitive, because `Home` and
 * `home` must not count as two places. The name `none` is stored as '', which means no zone.
 */
export function parseZone(text: string): string | null {
  const zone = text.trim().toLowerCase().normalize()
  if (zone === 'none') return ''
  return zone.length <= 32 && /^[\p{L}\p{N}][\p{L}\p{M}\p{N}._-]*$/u.test(zone) ? zone : null
}

/** What an operator sets for a member. */
export interface MemberSettings {
  /** The member's zone: a location that it may share with other members, or '' for none. */
  readonly zone?: string
  /** The most bytes of chunks that it holds. With `disk`, the size of its disk counts. */
  readonly capacity?: number | 'disk'
  /** Whether it hands its chunks to the other members. */
  readonly isDraining?: boolean
}

/** A change of the layout. Each member is given by its number, its name or the start of its key. */
export interface LayoutChange {
  readonly members: readonly string[]
  readonly settings: MemberSettings
}

/** What an administrator sets for a bucket. Each is absent unless it was set. */
export interface BucketLimits {
  readonly quotaBytes?: number | undefined
  readonly quotaObjects?: number | undefined
  /** With 2, an upload is acknowledged only when it is synced in two zones. */
  readonly zonesMin?: number | undefined
  /** Whether S3 reads and the dashboard fall back to a stale read when no majority answers. */
  readonly staleReads?: boolean | undefined
}

/**
 * `stale` answers from the node's own catalog. `fallback` does so only when no majority answers,
 * and only for a bucket with `staleReads`. The default is a
 * linearizable read.
 */
export type FileConsistency = (typeof FILE_CONSISTENCIES)[number]
export const FILE_CONSISTENCIES = ['stale', 'fallback'] as const

/** An answer may lack the writes of the last `ageMs`, which is null if the node cannot tell. */
export interface Staleness {
  readonly ageMs: number | null
}

export interface MaybeStale {
  readonly stale?: Staleness
}

/** Returns the HTTP headers that mark a stale answer. */
export function staleHeadersOf(stale: Staleness | null | undefined): Record<string, string> {
  if (!stale) return {}
  return { 'raft-stale': 'true', ...(stale.ageMs !== null && { 'raft-lag-ms': `${stale.ageMs}` }) }
}

/**
 * The objects that a caller may read and write, as prefixes of `bucket/key`. Each prefix is a
 * string with one character for each byte of its UTF-8 encoding.
 */
export type ObjectRights = Readonly<Record<'read' | 'write', readonly string[]>>

/** The state of one app, such as its databases, the large assets of all apps, or a volume. */
export type AppPart = 'state' | 'assets' | 'volume'

export interface BucketInfo extends BucketLimits {
  readonly name: string
  readonly createdMs: number
  /** Whether anybody may read its objects without credentials. */
  readonly isPublic: boolean
  /** The prefixes under which anybody may read. It is absent if there are none. */
  readonly publicPrefixes?: readonly string[]
  /** Whether some object has the ACL public-read, although the bucket is not public. */
  readonly hasPublicAcls?: boolean
  /** What apps keep in it. It is absent for an ordinary bucket. */
  readonly appPart?: AppPart
  /**
   * The number of objects and their total size. Both are null for a caller that may read only a
   * part of the bucket.
   */
  readonly objects: number | null
  readonly bytes: number | null
  /** With `listsGrants`: the prefixes of keys that the caller may use. */
  readonly grants?: { readonly read: readonly string[]; readonly write: readonly string[] }
}

interface Path {
  readonly bucket: string
  readonly key: string
}

/** What an object keeps of its file, as the text of rclone's user metadata. */
export interface FileMetadata {
  /** The date in seconds since 1970, such as `1433160000.25`. */
  readonly mtime?: string
  /** The type and permissions in octal, such as `100755`. */
  readonly mode?: string
}
export const METADATA_FORMS = { mtime: /^-?\d{1,12}(\.\d{1,20})?$/, mode: /^[0-7]{1,8}$/ }

export interface FileInfo {
  readonly key: string
  readonly size: number
  /** The MD5 in hex, unless the object was uploaded in parts: then it contains a hyphen. */
  readonly etag: string
  readonly modifiedMs: number
  /** In a listing, this marks an object that anybody may read. */
  readonly isPublic?: true
  /**
   * The object's version, which is new after each change. It is sent with `listsVersions` or
   * `isDetailed`.
   */
  readonly version?: number
  /** The `Content-Type`. It is sent with `isDetailed`. */
  readonly mediaType?: string
  /** The file's date and mode. They are sent with `withMetadata`. */
  readonly metadata?: FileMetadata
}

/** A complete version of a file or database whose newest one has lost a chunk. */
export interface EarlierVersion {
  /** The key of the file, or the folder of the database. */
  readonly unit: string
  /** Identifies the damaged version. */
  readonly version: number
  readonly modifiedMs: number
}

/** An object of which some chunks have no reachable copy. */
export interface DamagedFile extends Path {
  readonly missingChunks: number
  /** The members that are out of reach and have copies of them. */
  readonly holders: readonly number[]
}

export interface FilePage extends MaybeStale {
  readonly files: readonly FileInfo[]
  readonly prefixes: readonly string[]
  /** The `after` of the next page. */
  readonly next: string | null
}

export interface FileCopies {
  /** An inline object has no chunks: it is in the state of every member. */
  readonly isInline: boolean
  /** The sizes of the parts, if the object was uploaded in parts. */
  readonly partSizes?: readonly number[]
  /** Set if some chunk has no reachable copy. */
  readonly isUnreadable?: true
  /** Counts the chunks by the members that hold them. */
  readonly copies: readonly { readonly holders: readonly number[]; readonly chunks: number }[]
}

export interface CheckedPage {
  readonly checked: number
  /**
   * With `listsSingle`: the readable objects with a chunk that lacks a second copy.
   */
  readonly single?: readonly DamagedFile[]
  readonly damaged: readonly DamagedFile[]
  readonly next: string | null
}

/** What a LayoutChange would do. */
export interface LayoutPlan {
  readonly memberIds: readonly number[]
  /** The size of the copies to make. */
  readonly movingBytes: number
  readonly copies: readonly [before: number, after: number]
  readonly zones: readonly [before: number, after: number]
  /** The capacity for files with all their copies; null if unknown. */
  readonly usableBytes: readonly [before: number | null, after: number | null]
}
