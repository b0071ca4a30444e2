/**
 * Carries the assets of large sites in a snapshot file. They are files of the object store, so the
 * state has only their metadata. They follow the state, each preceded by its size:
 *
 *     state | size, 4 bytes, big-endian | asset | ... | the trailer of protocol/etcd/snapshot-trailer.ts
 *
 * An asset's key ends with its SHA-256, so it needs no name here.
 */

import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import type { Text } from '../../base/pure/advice.ts'
import { counted } from '../../base/pure/amounts.ts'
import type { Client } from '../../client/client.ts'
import { OBJECTS_FOLDER } from '../../directory/file-names.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { idOfBlob } from '../../functions/store/blobs.ts'
import { readFileOrFail } from '../../functions/store/readable-file.ts'
import type { OldState } from '../../node/snapshots/reseed.ts'
import { type Catalog, decodeObject } from '../../node/state/catalog/catalog.ts'
import { type Chunk, chunksOfExtent, KEYS } from '../../node/state/catalog/records.ts'
import { ASSETS_BUCKET, appPartAt } from '../../protocol/app-storage.ts'
import { RaftError } from '../../protocol/errors.ts'
import { TRAILER_BYTES } from '../../protocol/etcd/snapshot-trailer.ts'
import { restoreChunks } from '../backup/restore-chunks.ts'
import { type CommandError, type Invocation, warn } from '../command.ts'
import type { Write } from '../output/output-file.ts'
import { withProgress } from '../output/progress.ts'
import type { BackupFile } from './backup-file.ts'
import type { Destination } from './destination.ts'

const SIZE_BYTES = 4
/**
 * A damaged size field must not cause a huge allocation. `deploy` allows only far smaller assets.
 */
const ASSET_BYTES_MAX = 256 * 2 ** 20

interface Asset {
  /** `NAME/HASH`. */
  readonly key: string
  readonly size: number
}

const appOf = ({ key }: Asset): string => key.slice(0, key.indexOf('/'))
const hashOf = ({ key }: Asset): string => key.slice(key.indexOf('/') + 1)

/**
 * Writes the assets that the cluster has now, and returns how many were saved and how many could
 * not be read. Call it after the snapshot was taken. The snapshot's assets still exist then,
 * because a deploy deletes an asset only after five later versions have not used it.
 */
export async function appendAssets(
  invocation: Invocation,
  client: Client,
  write: Write,
): Promise<{ readonly saved: number; readonly missing: number }> {
  const assets = await listAssets(client)
  const written = new Set<string>()
  const total = assets.reduce((sum, { size }) => sum + size, 0)
  let reason = 'they have changed'
  await withProgress(
    invocation,
    { label: 'saving assets', unit: 'bytes', total },
    async (advance) => {
      for (const asset of assets) {
        advance(asset.size)
        if (written.has(hashOf(asset))) continue
        const wanted = { sizeBytes: asset.size, consistency: 'linearizable' } as const
        let bytes: Uint8Array | null = null
        try {
          bytes = await readFileOrFail(client, { bucket: ASSETS_BUCKET, key: asset.key }, wanted)
        } catch (error) {
          reason = (error as Error).message
          // Give up if the cluster has failed, because each further asset would wait for a timeout.
          if (error instanceof RaftError) return
        }
        if (bytes === null || idOfBlob(bytes).hash !== hashOf(asset)) continue
        const head = Buffer.alloc(SIZE_BYTES)
        head.writeUInt32BE(bytes.length)
        await write(head)
        await write(bytes)
        written.add(hashOf(asset))
      }
    },
  )
  const missing = assets.filter((one) => !written.has(hashOf(one)))
  if (missing.length > 0)
    warn(invocation.io, `the snapshot lacks ${assetsText(missing)}, because ${reason}`)
  return { saved: assets.length - missing.length, missing: missing.length }
}

async function listAssets(client: Client): Promise<Asset[]> {
  const assets: Asset[] = []
  try {
    for await (const one of client.files.list(ASSETS_BUCKET))
      if (appPartAt(ASSETS_BUCKET, one.key) === 'assets' && one.size <= ASSET_BYTES_MAX)
        assets.push(one)
  } catch (error) {
    if ((error as RaftError).code !== 'not-found') throw error
  }
  return assets
}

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

/** An asset that is stored in the state has no chunks, and is left out. */
function assetsIn(
  catalog: Catalog,
): (Asset & { readonly chunks: ReturnType<typeof chunksOfExtent> })[] {
  const prefix = KEYS.object(ASSETS_BUCKET, '')
  return Array.from(catalog.table.scan(prefix), (row) => {
    const { size, extents } = decodeObject(row.value)
    return { key: row.key.slice(prefix.length), size, chunks: extents.flatMap(chunksOfExtent) }
  }).filter(({ key, chunks }) => appPartAt(ASSETS_BUCKET, key) === 'assets' && chunks.length > 0)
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

function assetsText(assets: readonly Asset[]): string {
  return `${counted(assets.length, 'large asset')} of ${[...new Set(assets.map(appOf))].join(', ')}`
}
