/**
 * The ids under which etcd clients know leases. Part of the replicated state. Pure.
 *
 * An item has room for a safe integer, while a client may choose any 64 bits. A chosen id is the lease's own if the counter of granted
 * leases has not reached it, so the id of a lock's lease never comes back. Every other lease of an etcd client gets an id above
 * ETCD_LEASE_BASE, and the chosen id is its alias. An alias outlives its lease for as long as the history has items that name the lease.
 */
import { type ByteReader, ByteWriter, MalformedError } from '../../../../protocol/bytes.ts'
import { readInt64, writeInt64 } from '../../../../protocol/etcd/requests.ts'
import { hashItem, type Lanes, MultisetHash } from '../../hash.ts'
import { createSortedMap, type SortedMap } from '../../ordered-map.ts'
import type { Leases } from '../leases.ts'

/** Above every counted id, and below the shared leases. Clients rarely choose such an id, and its hex digits never spell a claim's key. */
export const ETCD_LEASE_BASE = 8e15
/** A restore lifts the counted ids to a floor below 6e15. Divided by this, it lifts these ids too. */
const FLOOR_DIVISOR = 8
/** Aliases that nothing names any more are dropped once in so many ids. */
const SWEEP_EVERY = 1024
const ALIASES_PER_RECORD = 2048
const LAST_ID = Uint8Array.of(0x69)
const NOTHING = new Uint8Array(0)

interface Alias {
  readonly chosen: bigint
  /** No later event names the lease, unless it still has keys. */
  readonly lastRevision: number
}

export class LeaseIds {
  readonly #aliases: SortedMap<number, Alias>
  /** Of the leases that have not ended, by alias in decimal digits. */
  readonly #leases: SortedMap<string, number>
  readonly #hash: MultisetHash
  /** The last id that was given out, less ETCD_LEASE_BASE. */
  #last: number

  /** None, or the copy-on-write clone of others. */
  constructor(from?: LeaseIds) {
    this.#aliases = from === undefined ? createSortedMap() : from.#aliases.clone()
    this.#leases = from === undefined ? createSortedMap() : from.#leases.clone()
    this.#hash = new MultisetHash(from === undefined ? undefined : from.#hash.lanes)
    this.#last = from === undefined ? 0 : from.#last
  }

  get isEmpty(): boolean {
    return this.#last === 0
  }

  /** Zero at first. */
  get lanes(): Lanes {
    const sum = new MultisetHash(this.#hash.lanes)
    if (this.#last > 0) sum.add(hashItem(LAST_ID, NOTHING, this.#last))
    return sum.lanes
  }

  /** The id that etcd clients see. */
  shown(lease: number): bigint {
    if (lease === 0) return 0n
    return this.#aliases.get(lease)?.chosen ?? BigInt(lease)
  }

  /** The lease that etcd clients know by this id; 0: there is none. */
  find(id: bigint, leases: Leases): number {
    const lease = Number(id)
    const isOwn = Number.isSafeInteger(lease) && leases.has(lease) && !this.#aliases.has(lease)
    return this.#leases.get(String(id)) ?? (isOwn ? lease : 0)
  }

  /** The id for a new lease, which the caller grants. `chosen` is 0, or free. */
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

  /** A key leaves the lease, at this revision or before. */
  detached(lease: number, revision: number): void {
    const alias = lease > ETCD_LEASE_BASE ? this.#aliases.get(lease) : undefined
    if (alias !== undefined) this.#set(lease, { chosen: alias.chosen, lastRevision: revision })
  }

  /** The lease has ended, and its keys are deleted. */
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
    if (alias === null) return void this.#aliases.delete(lease)
    this.#aliases.set(lease, alias)
    this.#hash.add(hashOf(lease, alias))
  }

  // --- snapshots ------------------------------------------------------------------------------------------------

  /** At least one. Each is u64 last id, then for each alias u64 lease, i64 chosen id, u64 last revision. */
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

  /** Takes the next record. Throws MalformedError. */
  read(reader: ByteReader, leases: Leases): void {
    this.#last = reader.u64()
    while (reader.remaining > 0) {
      const lease = reader.u64()
      const isInOrder = lease > (this.#aliases.maxKey() ?? ETCD_LEASE_BASE)
      if (!isInOrder || lease > ETCD_LEASE_BASE + this.#last) {
        throw new MalformedError('the aliases of leases are out of order')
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
