/**
 * The ids under which etcd clients know leases. Part of the replicated state. Pure.
 *
 * An item stores its lease id as a safe integer, but an etcd client may choose any 64 bits. A
 * chosen id is used directly only if it is above the counter of granted leases and below
 * ETCD_LEASE_BASE, so the id of a lock's lease is never reused. Every other lease of an etcd client
 * gets an id above ETCD_LEASE_BASE, and the chosen id, if any, is its *alias*. An alias outlives
 * its lease while the history has items that name the lease.
 *
 *   the client chooses                       the lease's id             etcd clients see
 *   nothing                                  the next one above 8e15    that id
 *   an id between the counter and 8e15       that id, which the         that id
 *                                            counter will skip
 *   any other id                             the next one above 8e15    the chosen id, as an alias
 */
import { type ByteReader, ByteWriter, MalformedError } from '../../../../protocol/bytes.ts'
import { readInt64, writeInt64 } from '../../../../protocol/etcd/requests.ts'
import { hashItem, type Lanes, MultisetHash } from '../../hash.ts'
import { createSortedMap, type SortedMap } from '../../ordered-map.ts'
import type { Leases } from '../leases.ts'

/**
 * The ids that this table issues begin above this base. Native leases count up from 1 and stay
 * below it, and the leases of keys with a TTL (protocol/kv/expiry.ts) have higher ids still. An
 * etcd client rarely chooses an id in this range. Lock keys cannot collide either: an etcd lock's
 * key ends with its lease id in hex, a native claim's with the id in decimal, and for ids in this
 * range the two never match.
 */
export const ETCD_LEASE_BASE = 8e15
/**
 * A restore raises the native lease counter, so that ids issued after the backup are not reused.
 * To do the same for etcd's ids, `take` raises `#last` to that counter divided by this number. The
 * counter can reach 6e15, so without the division the ids would not be safe integers.
 */
const FLOOR_DIVISOR = 8
/** Unreferenced aliases are dropped each time this many ids have been issued. */
const SWEEP_EVERY = 1024
const ALIASES_PER_RECORD = 2048
const LAST_ID = Uint8Array.of(0x69)
const NOTHING = new Uint8Array(0)

interface Alias {
  readonly chosen: bigint
  /** No event after this revision names the lease, unless the lease still has keys. */
  readonly lastRevision: number
}

export class LeaseIds {
  readonly #aliases: SortedMap<number, Alias>
  /**
   * Dropped aliases, for the events that this node alone retains (history/retention.ts). They are
   * in no snapshot and no hash.
   */
  readonly #retained: SortedMap<number, Alias>
  #prunedAt = 0
  /**
   * Maps each chosen id, in decimal, to its lease. Invariant: it holds exactly the aliases whose
   * leases have not ended.
   */
  readonly #leases: SortedMap<string, number>
  readonly #hash: MultisetHash
  /** The last id that was issued, minus ETCD_LEASE_BASE. */
  #last: number

  /** Creates an empty table, or a copy-on-write clone of `from`. */
  constructor(from?: LeaseIds) {
    this.#aliases = from === undefined ? createSortedMap() : from.#aliases.clone()
    this.#retained = from === undefined ? createSortedMap() : from.#retained.clone()
    this.#leases = from === undefined ? createSortedMap() : from.#leases.clone()
    this.#hash = new MultisetHash(from === undefined ? undefined : from.#hash.lanes)
    this.#last = from === undefined ? 0 : from.#last
  }

  clone(): LeaseIds {
    return new LeaseIds(this)
  }

