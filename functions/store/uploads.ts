/**
 * Stores the blobs (bundle and assets) of a function's version before the record that names them,
 * and deletes those that no version needs. The caller holds the function's deploy lock.
 */
import { UsageError } from '../../base/command-error.ts'
import { advice, messageIn, type Text } from '../../base/pure/advice.ts'
import { sizeText } from '../../base/pure/amounts.ts'
import type { Held } from '../../client/coordination/locks.ts'
import type { Access } from '../../hosting/access.ts'
import { RaftError } from '../../protocol/errors.ts'
import type { Step } from '../../protocol/kv/transaction.ts'
import { manifestIn } from '../bindings/asset-manifest.ts'
import { deleteFilesExcept, storeFiles, type Upload } from './blob-files.ts'
import { type BlobId, blobsPrefix, CHUNK_BYTES, chunkKeys, loadBlob, mayBeFile } from './blobs.ts'
import type { FunctionRecord } from './record.ts'

/** Where `upload` has put a version's large assets. */
export interface Uploaded {
  /** The blobs that are files, and not among the keys. */
  readonly files: readonly BlobId[]
  /** Why they are among the keys after all, or null. */
  readonly refusal: Text | null
}

/**
 * A site with assets of up to this size stays among the keys, so that a snapshot file contains all
 * of it.
 */
const SMALL_SITE_BYTES_MAX = 4 * 2 ** 20
/** Every member holds up to five versions of a function's keys in memory. */
const KEYS_BYTES_MAX = 128 * 2 ** 20

/**
 * The bytes in flight at a time: enough to share an fsync, and few enough for other clients' writes
 * to get through.
 */
const BATCH_BYTES_MAX = 4 * CHUNK_BYTES
const BATCH_WRITES_MAX = 500

/**
 * Runs the steps only while the deploy lock is held (rule 65). A delete that timed out could
 * otherwise remove a blob that the next deploy has found stored.
 */
export async function whileHeld(
  { client }: Access,
  { proof, signal }: Held,
  steps: readonly Step[],
): Promise<void> {
  const { succeeded } = await client.txn({ if: [proof], do: steps }, { signal })
  if (!succeeded)
    throw new RaftError({
      code: 'lock-lost',
      message: 'the deploy lock was lost before the write; try again',
      retriable: true,
      maybeApplied: false,
    })
}

/**
 * Stores the large assets of a large site as files, and all other blobs as keys. Where files cannot
 * be stored, a site that fits among the keys goes there.
 */
export async function upload(
  access: Access,
  name: string,
  given: readonly Upload[],
  held: Held,
): Promise<Uploaded> {
  const blobs = [...new Map(given.map((blob) => [blob.hash, blob])).values()]
  const assets = blobs.filter(({ isAsset }) => isAsset)
  const large = new Set(bytesOf(assets) > SMALL_SITE_BYTES_MAX ? assets.filter(mayBeFile) : [])
  requireRoom(
    assets.filter((blob) => !large.has(blob)),
    'each is too small to be stored as a file',
  )
  // The keys come first, because `functions remove` finds an interrupted deploy by them.
  const small = blobs.filter((blob) => !large.has(blob))
  await storeKeys(access, name, small, held)
  const files = [...large]
  const refusal = files.length === 0 ? null : await tryFiles(access, name, files, held)
  if (refusal === null) return { files, refusal }
  requireRoom(assets, refusal)
  await storeKeys(access, name, files, held)
  return { files: [], refusal }
}

/** Returns null if the files are stored, or else the reason. */
async function tryFiles(
  access: Access,
  name: string,
  files: readonly Upload[],
  { signal }: Held,
): Promise<Text | null> {
  try {
    await storeFiles(access.client, name, files, signal)
    return null
  } catch (error) {
    if (signal.aborted || !(error instanceof RaftError)) throw error
    return advice`they could not be stored as files: ${messageIn(error)}`
  }
}

function requireRoom(assets: readonly BlobId[], reason: Text): void {
  if (bytesOf(assets) <= KEYS_BYTES_MAX) return
  throw new UsageError(
    advice`at most ${sizeText(KEYS_BYTES_MAX)} of assets can be stored among the keys, but ${sizeText(bytesOf(assets))} would be, because ${reason}`,
  )
}

export function bytesOf(blobs: readonly BlobId[]): number {
  return blobs.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}

/** A late put is harmless, because a blob's key names its content. */
async function storeKeys(
  { client }: Access,
  name: string,
  blobs: readonly Upload[],
  { signal }: Held,
): Promise<void> {
  const stored = new Set<string>()
  for await (const { key, version } of client.list(blobsPrefix(name), { keysOnly: true })) {
    // Only a chunk that was written exactly once counts as stored. One that was overwritten may be
    // damaged, so it is uploaded again.
    if (version === 1) stored.add(key)
  }
  let batch: { key: string; value: Uint8Array }[] = []
  let batchBytes = 0
  const flush = async (): Promise<void> => {
    await Promise.all(batch.map(({ key, value }) => client.put(key, value, { signal })))
    batch = []
    batchBytes = 0
  }
  for (const blob of blobs) {
    let bytes: Uint8Array | undefined
    for (const [at, key] of chunkKeys(name, blob).entries()) {
      if (stored.has(key)) continue
      stored.add(key)
      bytes ??= blob.bytes()
      const value = bytes.subarray(at * CHUNK_BYTES, (at + 1) * CHUNK_BYTES)
      batch.push({ key, value })
      batchBytes += value.length
      if (batchBytes >= BATCH_BYTES_MAX || batch.length >= BATCH_WRITES_MAX) await flush()
    }
  }
  await flush()
}

/**
 * Deletes the function's blobs that no record in `kept` needs, including leftovers of an
 * interrupted deploy. `files` were just stored as files, so their keys are not needed either.
 */
export async function deleteBlobsExcept(
  access: Access,
  name: string,
  { kept, files }: { readonly kept: readonly FunctionRecord[]; readonly files: readonly BlobId[] },
  held: Held,
): Promise<void> {
  const { client } = access
  const blobs = (await Promise.all(kept.map((record) => blobsOf(access, record)))).flat()
  const needed = new Set(blobs.flatMap((blob) => chunkKeys(name, blob)))
  for (const key of files.flatMap((blob) => chunkKeys(name, blob))) needed.delete(key)
  const unused: string[] = []
  for await (const { key } of client.list(blobsPrefix(name), { keysOnly: true })) {
    if (!needed.has(key)) unused.push(key)
  }
  while (unused.length > 0) {
    const keys = unused.splice(0, BATCH_WRITES_MAX)
    await Promise.all(keys.map((key) => whileHeld(access, held, [['delete', key]])))
  }
  await deleteFilesExcept(client, name, blobs, () => whileHeld(access, held, []))
}

async function blobsOf({ client }: Access, record: FunctionRecord): Promise<BlobId[]> {
  const { name, bundle, bindings } = record
  const own = bundle === null ? [] : [bundle]
  if (bindings.assets === null) return own
  const { manifest } = bindings.assets
  try {
    const { files } = manifestIn(await loadBlob(client, name, manifest))
    return [...own, manifest, ...Object.values(files)]
  } catch (error) {
    if (error instanceof RaftError) throw error
    // The manifest is missing or damaged. The version then serves no file, so its assets need not
    // be kept.
    return own
  }
}
