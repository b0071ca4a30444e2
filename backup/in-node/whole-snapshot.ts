/**
 * Adds the assets of large sites to the snapshot that a node hands out (../snapshot-assets.ts). The
 * size and the checksum are announced before the first byte, so each asset is read twice: once to
 * learn them, and once when the caller gets there. That needs no disk space, and the memory of one
 * asset.
 */

import { createHash } from 'node:crypto'
import type { Client } from '../../client/client.ts'
import { idOfBlob } from '../../functions/store/blobs.ts'
import { readFileOrFail } from '../../functions/store/readable-file.ts'
import type { Runtime } from '../../node/runtime/runtime.ts'
import type { Backup } from '../../node/service.ts'
import { betweenEntries } from '../../objects/in-node/state-stream.ts'
import { ASSETS_BUCKET } from '../../protocol/app-storage.ts'
import { RaftError } from '../../protocol/errors.ts'
import { paddingAfter } from '../../protocol/etcd/snapshot-trailer.ts'
import {
  ASSET_BYTES_MAX,
  type Asset,
  assetsIn,
  assetsText,
  hashOf,
  SIZE_BYTES,
} from '../snapshot-assets.ts'

const READ_BYTES = 2 ** 20

interface WholeParts {
  readonly runtime: Runtime
  readonly openClient: () => Promise<Client>
}

/** A stretch of the file after the state: an asset with its size field, or the trailer. */
interface Section {
  readonly start: number
  readonly load: () => Promise<Uint8Array>
}

/**
 * Returns `state` followed by the assets that the cluster has now. Those of the snapshot are among
 * them, because a deploy deletes an asset only after five later versions have not used it. Closing
 * the result closes `state`. After a rejection the caller must close that.
 */
export async function wholeSnapshot(
  { runtime, openClient }: WholeParts,
  state: Backup,
  signal: AbortSignal,
): Promise<Backup> {
  const assets = await betweenEntries(runtime, () => {
    const catalog = runtime.replica?.keyHistory?.catalog
    return catalog ? assetsIn(catalog).filter(({ size }) => size <= ASSET_BYTES_MAX) : []
  })
  if (assets.length === 0) return state
  const client = await openClient()
  try {
    const { sections, info } = await layOut(client, state, assets, signal)
    const close = (): void => {
      client.close()
      state.close()
    }
    return { info, read: readerOf(state, sections), close }
  } catch (error) {
    client.close()
    throw error
  }
}

/** Reads everything once. An asset that cannot be read is left out, and named in the result. */
async function layOut(
  client: Client,
  state: Backup,
  assets: readonly Asset[],
  signal: AbortSignal,
): Promise<{ readonly sections: readonly Section[]; readonly info: Backup['info'] }> {
  const hash = createHash('sha256')
  let sizeBytes = 0
  const count = (bytes: Uint8Array): void => {
    hash.update(bytes)
    sizeBytes += bytes.length
  }
  while (sizeBytes < state.info.sizeBytes) {
    signal.throwIfAborted()
    const part = await new Promise<Uint8Array | null>((done) =>
      state.read(sizeBytes, READ_BYTES, done),
    )
    if (!part?.length) throw new Error('its snapshot file cannot be read')
    count(part)
  }

  const sections: Section[] = []
  const saved = new Set<string>()
  let reason = ''
  for (const asset of assets) {
    signal.throwIfAborted()
    if (saved.has(hashOf(asset))) continue
    const section = { start: sizeBytes, load: () => withSizeField(client, asset) }
    try {
      count(await section.load())
    } catch (error) {
      reason = (error as Error).message
      // Give up if the cluster has failed, because each further asset would wait for a timeout.
      if (error instanceof RaftError) break
      continue
    }
    sections.push(section)
    saved.add(hashOf(asset))
  }

  const padding = paddingAfter(state.info.sizeBytes, sizeBytes)
  const trailer = Buffer.concat([padding, hash.copy().update(padding).digest()])
  sections.push({ start: sizeBytes, load: async () => trailer })
  count(trailer)
  const missing = assets.filter((one) => !saved.has(hashOf(one)))
  const lack = missing.length > 0 && { lacks: `${assetsText(missing)}, because ${reason}` }
  const checksum = hash.digest('hex')
  return { sections, info: { ...state.info, sizeBytes, checksum, hasAssets: true, ...lack } }
}

async function withSizeField(client: Client, asset: Asset): Promise<Uint8Array> {
  const wanted = { sizeBytes: asset.size, consistency: 'linearizable' } as const
  const bytes = await readFileOrFail(client, { bucket: ASSETS_BUCKET, key: asset.key }, wanted)
  if (bytes === null || idOfBlob(bytes).hash !== hashOf(asset)) throw new Error('they have changed')
  const head = Buffer.alloc(SIZE_BYTES)
  head.writeUInt32BE(bytes.length)
  return Buffer.concat([head, bytes])
}

/** A read ends with its section. The section that was read last stays in memory. */
function readerOf(state: Backup, sections: readonly Section[]): Backup['read'] {
  let last: { readonly section: Section; readonly bytes: Promise<Uint8Array> } | null = null
  return (offset, length, done) => {
    const section = sections.findLast(({ start }) => start <= offset)
    if (section === undefined) return state.read(offset, length, done)
    if (last?.section !== section) last = { section, bytes: section.load() }
    const at = offset - section.start
    last.bytes.then(
      (bytes) => done(bytes.subarray(at, at + Math.min(length, READ_BYTES))),
      () => done(null),
    )
  }
}
