/**
 * The data of the key-value machine: items, leases, claims, users, objects, history and revision.
 * Operations change items only through `put` and the deletes, which keep all of these consistent.
 * Pure.
 */

import { Pace, type Sliced } from '../../../base/pure/slices.ts'
import { CLAIMS_LEVEL } from '../../../protocol/levels.ts'
import { isClaim, type KvItem } from '../../../protocol/protocol.ts'
import { unpackBytes } from '../sessions/kept-reply.ts'
import { CatalogTable } from './catalog-table.ts'
import { Claims } from './claims.ts'
import { LeaseIds } from './etcd/lease-ids.ts'
import { History } from './history/history.ts'
import { Leases } from './leases.ts'
import type { PackedItem } from './packed-item.ts'
import { type ItemLocation, PackedItems } from './packed-items.ts'
import type { Run, SortedItems } from './reading/sorted-items.ts'
import type { Source } from './reading/source.ts'
import { Users } from './users/users.ts'

const NOTHING = new Uint8Array(0)

export class Keyspace implements Source {
  readonly items: PackedItems
  /**
   * The revision of the last change. Invariant: it never decreases, and no item has a higher one.
   */
  revision: number
  readonly history: History
  /** Invariant: a key is attached to a lease exactly when its item names that lease. */
  leases: Leases
  /** Invariant: it indexes exactly the items that are claims. */
  readonly claims: Claims
  readonly leaseIds: LeaseIds
  readonly users: Users
  readonly objects: CatalogTable
  /**
   * The revision of the last etcd Compact, or 0 if there was none. Invariant: it is at most
   * `revision`.
   */
  compactedRevision: number
  /**
   * The feature level in force. AppliedState sets it and saves it in snapshots; the keyspace's own
   * records do not include it.
   */
  level: number
  /**
   * The size of the overwritten and deleted items that were copied into the history since the
   * machine last reset this counter.
   */
  copiedBytes = 0
  /**
   * Decides when an operation yields to the event loop. All operations share it, so that many small
   * ones in one entry yield as one large one does.
   */
  readonly pace = new Pace()

  /** Creates an empty keyspace, or a copy-on-write clone of `from`. */
  constructor(from?: Keyspace) {
    this.items = new PackedItems(from?.items)
    this.revision = from?.revision ?? 0
    this.history = new History(from?.history)
    this.leases = new Leases(from?.leases)
    this.claims = new Claims(from?.claims)
    this.leaseIds = new LeaseIds(from?.leaseIds)
    this.users = new Users(from?.users)
    this.objects = new CatalogTable(from?.objects)
    this.compactedRevision = from?.compactedRevision ?? 0
    this.level = from?.level ?? 1
  }

  get sorted(): SortedItems {
    return this.items.sorted
  }

  itemOf(key: Uint8Array): KvItem | null {
    return this.items.find(key).item
  }

  /**
   * The lowest revision that a request from the log can read. It is equal on all members. A query
   * may reach further back.
   */
  get oldestReadable(): number {
    return Math.max(this.compactedRevision, this.history.firstRevision - 1)
  }

  put(location: ItemLocation, item: KvItem): void {
    const before = location.item?.lease ?? 0
    if (before !== item.lease) {
      if (before > 0) this.#detach(location.item as KvItem)
      if (item.lease > 0) this.leases.attach(item.lease, item.key)
      this.claims.add(item)
    }
    this.revision = item.revision
    this.copiedBytes += location.item?.bytes ?? 0
    this.items.set(location, this.history.append('put', item, location.item))
  }

  delete(location: ItemLocation, revision: number): void {
    if (location.item === null) return
    this.#recordDeletion(location.key, location.item, revision)
    this.items.delete(location)
  }

  /**
   * Deletes neighbouring items, with the same result as one by one. Returns true if the caller
   * should yield.
   */
  deleteRun(run: Run, revision: number): boolean {
    let isDue = false
    this.items.deleteRun(run, (item) => {
      if (this.pace.isDue(item.bytes)) isDue = true
      this.#recordDeletion(item.key, item, revision)
    })
    return isDue
  }

  #recordDeletion(key: Uint8Array, item: PackedItem, revision: number): void {
    if (item.lease > 0) this.#detach(item)
    this.revision = revision
    this.copiedBytes += item.bytes
    const tombstone = {
      key,
      value: NOTHING,
      revision,
      createRevision: 0,
      version: 0,
      lease: 0,
      mediaType: '',
    }
    this.history.append('delete', tombstone, item)
  }

  /**
   * Whether the item is a claim that clients cannot overwrite or delete. Only the end of its lease
   * removes it.
   */
  isProtected(item: Pick<KvItem, 'key' | 'lease'> | null): boolean {
    return this.level >= CLAIMS_LEVEL && isClaim(item)
  }

  #detach(item: KvItem): void {
    this.leases.detach(item.lease, item.key)
    this.leaseIds.detached(item.lease, this.revision + 1)
    this.claims.remove(item)
  }

  /** Deletes the key. Returns true if the caller should yield. */
  #deleteInSlice(key: Uint8Array, revision: number): boolean {
    const location = this.items.find(key)
    const isDue = this.pace.isDue(location.item?.bytes)
    this.delete(location, revision)
    return isDue
  }

  *endLease(id: number): Sliced {
    const revision = this.revision + 1
    for (const key of yield* this.leases.endingKeys(id)) {
      if (this.#deleteInSlice(unpackBytes(key), revision)) yield
    }
    this.leases.remove(id)
    this.leaseIds.ended(id, this.history.firstRevision)
  }
}