  /**
   * Forgets the dropped aliases whose leases occur in no event from `oldestRevision` on. It runs at
   * most once per SWEEP_EVERY issued ids.
   */
  prune(oldestRevision: number): void {
    if (this.#last < this.#prunedAt + SWEEP_EVERY) return
    this.#prunedAt = this.#last
    for (const [lease, { lastRevision }] of this.#retained.toArray()) {
      if (lastRevision < oldestRevision) this.#retained.delete(lease)
    }
  }

  get isEmpty(): boolean {
    return this.#last === 0
  }

  /** The hash of the aliases and the last id. It is zero in a new table. */
  get lanes(): Lanes {
    const sum = new MultisetHash(this.#hash.lanes)
    if (this.#last > 0) sum.add(hashItem(LAST_ID, NOTHING, this.#last))
    return sum.lanes
  }

  /** The id that etcd clients see. */
  shown(lease: number): bigint {
    if (lease === 0) return 0n
    return (this.#aliases.get(lease) ?? this.#retained.get(lease))?.chosen ?? BigInt(lease)
  }

  /** Returns the lease that etcd clients know by this id, or 0 if there is none. */
  find(id: bigint, leases: Leases): number {
    const lease = Number(id)
    const isOwn = Number.isSafeInteger(lease) && leases.has(lease) && !this.#aliases.has(lease)
    return this.#leases.get(String(id)) ?? (isOwn ? lease : 0)
  }

  /**
   * Returns the id for a new lease, which the caller then grants. `chosen` must be an unused id, or
   * 0 if the client chose none.
   */
  take(chosen: bigint, leases: Leases, firstRevision: number): number {
    if (chosen > leases.lastId && chosen < ETCD_LEASE_BASE) return Number(chosen)
    this.#last = Math.max(this.#last, Math.floor(leases.lastId / FLOOR_DIVISOR))
    do {
      if (++this.#last % SWEEP_EVERY === 0) this.#sweep(leases, firstRevision)
    } while (this.#leases.has(String(ETCD_LEASE_BASE + this.#last)))
    const lease = ETCD_LEASE_BASE + this.#last
    if (chosen === 0n) return lease
    this.#set(lease, { chosen, lastRevision: 0 })
    this.#leases.set(String(chosen), lease)
    return lease
  }

  /** Records that a key is detached from the lease, at `revision` at the latest. */
  detached(lease: number, revision: number): void {
    const alias = lease > ETCD_LEASE_BASE ? this.#aliases.get(lease) : undefined
    if (alias !== undefined) this.#set(lease, { chosen: alias.chosen, lastRevision: revision })
  }

  /** Records that the lease has ended. Call it after its keys are deleted. */
  ended(lease: number, firstRevision: number): void {
    const alias = this.#aliases.get(lease)
    if (alias === undefined) return
    this.#leases.delete(String(alias.chosen))
    if (alias.lastRevision < firstRevision) this.#set(lease, null)
  }

  #sweep(leases: Leases, firstRevision: number): void {
    for (const [lease, { lastRevision }] of this.#aliases.toArray()) {
      if (lastRevision < firstRevision && !leases.has(lease)) this.#set(lease, null)
    }
  }

  #set(lease: number, alias: Alias | null): void {
    const before = this.#aliases.get(lease)
    if (before !== undefined) this.#hash.remove(hashOf(lease, before))
    if (alias === null && before?.lastRevision) this.#retained.set(lease, before)
    if (alias === null) return void this.#aliases.delete(lease)
    this.#aliases.set(lease, alias)
    this.#hash.add(hashOf(lease, alias))
  }

  // --- snapshots ---------------------------------------------------------------------------------

  /**
   * Yields at least one record. Each is u64 last id, then for each alias u64 lease, i64 chosen id,
   * u64 last revision.
   */
  *records(): Generator<Uint8Array> {
    let record = new ByteWriter().u64(this.#last)
    let count = 0
    for (const [lease, alias] of this.#aliases.entries()) {
      writeAlias(record, lease, alias)
      if (++count % ALIASES_PER_RECORD > 0) continue
      yield record.finish()
      record = new ByteWriter().u64(this.#last)
    }
    yield record.finish()
  }

  /** Reads the next record. Throws MalformedError. */
  read(reader: ByteReader, leases: Leases): void {
    this.#last = reader.u64()
    while (reader.remaining > 0) {
      const lease = reader.u64()
      const isInOrder = lease > (this.#aliases.maxKey() ?? ETCD_LEASE_BASE)
      if (!isInOrder || lease > ETCD_LEASE_BASE + this.#last) {
        throw new MalformedError(
          `the lease ${lease} of an etcd alias is out of order, or was never issued`,
        )
      }
      const alias = { chosen: readInt64(reader), lastRevision: reader.u64() }
      this.#set(lease, alias)
      if (leases.has(lease)) this.#leases.set(String(alias.chosen), lease)
    }
  }
}

function writeAlias(writer: ByteWriter, lease: number, alias: Alias): ByteWriter {
  return writeInt64(writer.u64(lease), alias.chosen).u64(alias.lastRevision)
}

function hashOf(lease: number, alias: Alias): Lanes {
  return hashItem(NOTHING, writeAlias(new ByteWriter(24), lease, alias).finish(), 0)
}
