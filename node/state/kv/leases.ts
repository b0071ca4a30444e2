/**
 * Leases: a key that belongs to one is deleted when it ends. Part of the replicated state; they end by log time, at the same index on
 * every member. Pure.
 *
 * A lease never ends before its time to live is over, by true time. Log time never runs ahead of true time (log-clock.ts), and the leader
 * puts the present log time in front of each command that grants a lease or keeps it alive.
 *
 * A client is granted a lease. A put with `ttlMs` joins the shared lease of its deadline instead (deadlines.ts), which exists while it has
 * keys, takes any number of them, and counts against no limit.
 */

import { mark } from '../../../base/pure/marks.ts'
import { ByteReader, ByteWriter, MalformedError } from '../../../protocol/bytes.ts'
import {
  DEADLINE_MS_MAX,
  DELETED_KEYS_MAX,
  deadlineOf,
  isSharedLease,
  type LeaseInfo,
  type LeaseList,
  sharedLeaseOf,
} from '../../../protocol/protocol.ts'
import { hashItem, type Lanes, MultisetHash } from '../hash.ts'
import { STAMP_AGE_MS_MAX } from '../log-clock.ts'
import { packBytes, unpackBytes } from '../sessions/kept-reply.ts'
import { DEADLINE_STEP_MS, Deadlines } from './deadlines.ts'

/** What a lease takes besides its keys, and each of its keys besides its bytes. */
export const LEASE_BYTES = 256
const LEASED_KEY_BYTES = 64
/** Copying the table for a snapshot takes a few milliseconds with so many. */
export const LEASES_MAX = 131_072
/** The times in a list of leases have 32 bits: 49 days. */
const LISTED_MS_MAX = 0xffff_ffff
/** In a snapshot, in place of a time to live that needs more than 32 bits. */
const LONG_TTL = 0xffff_ffff
/** id, ttl, end. */
const RECORD_BYTES = 8 + 4 + 8

interface Lease {
  readonly ttlMs: number
  readonly endsMs: number
  readonly keys: Set<string>
  /** Only the table with this token changes the keys in place; others copy them first. */
  readonly owner: object
}

export class Leases {
  #leases: Map<number, Lease>
  /** No id in `#leases` is higher. Null: they are not in the order of their ids, because etcd clients have leases too. */
  #orderedUpTo: number | null
  readonly #deadlines: Deadlines
  readonly #hash: MultisetHash
  #owner: object = {}
  #lastId: number
  /** Of all keys that belong to leases. */
  #keyBytes: number
  /** Log time. */
  #nowMs: number
  /** When the first lease ends; null: it must be looked for. */
  #nextEndMs: number | null = null
  /** No lease ends before this. It spares the time entry in front of each keep-alive a walk over all leases. */
  #noEndBeforeMs = 0

  /** No leases, or the copy-on-write clone of others. */
  constructor(from?: Leases) {
    this.#leases = new Map(from === undefined ? [] : from.#leases)
    this.#orderedUpTo = from === undefined ? 0 : from.#orderedUpTo
    this.#deadlines = new Deadlines(from === undefined ? undefined : from.#deadlines)
    this.#hash = new MultisetHash(from === undefined ? undefined : from.#hash.lanes)
    this.#lastId = from === undefined ? 0 : from.#lastId
    this.#keyBytes = from === undefined ? 0 : from.#keyBytes
    this.#nowMs = from === undefined ? 0 : from.#nowMs
    // Both sides now copy shared keys before a change.
    if (from !== undefined) from.#owner = {}
  }

  /** Of the granted ones. */
  get count(): number {
    return this.#leases.size
  }

  /** The last id that `grant` has counted. */
  get lastId(): number {
    return this.#lastId
  }

  /** What the limit on the state counts. */
  get bytes(): number {
    return this.#leases.size * LEASE_BYTES + this.#keyBytes
  }

