/** Reads the catalog: the replicated metadata of buckets, objects, uploads and chunks. Pure. */
import { type BucketInfo, decodeMessage, type Message } from '../../../protocol/objects.ts'
import {
  type Attributes,
  type Bucket,
  blobOf,
  type Chunk,
  type Counter,
  decodeChunk,
  decodeCounter,
  decodeExtents,
  type Extent,
  isBucketLimits,
  KEYS,
  type KeptBlob,
  type MemberRecord,
  type ObjectSummary,
  type Part,
  type Point,
  type StoreRecord,
  type UploadSummary,
} from './records.ts'
import type { Row, Table } from './table.ts'

export interface StoredObject extends ObjectSummary {
  readonly attributes: Attributes
  /**
   * The data of an *inline* object, a small one that is stored in the catalog itself. Any other
   * object has `extents`, which refer to its blobs.
   */
  readonly inline: Uint8Array
  readonly extents: readonly Extent[]
}

/** The space that an object takes. */
export type Storage = Pick<StoredObject, 'size' | 'isInline' | 'extents'>

export interface Upload extends UploadSummary {
  readonly attributes: Attributes
}

/** The chunks that exactly these members hold. */
export interface HolderSet extends Counter {
  readonly holders: readonly number[]
}

/**
 * The key of an object that may have a public ACL, or else the key up to which no object has one.
 * That is null once the whole bucket was searched.
 */
export type AclSearch = { readonly found: string } | { readonly after: string | null }

/** The blobs that were committed since some moment, and are not freed yet. */
export interface RecentBlobs {
  /** Names that moment. */
  readonly since: string
  readonly used: Set<string>
  readonly garbage: Set<string>
}

const NO_RECORD: MemberRecord = Object.freeze({})
const NOTHING = new Uint8Array(0)

export function headOf<Head>(value: Uint8Array): Head {
  return decodeMessage(value).head as Head
}

export function decodeObject(row: Uint8Array): StoredObject {
  const { head, body: rest } = decodeMessage(row) as Message<ObjectSummary>
  const { head: attributes, body } = decodeMessage(rest) as Message<Attributes>
  return Object.assign(head, {
    attributes,
    inline: head.isInline ? new Uint8Array(body) : NOTHING,
    extents: head.isInline ? [] : decodeExtents(body),
  })
}

/** Reads the catalog's table. Results stay valid when the catalog changes. */
export class Catalog {
  readonly table: Table
  /**
   * Called for each chunk row that is written or removed. The observer is not part of the state: a
   * catalog that was loaded from a snapshot has none.
   */
  observer: ((chunk: Chunk, isRemoved: boolean) => void) | null = null
  /** Set by a leader while a member is out of reach. It is not part of the state. */
  recent: RecentBlobs | null = null
  /** How far the search for a public ACL has come in each bucket. It is not part of the state. */
  readonly aclSearches = new Map<string, AclSearch>()

  constructor(table: Table) {
    this.table = table
  }

  /** The record of the whole store. It is null until the first bucket is created. */
  get store(): StoreRecord | null {
    return this.#shared(KEYS.store)
  }

  has(key: string): boolean {
    return this.table.decoded.has(key) || this.table.get(key) !== null
  }

  counter(key: string): Counter {
    return decodeCounter(this.table.get(key))
  }

  bucket(name: string): Bucket | null {
    return this.#shared(KEYS.bucket(name))
  }

  member(id: number): MemberRecord {
    return this.#shared(KEYS.member(id)) ?? NO_RECORD
  }

  buckets(prefix = ''): BucketInfo[] {
    return Array.from(this.table.scan(KEYS.bucket(prefix)), ({ key, value }) => {
      const bucket = headOf<Bucket>(value)
      const { createdMs, isPublic = false, publicPrefixes = [] } = bucket
      const { count, bytes } = this.counter(KEYS.usage(key.slice(1)))
      return {
        name: key.slice(1),
        createdMs,
        isPublic,
        ...(publicPrefixes.length > 0 && { publicPrefixes }),
        ...isBucketLimits.pick(bucket),
        objects: count,
        bytes,
      }
    })
  }

  summary(bucket: string, key: string): ObjectSummary | null {
    return this.#head(KEYS.object(bucket, key))
  }

  attributes(bucket: string, key: string): Attributes | null {
    const value = this.table.get(KEYS.object(bucket, key))
    return value && headOf(decodeMessage(value).body)
  }

