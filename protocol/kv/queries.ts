/**
 * What clients can ask of the key-value machine without changing it, and its answers, with their
 * encodings. Pure.
 */
import { ByteReader, ByteWriter, MalformedError, unknownCode } from '../bytes.ts'
import { ITEM_HEADER_BYTES, itemFrom, type KvItem, writeItem } from './items.ts'
import type { Part } from './keys.ts'
import { QUERIES, QUERY_BY_CODE } from './operation-table.ts'
import { only } from './results.ts'

export type KvQuery = Readonly<ReturnType<typeof decodeKvQuery>>

export type ItemQuery = Extract<KvQuery, { readonly type: 'get' | 'list' }>

/**
 * Lists the queues of locks and elections (claims.ts) whose key prefixes begin with `prefix`, with
 * `limit` claims at most.
 */
export type QueuesQuery = Extract<KvQuery, { readonly type: 'queues' }>

export interface KvList {
  /** The items, in key order. */
  readonly items: readonly KvItem[]
  /** Whether further keys follow the last item. */
  readonly more: boolean
}

export interface LeaseInfo {
  /** The id that `grantLease` returned. */
  readonly lease: number
  /** The TTL that the lease was granted with, in milliseconds. */
  readonly ttlMs: number
  /** The milliseconds until the lease expires, unless it is renewed. */
  readonly remainingMs: number
  /** How many keys are attached to the lease. */
  readonly keys: number
}

export type LeaseList = Readonly<ReturnType<typeof decodeLeaseList>>

export function isQuery(request: { readonly type: string }): request is KvQuery {
  return request.type in QUERIES
}

export function partsOfQuery(query: KvQuery): Part[] {
  switch (query.type) {
    case 'get':
    case 'ttl':
      return [{ kind: 'key', bytes: query.key }]
    case 'list':
    case 'queues': {
      const { prefix, after } = query
      return (after === null ? [prefix] : [prefix, after]).map((bytes) => ({
        kind: 'bound',
        bytes,
      }))
    }
    case 'range':
      // A trailing zero byte of a bound does not count against the key size limit, because
      // `keyAfter` appends one even to a key of the maximum size.
      return [query.from, query.to ?? query.from].map((end) => ({
        kind: 'bound',
        bytes: end.at(-1) === 0 ? end.subarray(0, -1) : end,
      }))
    case 'leases':
      return []
  }
}

export function encodeKvQuery(query: KvQuery): Uint8Array {
  const writer = new ByteWriter()
  writeKvQuery(writer, query)
  return writer.finish()
}

export function writeKvQuery(writer: ByteWriter, query: KvQuery): ByteWriter {
  switch (query.type) {
    case 'get':
    case 'ttl':
      return writer.u8(QUERIES[query.type].code).raw(query.key)
    case 'list':
    case 'queues':
      writer.u8(QUERIES[query.type].code).bytes(query.prefix)
      writer.u8(query.after === null ? 0 : 1)
      if (query.after !== null) writer.bytes(query.after)
      writer.u32(query.limit)
      return query.type === 'list' ? writer.u8(query.keysOnly ? 1 : 0) : writer
    case 'range':
      writer.u8(QUERIES.range.code).bytes(query.from)
      writer.u8(query.to === null ? 0 : 1)
      if (query.to !== null) writer.bytes(query.to)
      return writer
        .u64(query.revision)
        .u32(query.limit)
        .u8(query.keysOnly ? 1 : 0)
    case 'leases':
      return writer.u8(QUERIES.leases.code).u64(query.after).u32(query.limit)
  }
}

