/** The writes to the table that several changes share. Pure. */
import { ByteWriter } from '../../protocol/bytes.ts'
import { encodeMessage } from '../../protocol/objects.ts'
import type { Catalog } from './catalog.ts'
import { KEYS, type StoreRecord } from './records.ts'

/** Adds to a Counter, and returns its new count. A Counter at zero has no row. */
export function addTo(catalog: Catalog, key: string, count: number, bytes = 0): number {
  const before = catalog.counter(key)
  const sum = before.count + count
  if (sum === 0) catalog.table.delete(key)
  else
    catalog.table.set(
      key,
      new ByteWriter(16)
        .u64(sum)
        .u64(before.bytes + bytes)
        .finish(),
    )
  return sum
}

/** Does nothing before the first bucket. */
export function updateStore(catalog: Catalog, fields: Partial<StoreRecord>): void {
  const { store } = catalog
  if (store !== null) catalog.table.set(KEYS.store, encodeMessage({ ...store, ...fields }))
}