  object(bucket: string, key: string): StoredObject | null {
    const value = this.table.get(KEYS.object(bucket, key))
    return value && decodeObject(value)
  }

  /** Unlike `object`, it neither copies inline data nor decodes its attributes. */
  storage(bucket: string, key: string): Storage | null {
    const value = this.table.get(KEYS.object(bucket, key))
    if (value === null) return null
    const { head, body } = decodeMessage(value) as Message<ObjectSummary>
    const { size, isInline } = head
    return { size, isInline, extents: isInline ? [] : decodeExtents(decodeMessage(body).body) }
  }

  upload(bucket: string, key: string, id: string): Upload | null {
    const value = this.table.get(KEYS.upload(bucket, key, id))
    if (value === null) return null
    const { head, body } = decodeMessage(value) as Message<UploadSummary>
    return { ...head, attributes: headOf(body) }
  }

  part(upload: string, number: number): Part | null {
    return this.#head(KEYS.part(upload, number))
  }

  parts(upload: string, after: number, limit: number): Part[] {
    return this.#page(KEYS.parts(upload), KEYS.part(upload, after), limit).map(({ value }) =>
      headOf(value),
    )
  }

  chunk(name: string): Chunk | null {
    const value = this.table.get(KEYS.chunk(name))
    return value && decodeChunk(name, value)
  }

  /** Returns a page of the chunks whose names begin with `prefix`. */
  chunks(prefix: string, after: string, limit: number): Chunk[] {
    return this.#page(KEYS.chunk(prefix), KEYS.chunk(after), limit).map(({ key, value }) =>
      decodeChunk(key.slice(1), value),
    )
  }

  /**
   * Whether a file of this name is in use or may come into use. Once this turns false for a chunk,
   * it stays false.
   */
  knowsChunk(name: string): boolean {
    return this.has(KEYS.chunk(name)) || this.has(KEYS.pending(blobOf(name)))
  }

  pendingBlobs(): { readonly blob: string; readonly writer: number }[] {
    return Array.from(this.table.scan(KEYS.pending('')), ({ key, value }) => ({
      blob: key.slice(1),
      writer: headOf<number>(value),
    }))
  }

  garbage(after: string, limit: number): string[] {
    return this.#page(KEYS.garbage(''), KEYS.garbage(after), limit).map(({ key }) => key.slice(1))
  }

  point(blob: string): Point | null {
    return this.#head(KEYS.point(blob))
  }

  /** Returns all restore points, the oldest first. */
  points(): Point[] {
    return Array.from(this.table.scan(KEYS.point('')), ({ value }) => headOf<Point>(value)).sort(
      (a, b) => a.from - b.from,
    )
  }

  kept(blob: string): KeptBlob | null {
    return this.#head(KEYS.kept(blob))
  }

  keptBlobs(after: string, limit: number): [blob: string, kept: KeptBlob][] {
    return this.#page(KEYS.kept(''), KEYS.kept(after), limit).map(({ key, value }) => [
      key.slice(1),
      headOf(value),
    ])
  }

  holderSets(): HolderSet[] {
    return Array.from(this.table.scan(KEYS.holders([])), ({ key, value }) => ({
      holders: key.match(/\d+/g)?.map(Number) ?? [],
      ...decodeCounter(value),
    }))
  }

  /** Returns the size of the copies that are listed for a member. */
  bytesOn(member: number): number {
    return this.holderSets().reduce(
      (sum, { holders, bytes }) => sum + (holders.includes(member) ? bytes : 0),
      0,
    )
  }

  /**
   * Returns a cached, frozen row. Every request reads these few rows, so all callers share one
   * object.
   */
  #shared<Head>(key: string): Head | null {
    const known = this.table.decoded.get(key) as Head | undefined
    if (known !== undefined) return known
    const head = this.#head<Head>(key)
    if (head !== null) this.table.decoded.set(key, Object.freeze(head))
    return head
  }

  #head<Head>(key: string): Head | null {
    const value = this.table.get(key)
    return value && headOf<Head>(value)
  }

  #page(prefix: string, after: string, limit: number): Row[] {
    const rows: Row[] = []
    for (const row of this.table.scan(prefix, { after })) {
      if (rows.length === limit) break
      rows.push(row)
    }
    return rows
  }
}