/** Keys are views of the input. Throws MalformedError. */
export function decodeKvQuery(bytes: Uint8Array, start = 0) {
  const reader = new ByteReader(bytes, start)
  const code = reader.u8()
  const type = QUERY_BY_CODE.get(code)
  if (type === 'get') return { type: 'get', key: reader.rest() } as const
  if (type === 'ttl') return { type: 'ttl', key: reader.rest() } as const
  if (type === 'leases') {
    // The query lists the leases with a higher id than `after`.
    return only(reader, { type: 'leases', after: reader.u64(), limit: readLimit(reader) } as const)
  }
  if (type === 'range') {
    const from = reader.bytes()
    const to = reader.flag() ? reader.bytes() : null
    // Revision 0 means the current revision.
    const revision = reader.u64()
    const limit = readLimit(reader)
    return only(reader, { type, from, to, revision, limit, keysOnly: reader.flag() } as const)
  }
  if (type === undefined) throw unknownCode('query', code)
  const prefix = reader.bytes()
  /** Exclusive lower bound, or null. */
  const after = reader.flag() ? reader.bytes() : null
  /**
   * The state machine may return fewer items to bound the size of an answer, and then sets `more`.
   */
  const limit = readLimit(reader)
  if (type === 'queues') return only(reader, { type, prefix, after, limit } as const)
  return only(reader, { type: 'list', prefix, after, limit, keysOnly: reader.flag() } as const)
}

function readLimit(reader: ByteReader): number {
  const limit = reader.u32()
  if (limit < 1) throw new MalformedError('a list needs a limit of at least 1')
  return limit
}

/** The answer to `get`: the item, or null when the key is absent. */
export function encodeKvGot(item: KvItem | null): Uint8Array {
  if (item === null) return new Uint8Array([0])
  const writer = new ByteWriter(1 + ITEM_HEADER_BYTES + item.key.length + item.value.length).u8(1)
  writeItem(writer, item)
  return writer.finish()
}

export function decodeKvGot(bytes: Uint8Array): KvItem | null {
  const reader = new ByteReader(bytes)
  return only(reader, reader.flag() ? itemFrom(reader) : null)
}

/**
 * Encodes the answer to `ttl`: the remaining milliseconds, Infinity for a key that does not expire,
 * or null for an absent key.
 */
export function encodeKvTtl(remainingMs: number | null): Uint8Array {
  if (remainingMs === null) return Uint8Array.of(0)
  if (remainingMs === Number.POSITIVE_INFINITY) return Uint8Array.of(1, 0)
  return new ByteWriter(10).u8(1).u8(1).u64(remainingMs).finish()
}

export function decodeKvTtl(bytes: Uint8Array): number | null {
  const reader = new ByteReader(bytes)
  if (!reader.flag()) return only(reader, null)
  return only(reader, reader.flag() ? reader.u64() : Number.POSITIVE_INFINITY)
}

export function encodeKvList(list: KvList): Uint8Array {
  const writer = new ByteWriter(256).u8(list.more ? 1 : 0).u32(list.items.length)
  for (const item of list.items) writeItem(writer, item)
  return writer.finish()
}

export function decodeKvList(bytes: Uint8Array): KvList {
  const reader = new ByteReader(bytes)
  const more = reader.flag()
  const count = reader.u32()
  const items: KvItem[] = []
  for (let i = 0; i < count; i++) items.push(itemFrom(reader))
  return only(reader, { items, more })
}

export function encodeLeaseList({ leases, more }: LeaseList): Uint8Array {
  const writer = new ByteWriter(256).u8(more ? 1 : 0).u32(leases.length)
  for (const { lease, ttlMs, remainingMs, keys } of leases) {
    writer.u64(lease).u32(ttlMs).u32(remainingMs).u32(keys)
  }
  return writer.finish()
}

export function decodeLeaseList(bytes: Uint8Array) {
  const reader = new ByteReader(bytes)
  const more = reader.flag()
  const count = reader.u32()
  const leases: LeaseInfo[] = []
  for (let i = 0; i < count; i++) {
    const lease = reader.u64()
    const ttlMs = reader.u32()
    leases.push({ lease, ttlMs, remainingMs: reader.u32(), keys: reader.u32() })
  }
  return only(reader, { leases, more })
}
