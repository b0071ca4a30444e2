/** Restores the assets of large sites from a snapshot file (backup/snapshot-assets.ts). */

import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import {
  ASSET_BYTES_MAX,
  assetsIn,
  assetsText,
  hashOf,
  SIZE_BYTES,
} from '../../backup/snapshot-assets.ts'
import type { Text } from '../../base/pure/advice.ts'
import { OBJECTS_FOLDER } from '../../directory/file-names.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { idOfBlob } from '../../functions/store/blobs.ts'
import type { OldState } from '../../node/snapshots/reseed.ts'
import type { Chunk } from '../../node/state/catalog/records.ts'
import { TRAILER_BYTES } from '../../protocol/etcd/snapshot-trailer.ts'
import { restoreChunks } from '../backup/restore-chunks.ts'
import { type CommandError, type Invocation, warn } from '../command.ts'
import { withProgress } from '../output/progress.ts'
import type { BackupFile } from './backup-file.ts'
import type { Destination } from './destination.ts'

/**
 * Writes the chunks of the assets in `file` into the new node's folder, and returns the lines for
 * the report. The state is usable without the assets, so a missing one is only a warning.
 */
export async function restoreAssets(
  invocation: Invocation,
  file: BackupFile,
  old: OldState,
  { path, objectsDir }: Destination,
): Promise<Text[]> {
  const catalog = old.applied.changes?.catalog
  const assets = catalog ? assetsIn(catalog) : []
  if (!catalog || assets.length === 0) return []
  const folder = objectsDir ?? join(path, OBJECTS_FOLDER)
  const starts = assetStarts(file)
  const offsets = new Map<string, number>()
  for (const asset of assets) {
    let at = starts.get(hashOf(asset))
    if (at === undefined) continue
    for (const { name, size } of asset.chunks) {
      offsets.set(name, at)
      at += size
    }
  }
  const chunks = [...offsets.keys()].flatMap((name) => catalog.chunk(name) ?? [])
  const read = async ({ name, size, crc }: Chunk): Promise<Uint8Array | null> => {
    const bytes = nodeDisk.readPart(file.path, offsets.get(name) as number, size)
    return bytes !== null && crc32(bytes) === crc ? bytes : null
  }
  const total = chunks.reduce((sum, { size }) => sum + size, 0)
  const task = { label: 'restoring assets', unit: 'bytes', total } as const
  const lost = await withProgress(invocation, task, async (advance) => {
    if (chunks.length === 0) return new Set<string>()
    return restoreChunks({ chunks, read }, catalog, {
      folder,
      member: old.record.configuration.nextMemberId,
      advance,
    })
  }).catch((error: CommandError) => {
    if (error.code !== 'disk-full') throw error
    warn(invocation.io, error.message)
    return new Set(offsets.keys())
  })
  const missing = assets.filter((one) =>
    one.chunks.some(({ name }) => !offsets.has(name) || lost.has(name)),
  )
  if (missing.length === 0)
    return [
      `${folder} has ${assetsText(assets)}.${objectsDir === null ? ' If the node has --objects-dir, move the contents there.' : ''}`,
    ]
  const named = new Set(assets.map(hashOf))
  const isDamaged = [...starts.keys()].some((one) => !named.has(one))
  warn(
    invocation.io,
    `the new cluster lacks ${assetsText(missing)}${isDamaged ? `, and ${file.name} is damaged there` : ''}. ${isDamaged ? 'Restore another copy of it, join' : 'Join'} with the old data directories, or deploy again`,
  )
  return []
}

/**
 * Returns the offset of each asset in the file, by its SHA-256. The trailer begins with zeros, so a
 * size of 0 ends the list.
 */
function assetStarts({ path, offer }: BackupFile): Map<string, number> {
  const starts = new Map<string, number>()
  const end = (nodeDisk.stat(path)?.sizeBytes ?? 0) - TRAILER_BYTES
  for (let at = offer.sizeBytes; at + SIZE_BYTES <= end;) {
    const size = Buffer.from(nodeDisk.readPart(path, at, SIZE_BYTES) as Uint8Array).readUInt32BE()
    at += SIZE_BYTES
    if (size === 0 || size > Math.min(ASSET_BYTES_MAX, end - at)) break
    starts.set(idOfBlob(nodeDisk.readPart(path, at, size) as Uint8Array).hash, at)
    at += size
  }
  return starts
}