  /** Over every lease, the last id and log time; zero at first. Their keys stand in the items. */
  get lanes(): Lanes {
    const sum = new MultisetHash(this.#hash.lanes)
    if (this.#lastId + this.#nowMs > 0)
      sum.add(hashItem(NOTHING, numbers(this.#lastId), this.#nowMs))
    return sum.lanes
  }

  /** The log time at which the first lease ends; null: there are none. */
  get dueMs(): number | null {
    const dueMs = Math.min(this.#grantedDueMs, this.#deadlines.firstMs)
    return Number.isFinite(dueMs) ? dueMs : null
  }

  get #grantedDueMs(): number {
    if (this.#nextEndMs === null) {
      this.#nextEndMs = Number.POSITIVE_INFINITY
      for (const { endsMs } of this.#leases.values()) {
        if (endsMs < this.#nextEndMs) this.#nextEndMs = endsMs
      }
      this.#noEndBeforeMs = this.#nextEndMs
    }
    return this.#nextEndMs
  }

  /** Continues above `floor`. If the ids have passed it, gives out none of the next `count`. */
  skip(count: number, floor = 0): void {
    this.#lastId = this.#lastId < floor ? floor : this.#lastId + count
  }

  /** Returns the id. Null: there are too many. */
  grant(ttlMs: number): number | null {
    if (this.#leases.size >= LEASES_MAX) return null
    do this.#lastId++
    while (this.#leases.has(this.#lastId))
    this.grantAs(this.#lastId, ttlMs)
    return this.#lastId
  }

  /** No lease has this id, and there is room for one more. */
  grantAs(id: number, ttlMs: number): void {
    this.#set(id, { ttlMs, endsMs: this.#endOf(ttlMs), keys: new Set(), owner: this.#owner })
  }

  /** Of the granted ones, in ascending order. */
  ids(): number[] {
    return [...this.#inOrder().keys()]
  }

  /** As it was granted; null for a shared lease. */
  ttlOf(id: number): number | null {
    return this.#leases.get(id)?.ttlMs ?? null
  }

  /** In ascending order. A restored lease has got its keys in another one. */
  keysIn(id: number): Uint8Array[] {
    if (isSharedLease(id)) return this.#deadlines.keysAt(deadlineOf(id), Number.POSITIVE_INFINITY)
    return [...(this.#leases.get(id)?.keys ?? [])].sort().map(unpackBytes)
  }

  /** The lease begins its whole life anew. Returns this life; null: there is no such lease. */
  keep(id: number): number | null {
    const lease = this.#leases.get(id)
    if (lease === undefined) return null
    this.#set(id, { ...lease, endsMs: this.#endOf(lease.ttlMs) })
    return lease.ttlMs
  }

  /** The shared lease for a key that is put now. */
  sharedFor(ttlMs: number): number {
    const deadlineMs = Math.ceil(this.#endOf(ttlMs) / DEADLINE_STEP_MS) * DEADLINE_STEP_MS
    return sharedLeaseOf(Math.min(deadlineMs, DEADLINE_MS_MAX))
  }

  has(id: number): boolean {
    return isSharedLease(id) ? this.keysOf(id) > 0 : this.#leases.has(id)
  }

  /** How many keys belong to the lease. */
  keysOf(id: number): number {
    if (isSharedLease(id)) return this.#deadlines.countAt(deadlineOf(id))
    return this.#leases.get(id)?.keys.size ?? 0
  }

  /** The lease is there, and the key does not belong to it yet. */
  attach(id: number, key: Uint8Array): void {
    if (isSharedLease(id)) this.#deadlines.add(deadlineOf(id), key)
    else this.#own(id)?.keys.add(packBytes(key))
    this.#keyBytes += leasedKeyBytes(key)
  }

  /** The key belongs to the lease, unless that has just ended. */
  detach(id: number, key: Uint8Array): void {
    if (isSharedLease(id)) this.#deadlines.remove(deadlineOf(id), key)
    else if (this.#own(id)?.keys.delete(packBytes(key)) !== true) return
    this.#keyBytes -= leasedKeyBytes(key)
  }

  /**
   * Takes the lease out, and returns its keys in ascending order, which the caller deletes. A shared lease gives none before its deadline,
   * and then as many as one revision may delete: it is due until it has no keys left.
   */
  end(id: number): Uint8Array[] {
    if (isSharedLease(id)) {
      const deadlineMs = deadlineOf(id)
      return deadlineMs > this.#nowMs ? [] : this.#deadlines.keysAt(deadlineMs, DELETED_KEYS_MAX)
    }
    const lease = this.#leases.get(id)
    if (lease === undefined) return []
    const keys = this.keysIn(id)
    this.#hash.remove(hashOf(id, lease))
    this.#leases.delete(id)
    this.#nextEndMs = null
    for (const key of keys) this.#keyBytes -= leasedKeyBytes(key)
    return keys
  }

  /** Log time is `timeMs` now. Returns the leases that are over, which the caller ends: the granted ones first, because callers wait for locks. */
  advance(timeMs: number): number[] {
    this.#nowMs = timeMs
    const over = this.#grantedOver(timeMs)
    if (timeMs < this.#deadlines.firstMs) return over
    mark('leases: a deadline has come')
    for (const [deadlineMs] of this.#deadlines.from(0)) {
      if (deadlineMs > timeMs || over.length >= DELETED_KEYS_MAX) break
      over.push(sharedLeaseOf(deadlineMs))
    }
    return over
  }

  #grantedOver(timeMs: number): number[] {
    if (timeMs < this.#noEndBeforeMs || timeMs < this.#grantedDueMs) return []
    mark('leases: one ends')
    const over = [...this.#leases].flatMap(([id, { endsMs }]) => (endsMs <= timeMs ? [id] : []))
    return over.sort((a, b) => a - b)
  }

  #inOrder(): ReadonlyMap<number, Lease> {
    if (this.#orderedUpTo === null) {
      const sorted = [...this.#leases].sort((a, b) => a[0] - b[0])
      this.#leases = new Map(sorted)
      this.#orderedUpTo = sorted.at(-1)?.[0] ?? 0
    }
    return this.#leases
  }

  /**
   * `nowMs`: the best estimate of log time, at least that of the last time entry. Shared leases may be millions, and nobody can act on
   * them, so a page has them only when it begins among them: a client of 0.1.0 looks one up in this way.
   */
  list(after: number, limit: number, nowMs: number): LeaseList {
    if (isSharedLease(after + 1)) return this.#listShared(after + 1, limit, nowMs)
    const leases: LeaseInfo[] = []
    for (const [lease, { ttlMs, keys }] of this.#inOrder()) {
      if (lease <= after) continue
      if (leases.length >= limit) return { leases, more: true }
      const remainingMs = toldMs(this.remainingMs(lease, nowMs))
      leases.push({ lease, ttlMs: toldMs(ttlMs), remainingMs, keys: keys.size })
    }
    return { leases, more: false }
  }

  /** Without what the machine has added to the time that was asked for. Infinity: there is no such lease. */
  remainingMs(id: number, nowMs: number): number {
    const leftOf = (endsMs: number) =>
      Math.max(0, endsMs - STAMP_AGE_MS_MAX - Math.max(nowMs, this.#nowMs))
    if (isSharedLease(id)) return leftOf(deadlineOf(id) - DEADLINE_STEP_MS + 1)
    const lease = this.#leases.get(id)
    return lease === undefined
      ? Number.POSITIVE_INFINITY
      : Math.min(lease.ttlMs, leftOf(lease.endsMs))
  }

  #listShared(first: number, limit: number, nowMs: number): LeaseList {
    const leases: LeaseInfo[] = []
    for (const [deadlineMs, keys] of this.#deadlines.from(deadlineOf(first))) {
      if (leases.length >= limit) return { leases, more: true }
      const lease = sharedLeaseOf(deadlineMs)
      const remainingMs = toldMs(this.remainingMs(lease, nowMs))
      leases.push({ lease, ttlMs: remainingMs, remainingMs, keys })
    }
    return { leases, more: false }
  }

  #endOf(ttlMs: number): number {
    return this.#nowMs + ttlMs + STAMP_AGE_MS_MAX
  }

  #set(id: number, lease: Lease): void {
    const before = this.#leases.get(id)
    if (before !== undefined) this.#hash.remove(hashOf(id, before))
    else if (this.#orderedUpTo !== null) this.#orderedUpTo = id > this.#orderedUpTo ? id : null
    this.#leases.set(id, lease)
    this.#hash.add(hashOf(id, lease))
    this.#noEndBeforeMs = Math.min(this.#noEndBeforeMs, lease.endsMs)
    this.#nextEndMs = null
  }

  #own(id: number): Lease | undefined {
    const lease = this.#leases.get(id)
    if (lease === undefined || lease.owner === this.#owner) return lease
    const copy = { ...lease, keys: new Set(lease.keys), owner: this.#owner }
    this.#leases.set(id, copy)
    return copy
  }

  // --- snapshots ------------------------------------------------------------------------------------------------

  /** u64 last id, u64 log time, then each lease: u64 id, u32 time to live (or LONG_TTL and u64), u64 end. Their keys come with the items. */
  encode(): Uint8Array {
    const writer = new ByteWriter(16 + this.#leases.size * RECORD_BYTES)
    writer.u64(this.#lastId).u64(this.#nowMs)
    for (const [id, { ttlMs, endsMs }] of this.#inOrder()) {
      writer.u64(id).u32(Math.min(ttlMs, LONG_TTL))
      if (ttlMs >= LONG_TTL) writer.u64(ttlMs)
      writer.u64(endsMs)
    }
    return writer.finish()
  }

  /** Throws MalformedError. */
  static decode(bytes: Uint8Array): Leases {
    const reader = new ByteReader(bytes)
    const leases = new Leases()
    leases.#lastId = reader.u64()
    leases.#nowMs = reader.u64()
    let last = 0
    while (reader.remaining > 0) {
      const id = reader.u64()
      if (id <= last || isSharedLease(id)) throw new MalformedError('leases are out of order')
      last = id
      const shortMs = reader.u32()
      const ttlMs = shortMs === LONG_TTL ? reader.u64() : shortMs
      leases.#set(id, { ttlMs, endsMs: reader.u64(), keys: new Set(), owner: leases.#owner })
    }
    return leases
  }
}

const NOTHING = new Uint8Array(0)

/** As the native protocol can carry it. A lease of an etcd client may live longer. */
export function toldMs(timeMs: number): number {
  return Math.min(timeMs, LISTED_MS_MAX)
}

/** What a key takes for its lease, besides what its item takes. */
export function leasedKeyBytes(key: Uint8Array): number {
  return LEASED_KEY_BYTES + key.length
}

function hashOf(id: number, { ttlMs, endsMs }: Lease): Lanes {
  return hashItem(numbers(id), numbers(ttlMs), endsMs)
}

function numbers(value: number): Uint8Array {
  return new ByteWriter(8).u64(value).finish()
}
