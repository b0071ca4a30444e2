/** The writes to the table that several changes share. Pure. */
import { invariant } from '../../../base/pure/assert.ts'
import { ByteWriter } from '../../../protocol/bytes.ts'
import { encodeMessage } from '../../../protocol/objects.ts'
import type { Catalog } from './catalog.ts'
import { KEYS, type StoreRecord } from './records.ts'

/** Adds to a Counter, and returns its new count. A Counter at zero has no row. */
export function addTo(catalog: Catalog, key: string, count: number, bytes = 0): number {
  const before = catalog.counter(key)
  const after = { count: before.count + count, bytes: before.bytes + bytes }
  invariant(after.count >= 0 && after.bytes >= 0, 'a counter of the catalog is never negative')
  invariant(after.count > 0 || after.bytes === 0, 'a counter of the catalog at zero has no bytes')
  if (after.count === 0) catalog.table.delete(key)
  else catalog.table.set(key, new ByteWriter(16).u64(after.count).u64(after.bytes).finish())
  return after.count
}

/** Does nothing before the first bucket. */
export function updateStore(catalog: Catalog, fields: Partial<StoreRecord>): void {
  const { store } = catalog
  if (store !== null) catalog.table.set(KEYS.store, encodeMessage({ ...store, ...fields }))
}

/** Does nothing if the store exists. */
export function createStore(catalog: Catalog, id: string, isWeighted: boolean): void {
  const first: StoreRecord = {
    id,
    isHeld: false,
    away: [],
    full: [],
    leaving: [],
    ...(isWeighted && { isWeighted }),
  }
  if (!catalog.has(KEYS.store)) catalog.table.set(KEYS.store, encodeMessage(first))
}
