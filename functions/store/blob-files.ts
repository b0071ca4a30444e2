/**
 * Keeps the large assets of a large site in the object store, because every member holds all keys
 * in memory. The caller holds the function's deploy lock.
 *
 * That lock cannot fence the delete of a file (rule 65), so the file's version number does. Suppose
 * that n1 deletes the unused file F, and its request is delayed. The next deploy, on n2, needs F
 * again and finds it stored. It gives F a new version, and n1's delete, which names the old one, is
 * refused.
 */

import { hash } from 'node:crypto'
import { inParallel } from '../../base/in-parallel.ts'
import type { Client } from '../../client/client.ts'
import { askFiles } from '../../client/file-requests.ts'
import { askRepeatedly, listPages, versionOf } from '../../client/files/requests.ts'
import { ASSETS_BUCKET, appPartAt } from '../../protocol/app-storage.ts'
import { RaftError } from '../../protocol/errors.ts'
import { type BlobId, fileKey, filesPrefix } from './blobs.ts'

export interface Upload extends BlobId {
  /** It reads the bytes anew at each call. */
  readonly bytes: () => Uint8Array
  readonly isAsset?: true
}

/** Each upload holds its whole file in memory. */
const PARALLEL_UPLOADS = 4
const bucket = ASSETS_BUCKET

/** A late put is harmless, because a file's key names its content. */
export async function storeFiles(
  client: Client,
  name: string,
  blobs: readonly Upload[],
  signal: AbortSignal,
): Promise<void> {
  const hasBucket = async (): Promise<boolean> =>
    (await askRepeatedly(client, 'buckets', {}, { signal })).some((one) => one.name === bucket)
  if (!(await hasBucket()))
    await askFiles(client, 'createBucket', { bucket, isPublic: false }, { signal }).catch(
      // The deploy of another function may have created it meanwhile.
      async (error) => (await hasBucket()) || Promise.reject(error),
    )
  await inParallel(blobs, PARALLEL_UPLOADS, async (blob) => {
    const key = fileKey(name, blob)
    const bytes = blob.bytes()
    if (!(await reuse(client, key, bytes, signal)))
      await client.files.put(bucket, key, bytes, { signal })
  })
}

/** Returns false if the file is absent, was overwritten, or has lost a chunk. */
async function reuse(
  client: Client,
  key: string,
  bytes: Uint8Array,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    const found = await askRepeatedly(client, 'where', { bucket, key }, { signal })
    if (found.isUnreadable || found.etag !== hash('md5', bytes)) return false
    // `closeObject` makes a file private. This one is private already, so the call only gives it a
    // new version.
    await askRepeatedly(client, 'closeObject', { bucket, key }, { signal })
    return true
  } catch (error) {
    if (error instanceof RaftError && error.code === 'not-found') return false
    throw error
  }
}

/**
 * Deletes the function's files that are not `needed`. `requireLock` runs between the listing and
 * its delete, so the listed versions are older than any that a later deploy has made.
 */
export async function deleteFilesExcept(
  client: Client,
  name: string,
  needed: readonly BlobId[],
  requireLock: () => Promise<void>,
): Promise<void> {
  const kept = new Set(needed.map((blob) => fileKey(name, blob)))
  const query = { bucket, prefix: filesPrefix(name), listsVersions: true }
  try {
    for await (const { files } of listPages((page) => askRepeatedly(client, 'list', page), query)) {
      const unused = files.filter(
        ({ key }) => appPartAt(bucket, key) === 'assets' && !kept.has(key),
      )
      if (unused.length === 0) continue
      await requireLock()
      const keys = unused.map(({ key }) => key)
      await askRepeatedly(client, 'remove', { bucket, keys, versions: unused.map(versionOf) })
    }
  } catch (error) {
    if (!(error instanceof RaftError && error.code === 'not-found')) throw error
  }
}
