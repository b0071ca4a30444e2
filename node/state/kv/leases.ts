/**
 * Leases: a key that belongs to one is deleted when it ends. Part of the replicated state; they end
 * by log time, at the same index on every member. Pure.
 *
 * A lease never expires before its TTL has passed in real time. Log time never runs ahead of real
 * time (log-clock.ts), and the leader appends the current log time before each command that grants
 * a lease or keeps it alive. Most renewals are not commands in the log: they arrive with the next
 * time entry (replica/lease-renewals.ts).
 *
 * There are two kinds. A client asks for a *granted* lease. A put with `ttlMs` joins the *shared*
 * lease of its deadline (deadlines.ts), which exists while it has keys, takes any number of them,
 * and does not count towards LEASES_MAX.
 */

import { mark } from '../../../base/pure/marks.ts'
import { Pace, type Sliced, sortedIndices } from '../../../base/pure/slices.ts'
import { ByteReader, ByteWriter, MalformedError } from '../../../protocol/bytes.ts'
import { UNLOGGED_LEVEL } from '../../../protocol/levels.ts'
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
import { STAMP_AGE_MS_MAX, type Unlogged } from '../log-clock.ts'
import { packBytes, unpackBytes } from '../sessions/kept-reply.ts'
import { DEADLINE_STEP_MS, Deadlines } from './deadlines.ts'

/**
 * The overhead that `max-state` counts for each lease, and for each key that is attached to one.
 */
export const LEASE_BYTES = 256
const LEASED_KEY_BYTES = 64
/**
 * The most granted leases. At this size, copying the table for a snapshot takes a few milliseconds.
 */
export const LEASES_MAX = 131_072
/** The times in a list of leases have 32 bits: 49 days. */
const LISTED_MS_MAX = 0xffff_ffff
/** In a snapshot, this value marks a TTL that does not fit into 32 bits and follows as a u64. */
const LONG_TTL = 0xffff_ffff
/** The size of a lease in a snapshot: its id, TTL and expiry time. */
const RECORD_BYTES = 8 + 4 + 8
/**
 * A renewal stays out of the log only if the one before is at most this old. So a restart need not
 * assume a forgotten renewal of a lease that was abandoned long ago. Changing it needs a feature
 * level.
 */
const RENEWAL_GAP_MS_MAX = 60_000
const EXTENDED = 1
const KEPT = 2

/**
 * The user id of a lease that was imported from etcd, which records no owner. No real user has this
 * id.
 */
export const IMPORTED_LEASE_OWNER = 1

interface Lease {
  readonly ttlMs: number
  readonly endsMs: number
  /** Whether an outage has extended the lease since its owner last renewed it. */
  readonly isExtended: boolean
  /**
   * Whether the lease is *kept*, which means that it may have renewals that are not in the log. A
   * logged renewal sets this mark.
   */
  readonly isKept: boolean
  /** The id of the user that was granted the lease, or 0 if that caller was not a named user. */
  readonly user: number
  readonly keys: Set<string>
  /**
   * The copy-on-write token. Only the table with this token changes the set of keys in place;
   * others copy it first.
   */
  readonly owner: object
}

export class Leases {
  /**
   * The id of the user whose operation is being applied, or 0. A new lease belongs to this user.
   */
  grantee = 0
  /** The granted leases by id. Invariant: none has the id of a shared lease. */
  #leases: Map<number, Lease>
  /**
   * An upper bound on the ids while `#leases` is sorted by id. It is null after an id was inserted
   * out of order, as etcd clients can cause.
   */
  #orderedUpTo: number | null
  readonly #deadlines: Deadlines
  readonly #hash: MultisetHash
  #owner: object = {}
  #lastId: number
  /** Invariant: it is the sum of `leasedKeyBytes` over all keys that are attached to a lease. */
  #keyBytes: number
  /** The current log time. */
  #nowMs: number
  /** The cached expiry time of the next granted lease, or null if it must be recomputed. */
  #nextEndMs: number | null = null
  /**
   * Invariant: no granted lease expires before this. Each keep-alive follows a time entry, and this
   * bound saves `advance` a scan of all leases.
   */
  #noEndBeforeMs = 0
  #keptCount: number
  /**
   * Returns the log time of a lease's last renewal that only this node's memory has, or null.
   * Invariant: applying an entry never calls it.
   */
  #unloggedMs: (id: number) => number | null = () => null
  /**
   * The last result of `dueMsAt` for the granted leases. Renewals only move deadlines later, so
   * they never make it too late.
   */
  #noDueBeforeMs = 0

