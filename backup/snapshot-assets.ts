/**
 * Carries the assets of large sites in a snapshot file. They are files of the object store, so the
 * state has only their metadata. They follow the state, each preceded by its size:
 *
 *     state | size, 4 bytes, big-endian | asset | ... | the trailer of protocol/etcd/snapshot-trailer.ts
 *
 * An asset's key ends with its SHA-256, so it needs no name here.
 */

import { counted } from '../base/pure/amounts.ts'
import { type Catalog, decodeObject } from '../node/state/catalog/catalog.ts'
import { chunksOfExtent, KEYS } from '../node/state/catalog/records.ts'
import { ASSETS_BUCKET, appPartAt } from '../protocol/app-storage.ts'

export const SIZE_BYTES = 4
/**
 * A damaged size field must not cause a huge allocation. `deploy` allows only far smaller assets.
 */
export const ASSET_BYTES_MAX = 256 * 2 ** 20

export interface Asset {
  /** `NAME/HASH`. */
  readonly key: string
  readonly size: number
  readonly chunks: ReturnType<typeof chunksOfExtent>
}

const appOf = ({ key }: Asset): string => key.slice(0, key.indexOf('/'))
export const hashOf = ({ key }: Asset): string => key.slice(key.indexOf('/') + 1)

/** An asset that is stored in the state has no chunks, and is left out. */
export function assetsIn(catalog: Catalog): Asset[] {
  const prefix = KEYS.object(ASSETS_BUCKET, '')
  return Array.from(catalog.table.scan(prefix), (row) => {
    const { size, extents } = decodeObject(row.value)
    return { key: row.key.slice(prefix.length), size, chunks: extents.flatMap(chunksOfExtent) }
  }).filter(({ key, chunks }) => appPartAt(ASSETS_BUCKET, key) === 'assets' && chunks.length > 0)
}

export function assetsText(assets: readonly Asset[]): string {
  return `${counted(assets.length, 'large asset')} of ${[...new Set(assets.map(appOf))].join(', ')}`
}
