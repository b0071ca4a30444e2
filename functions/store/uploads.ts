/**
 * Stores the blobs (bundle and assets) of a function's version before the record that names them,
 * and deletes those that no version needs. The caller holds the function's deploy lock.
 */
import type { Held } from '../../client/coordination/locks.ts'
import { RaftError } from '../../protocol/errors.ts'
import type { Step } from '../../protocol/kv/transaction.ts'
import { manifestIn } from '../bindings/asset-manifest.ts'
import type { Access } from '../host/access.ts'
import { type BlobId, blobsPrefix, CHUNK_BYTES, chunkKeys, loadBlob } from './blobs.ts'
import type { FunctionRecord } from './record.ts'

export interface Upload extends BlobId {
  /** Called only if the cluster lacks the blob. */
  readonly bytes: () => Uint8Array
}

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

/** A late put is harmless, because a blob's key names its content. */
export async function upload(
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
 * interrupted deploy.
 */
export async function deleteBlobsExcept(
  access: Access,
  name: string,
  kept: readonly FunctionRecord[],
  held: Held,
): Promise<void> {
  const { client } = access
  const blobs = await Promise.all(kept.map((record) => blobsOf(access, record)))
  const needed = new Set(blobs.flat().flatMap((blob) => chunkKeys(name, blob)))
  const unused: string[] = []
  for await (const { key } of client.list(blobsPrefix(name), { keysOnly: true })) {
    if (!needed.has(key)) unused.push(key)
  }
  while (unused.length > 0) {
    const keys = unused.splice(0, BATCH_WRITES_MAX)
    await Promise.all(keys.map((key) => whileHeld(access, held, [['delete', key]])))
  }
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