  /** Creates an empty table, or a copy-on-write clone of `from`. */
  constructor(from?: Leases) {
    this.#leases = new Map(from === undefined ? [] : from.#leases)
    this.#orderedUpTo = from === undefined ? 0 : from.#orderedUpTo
    this.#deadlines = new Deadlines(from === undefined ? undefined : from.#deadlines)
    this.#hash = new MultisetHash(from === undefined ? undefined : from.#hash.lanes)
    this.#lastId = from === undefined ? 0 : from.#lastId
    this.#keyBytes = from === undefined ? 0 : from.#keyBytes
    this.#keptCount = from === undefined ? 0 : from.#keptCount
    this.#nowMs = from === undefined ? 0 : from.#nowMs
    // With a new token the original, too, copies a shared set of keys before it changes it.
    if (from !== undefined) from.#owner = {}
  }

  /** The number of granted leases. */
  get count(): number {
    return this.#leases.size
  }

  /** The last id that `grant` has issued or `skip` has skipped. */
  get lastId(): number {
    return this.#lastId
  }

  /** The size that `max-state` counts for the leases. */
  get bytes(): number {
    return this.#leases.size * LEASE_BYTES + this.#keyBytes
  }

  /**
   * The hash of every granted lease, the last id and log time; zero in a new table. The items'
   * hashes cover which keys are attached.
   */
  get lanes(): Lanes {
    const sum = new MultisetHash(this.#hash.lanes)
    if (this.#lastId + this.#nowMs > 0)
      sum.add(hashItem(NOTHING, numbers(this.#lastId), this.#nowMs))
    return sum.lanes
  }

  /** The log time at which the next lease expires, or null if there are none. */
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

  /**
   * Makes the ids continue above `floor`. If they have reached it already, skips the next `count`.
   */
  skip(count: number, floor = 0): void {
    this.#lastId = this.#lastId < floor ? floor : this.#lastId + count
  }

  /** Grants a lease and returns its id, or null if there are LEASES_MAX already. */
  grant(ttlMs: number): number | null {
    if (this.#leases.size >= LEASES_MAX) return null
    do this.#lastId++
    while (this.#leases.has(this.#lastId))
    this.grantAs(this.#lastId, ttlMs)
    return this.#lastId
  }

  /**
   * Grants a lease with the given id. The caller has checked that the id is free, and that there
   * are fewer than LEASES_MAX.
   */
  grantAs(id: number, ttlMs: number): void {
    this.#set(id, {
      ttlMs,
      endsMs: this.#endOf(ttlMs),
      isKept: false,
      isExtended: false,
      user: this.grantee,
      keys: new Set(),
      owner: this.#owner,
    })
  }

  /** Returns the ids of the granted leases in ascending order: of all, or of those of one user. */
  ids(user?: number): number[] {
    const ids = [...this.#inOrder().keys()]
    return user === undefined ? ids : ids.filter((id) => this.userOf(id) === user)
  }

  /** Returns the id of the lease's user (0 for none), or null for a shared or unknown lease. */
  userOf(id: number): number | null {
    return this.#leases.get(id)?.user ?? null
  }

  /** Whether all keys of a granted lease pass the test. */
  everyKey(id: number, passes: (key: Uint8Array) => boolean): boolean {
    for (const key of this.#leases.get(id)?.keys ?? []) if (!passes(unpackBytes(key))) return false
    return true
  }

  /** Returns the TTL that the lease was granted with, or null for a shared or unknown lease. */
  ttlOf(id: number): number | null {
    return this.#leases.get(id)?.ttlMs ?? null
  }

  /**
   * Returns the keys that the lease has at this call, packed and sorted: their insertion order
   * differs on a member that restored a snapshot.
   */
  keysIn(id: number, sharedMax = Number.POSITIVE_INFINITY): Sliced<string[]> {
    if (isSharedLease(id)) return sorted(this.#deadlines.keysAt(deadlineOf(id), sharedMax))
    return sorted([...(this.#leases.get(id)?.keys ?? [])])
  }

  /**
   * Renews the lease for its full TTL. Returns the TTL, or null if there is no such granted lease.
   */
  keep(id: number, level: number): number | null {
    const lease = this.#leases.get(id)
    if (lease === undefined) return null
    const isKept = level >= UNLOGGED_LEVEL
    this.#set(id, { ...lease, endsMs: this.#endOf(lease.ttlMs), isExtended: false, isKept })
    return lease.ttlMs
  }

  /**
   * After an outage, in which clients could not renew, restarts at `timeMs` the TTL of each granted
   * lease with less than 2 * `outageMs` left. A lease is extended only once between two renewals,
   * so an abandoned lease expires however often outages repeat.
   */
  *extend(timeMs: number, outageMs: number): Sliced {
    const pace = new Pace()
    for (const [id, lease] of [...this.#leases]) {
      if (pace.isDue()) yield
      if (lease.isExtended || lease.endsMs >= timeMs + 2 * outageMs) continue
      mark('leases: an outage extends one')
      this.#set(id, { ...lease, endsMs: timeMs + lease.ttlMs + STAMP_AGE_MS_MAX, isExtended: true })
    }
  }

  /** Returns the id of the shared lease for a key that is put now with this TTL. */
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

  /** Attaches a key that is not attached yet. A granted lease must exist. */
  attach(id: number, key: Uint8Array): void {
    if (isSharedLease(id)) this.#deadlines.add(deadlineOf(id), key)
    else this.#own(id)?.keys.add(packBytes(key))
    this.#keyBytes += leasedKeyBytes(key)
  }

  detach(id: number, key: Uint8Array): void {
    if (isSharedLease(id)) this.#deadlines.remove(deadlineOf(id), key)
    else this.#own(id)?.keys.delete(packBytes(key))
    this.#keyBytes -= leasedKeyBytes(key)
  }

  /**
   * Returns the keys that the end of the lease deletes, as `keysIn` does. A shared lease returns
   * none before its deadline, and afterwards as many as one revision may delete: it stays due until
   * it has none left.
   */
  endingKeys(id: number): Sliced<string[]> {
    const isEarly = isSharedLease(id) && deadlineOf(id) > this.#nowMs
    return this.keysIn(id, isEarly ? 0 : DELETED_KEYS_MAX)
  }

  /** Removes a granted lease whose keys are deleted. Any other id is ignored. */
  remove(id: number): void {
    const lease = this.#leases.get(id)
    if (lease === undefined) return
    this.#hash.remove(hashOf(id, lease))
    this.#leases.delete(id)
    this.#keptCount -= +lease.isKept
    this.#nextEndMs = null
  }

  /**
   * Advances log time, and returns the expired leases for the caller to end. Granted leases come
   * first, because clients may be waiting for their locks. Shared leases are added only while the
   * list is shorter than DELETED_KEYS_MAX.
   */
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
   * Returns a page of the leases with ids above `after`. `nowMs` is the best estimate of log time.
   * There may be millions of shared leases and no client can act on them, so a page lists them only
   * if it starts in their id range. That is how a 0.1.0 client looks one up. With a `user`, the
   * page has only the leases of that user.
   */
  list(after: number, limit: number, nowMs: number, user?: number): LeaseList {
    if (isSharedLease(after + 1) && user === undefined)
      return this.#listShared(after + 1, limit, nowMs)
    const leases: LeaseInfo[] = []
    for (const [lease, { ttlMs, keys }] of this.#inOrder()) {
      if (lease <= after || (user !== undefined && this.userOf(lease) !== user)) continue
      if (leases.length >= limit) return { leases, more: true }
      const remainingMs = toldMs(this.remainingMs(lease, nowMs))
      leases.push({ lease, ttlMs: toldMs(ttlMs), remainingMs, keys: keys.size })
    }
    return { leases, more: false }
  }

  /**
   * Returns the remaining TTL without the safety margin and rounding that were added to it, or
   * Infinity for id 0 or an unknown granted lease.
   */
  remainingMs(id: number, nowMs: number): number {
    const leftOf = (endsMs: number) =>
      Math.max(0, endsMs - STAMP_AGE_MS_MAX - Math.max(nowMs, this.#nowMs))
    if (isSharedLease(id)) return leftOf(deadlineOf(id) - DEADLINE_STEP_MS + 1)
    const lease = this.#leases.get(id)
    return lease === undefined
      ? Number.POSITIVE_INFINITY
      : Math.min(lease.ttlMs, leftOf(this.#knownEndOf(id, lease)))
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
    this.#keptCount += +lease.isKept - +(before?.isKept ?? false)
    this.#noDueBeforeMs = Math.min(this.#noDueBeforeMs, lease.endsMs)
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

  // --- renewals outside the log ------------------------------------------------------------------

  get hasKept(): boolean {
    return this.#keptCount > 0
  }

  useUnlogged(unloggedMs: (id: number) => number | null): void {
    this.#unloggedMs = unloggedMs
  }

  /**
   * Whether the lease may be renewed without a log entry. `nowMs` is the leader's estimate of log
   * time, and no time entry that it has proposed is later. So none of those entries can end a lease
   * that passes this check (rule 60).
   */
  mayRenewUnlogged(id: number, nowMs: number): boolean {
    const lease = this.#leases.get(id)
    if (lease === undefined || !lease.isKept || lease.isExtended) return false
    const ageMs = nowMs - (this.#knownEndOf(id, lease) - spanOf(lease))
    return ageMs < Math.min(lease.ttlMs, RENEWAL_GAP_MS_MAX - STAMP_AGE_MS_MAX)
  }

  /** Works like `dueMs`, but counts the unlogged renewals. A result above `nowMs` may be early. */
  dueMsAt(nowMs: number): number {
    if (nowMs >= this.#noDueBeforeMs) {
      this.#noDueBeforeMs = Number.POSITIVE_INFINITY
      for (const [id, lease] of this.#leases)
        this.#noDueBeforeMs = Math.min(this.#noDueBeforeMs, this.#knownEndOf(id, lease))
    }
    return Math.min(this.#noDueBeforeMs, this.#deadlines.firstMs)
  }

  /**
   * Whether every deadline belongs to a lease that is being renewed in memory. A restart renews
   * those anyway, so they need no *checkpoints*, the periodic time entries that keep a restart from
   * delaying deadlines (log-clock.ts).
   */
  areAllRenewed(nowMs: number): boolean {
    for (const id of this.#leases.keys()) {
      const renewedMs = this.#unloggedMs(id)
      if (renewedMs === null || nowMs - renewedMs > RENEWAL_GAP_MS_MAX) return false
    }
    return !Number.isFinite(this.#deadlines.firstMs)
  }

  /**
   * Applies the renewals of a time entry, before log time advances to `timeMs`. If some may be
   * missing, each kept lease counts as renewed at the last moment at which that is possible. It
   * then loses its mark, so an abandoned lease expires however often nodes restart (rule 62).
   */
  *renew(timeMs: number, { renewals, completeMs }: Unlogged): Sliced {
    const pace = new Pace()
    for (const { lease: id, ageMs } of renewals) {
      if (pace.isDue()) yield
      const lease = this.#leases.get(id)
      if (lease?.isKept) this.#prolong(id, lease, timeMs - ageMs)
    }
    if (completeMs === null) return
    for (const [id, lease] of [...this.#leases]) {
      if (pace.isDue()) yield
      const isRecent = this.#nowMs - (lease.endsMs - spanOf(lease)) <= RENEWAL_GAP_MS_MAX
      if (lease.isKept && isRecent)
        this.#prolong(id, { ...lease, isKept: false }, timeMs - completeMs)
    }
  }

  /** Stores the lease as renewed at this log time, unless it already lasts that long. */
  #prolong(id: number, lease: Lease, renewedMs: number): void {
    const endsMs = renewedMs + spanOf(lease)
    if (endsMs > lease.endsMs) this.#set(id, { ...lease, endsMs })
  }

  #knownEndOf(id: number, lease: Lease): number {
    const renewedMs = lease.isKept ? this.#unloggedMs(id) : null
    return renewedMs === null ? lease.endsMs : Math.max(lease.endsMs, renewedMs + spanOf(lease))
  }

  // --- snapshots ---------------------------------------------------------------------------------

  /**
   * u64 last id, u64 log time, then each lease: u64 id, u32 time to live (or LONG_TTL and u64), u64
   * end. Their keys come with the items.
   */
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

  /**
   * Encodes the attributes of feature level 3, for each lease that has any: u64 id, u8 flags
   * (EXTENDED, and from level 5 KEPT), u32 user.
   */
  encodeAttributes(): Uint8Array {
    const writer = new ByteWriter()
    for (const [id, lease] of this.#inOrder()) {
      if (flagsOf(lease) + lease.user > 0) writer.u64(id).u8(flagsOf(lease)).u32(lease.user)
    }
    return writer.finish()
  }

  /** Reads what `encodeAttributes` wrote. Throws MalformedError. */
  readAttributes(reader: ByteReader): void {
    while (reader.remaining > 0) {
      const id = reader.u64()
      const lease = this.#leases.get(id)
      if (lease === undefined)
        throw new MalformedError(
          `the snapshot has attributes of the lease ${id}, but lacks that lease`,
        )
      const flags = reader.u8()
      if (flags > EXTENDED + KEPT)
        throw new MalformedError(
          `the flags of a lease must be at most ${EXTENDED + KEPT}, but are ${flags}`,
        )
      const isExtended = (flags & EXTENDED) > 0
      const isKept = (flags & KEPT) > 0
      this.#set(id, { ...lease, isExtended, isKept, user: reader.u32() })
    }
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
      if (id <= last || isSharedLease(id)) {
        throw new MalformedError(
          `lease ids must ascend and stay below those of shared leases, but ${id} follows ${last}`,
        )
      }
      last = id
      const shortMs = reader.u32()
      const ttlMs = shortMs === LONG_TTL ? reader.u64() : shortMs
      leases.#set(id, {
        ttlMs,
        endsMs: reader.u64(),
        isKept: false,
        isExtended: false,
        user: 0,
        keys: new Set(),
        owner: leases.#owner,
      })
    }
    return leases
  }
}

const NOTHING = new Uint8Array(0)

/**
 * Caps a duration at the 32 bits of the native protocol. A lease of an etcd client may be longer.
 */
export function toldMs(timeMs: number): number {
  return Math.min(timeMs, LISTED_MS_MAX)
}

/**
 * Returns the size that `max-state` counts for attaching a key to a lease, on top of the item's
 * size.
 */
export function leasedKeyBytes(key: Uint8Array): number {
  return LEASED_KEY_BYTES + key.length
}

function* sorted(keys: string[]): Sliced<string[]> {
  if (keys.length < 2) return keys
  const compare = (a: number, b: number) => ((keys[a] as string) < (keys[b] as string) ? -1 : 1)
  const indices = yield* sortedIndices(keys.length, compare)
  return keys.map((_, at) => keys[indices[at] as number] as string)
}

/** Returns the log time from a renewal to the end of the lease. */
function spanOf({ ttlMs }: Lease): number {
  return ttlMs + STAMP_AGE_MS_MAX
}

function flagsOf({ isExtended, isKept }: Lease): number {
  return (isExtended ? EXTENDED : 0) + (isKept ? KEPT : 0)
}

function hashOf(id: number, lease: Lease): Lanes {
  const { ttlMs, endsMs, user } = lease
  const value = new ByteWriter(8).u64(ttlMs)
  if (flagsOf(lease) + user > 0) value.u8(flagsOf(lease)).u32(user)
  return hashItem(numbers(id), value.finish(), endsMs)
}

function numbers(value: number): Uint8Array {
  return new ByteWriter(8).u64(value).finish()
}
