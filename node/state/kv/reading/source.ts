/**
 * What a read sees: the keyspace itself, or a frozen part of it that later writes do not change.
 * Pure.
 */
import { type KeyRange, type KvItem, keyAfter, unionOf } from '../../../../protocol/protocol.ts'
import type { LeaseIds } from '../etcd/lease-ids.ts'
import type { History, KnownEvents } from '../history/history.ts'
import type { PackedItems } from '../packed-items.ts'
import type { SortedItems } from './sorted-items.ts'

export interface Source {
  readonly revision: number
  readonly compactedRevision: number
  readonly sorted: SortedItems
  readonly history: KnownEvents
  readonly leaseIds: Pick<LeaseIds, 'shown'>
  itemOf(key: Uint8Array): KvItem | null
}

export interface FrozenSource extends Source {
  /**
   * Returns the size of the blocks of items and events (../block.ts, ../history/event-block.ts)
   * that the keyspace has replaced or dropped since it was frozen, and that this source keeps in
   * memory.
   */
  keptBytes(): number
  /** Call it once. Neither the source nor an item from it may be used afterwards. */
  release(): void
}

interface Freezable extends Source {
  readonly items: PackedItems
  readonly history: History
  readonly leaseIds: LeaseIds
}

/**
 * Freezes the keys in the ranges, and the events from `oldestRevision` on. It copies no item: a
 * later write copies the block that it changes.
 */
export function freeze(
  keyspace: Freezable,
  ranges: readonly KeyRange[],
  oldestRevision: number,
): FrozenSource {
  const { sorted, release, keptBytes } = keyspace.items.freeze(unionOf(ranges))
  const history = keyspace.history.freeze(oldestRevision)
  return {
    revision: keyspace.revision,
    compactedRevision: keyspace.compactedRevision,
    sorted,
    history,
    leaseIds: keyspace.leaseIds.clone(),
    itemOf: (key) => sorted.entries({ from: key, to: keyAfter(key) }).next().value ?? null,
    keptBytes: () => keptBytes() + history.keptBytes(),
    release,
  }
}
