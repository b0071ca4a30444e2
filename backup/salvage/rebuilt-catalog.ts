/**
 * Makes a catalog consistent again after it has lost rows. The remaining rows of files and buckets
 * are kept, and the rest is derived from them.
 */

import { randomBytes } from 'node:crypto'
import { crc32 } from 'node:zlib'
import type { Catalog } from '../../node/state/catalog/catalog.ts'
import { decodeObject } from '../../node/state/catalog/catalog.ts'
import { type Chunk, chunksOfExtent, encodeChunk, KEYS } from '../../node/state/catalog/records.ts'
import { addTo, createStore } from '../../node/state/catalog/rows.ts'
import { appPartAt } from '../../protocol/app-storage.ts'
import { ID_DIGITS } from '../../protocol/object-names.ts'
import { APP_BUCKET_PREFIX, encodeMessage } from '../../protocol/objects.ts'

/**
 * Drops unfinished uploads and restore points, and recomputes all counters. `readChunk` returns
 * null for a chunk that is lost too. Returns the buckets whose settings were lost.
 */
export async function rebuildCatalog(
  catalog: Catalog,
  readChunk: (name: string) => Promise<Uint8Array | null>,
): Promise<string[]> {
  const { table } = catalog
  const objectPrefix = KEYS.object('', '').slice(0, 1)
  const kept = [
    objectPrefix,
    KEYS.store,
    KEYS.bucket(''),
    KEYS.member(0).slice(0, 1),
    KEYS.versions,
  ]
  const chunks = new Map(catalog.chunks('', '', Infinity).map((one) => [one.name, one]))
  const keysAt = (prefix: string): string[] => Array.from(table.scan(prefix), ({ key }) => key)
  for (const key of keysAt('')) if (!kept.some((one) => key.startsWith(one))) table.delete(key)

  const blobs = new Set<string>()
  const reset = [] as string[]
  for (const key of keysAt(objectPrefix)) {
    const { size, isInline, extents, version, modifiedMs } = decodeObject(
      table.get(key) as Uint8Array,
    )
    const bucket = key.slice(1, key.indexOf('/'))
    if (!catalog.has(KEYS.bucket(bucket))) {
      table.set(KEYS.bucket(bucket), encodeMessage({ createdMs: modifiedMs }))
      reset.push(bucket)
    }
    for (const counter of [KEYS.usage(bucket), KEYS.usage(''), ...(isInline ? [KEYS.inline] : [])])
      addTo(catalog, counter, 1, size)
    addTo(catalog, KEYS.versions, Math.max(0, version - catalog.counter(KEYS.versions).count))
    for (const extent of extents) {
      if (blobs.has(extent.blob)) addTo(catalog, KEYS.shared(extent.blob), 1)
      for (const { name, size } of blobs.has(extent.blob) ? [] : chunksOfExtent(extent)) {
        const crc = chunks.get(name)?.crc ?? crc32((await readChunk(name)) ?? '')
        const isOfApp =
          bucket.startsWith(APP_BUCKET_PREFIX) ||
          appPartAt(bucket, key.slice(bucket.length + 2)) === 'volume'
        const chunk: Chunk = {
          name,
          size,
          crc,
          version: 0,
          holders: chunks.get(name)?.holders ?? [1],
          isOfApp,
        }
        table.set(KEYS.chunk(name), encodeChunk(chunk))
        addTo(catalog, KEYS.holders(chunk.holders), 1, size)
      }
      blobs.add(extent.blob)
    }
  }
  const bucketCount = addTo(catalog, KEYS.buckets, keysAt(KEYS.bucket('')).length)
  if (bucketCount > 0) createStore(catalog, randomBytes(ID_DIGITS / 2).toString('hex'), true)
  return reset
}
