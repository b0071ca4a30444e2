/**
 * Blobs hold a function's bundle and assets, which do not fit into its record, the signed value
 * that describes a version. A blob is stored under its SHA-256: in chunks among the keys, or as one
 * file of the object store (blob-files.ts). The record names only the hash. So a blob can move
 * between the two, and a client with a write token can destroy it but cannot replace it.
 */

import { createHash } from 'node:crypto'
import type { Client } from '../../client/client.ts'
import { ASSETS_BUCKET, FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import { readFileOrFail, UnreadableFile } from './readable-file.ts'

export interface BlobId {
  /** SHA-256, in hex. */
  readonly hash: string
  readonly sizeBytes: number
}

/** The two places of a blob. Each function returns null if the key or file does not exist. */
export interface BlobPlaces {
  value(key: string): Promise<Uint8Array | null>
  /** Reads a file of ASSETS_BUCKET. */
  file(key: string): Promise<Uint8Array | null>
}

/** Small enough not to hold up other writes in the log. */
export const CHUNK_BYTES = 256 * 1024
/** The object store would keep a file of up to this size in the state too. */
const INLINE_BYTES_MAX = 16 * 1024

export function blobsPrefix(name: string): string {
  return `${FUNCTIONS_PREFIX}${name}/blobs/`
}

export function idOfBlob(bytes: Uint8Array): BlobId {
  return { hash: createHash('sha256').update(bytes).digest('hex'), sizeBytes: bytes.length }
}

export function chunkKeys(name: string, { hash, sizeBytes }: BlobId): string[] {
  const length = Math.ceil(sizeBytes / CHUNK_BYTES)
  return Array.from({ length }, (_, at) => `${blobsPrefix(name)}${hash}/${at}`)
}

export function mayBeFile({ sizeBytes }: BlobId): boolean {
  return sizeBytes > INLINE_BYTES_MAX
}

export function filesPrefix(name: string): string {
  return `${name}/`
}

export function fileKey(name: string, { hash }: BlobId): string {
  return filesPrefix(name) + hash
}

/** Rejects if the blob is gone, or cannot be read now. */
export async function loadBlob(client: Client, name: string, id: BlobId): Promise<Uint8Array> {
  const read = (consistency: 'stale' | 'linearizable'): Promise<Uint8Array | null> =>
    findBlob(name, id, {
      value: (key) => client.getBytes(key, { consistency }),
      file: (key) =>
        readFileOrFail(
          client,
          { bucket: ASSETS_BUCKET, key },
          { sizeBytes: id.sizeBytes, consistency },
        ),
    })
  // The hash verifies the bytes, so try a stale read first, which also works without a leader. If
  // the file is unreadable, no linearizable read follows: a member that is cut off and lacks the
  // chunks would wait for a leader in vain.
  const bytes = await read('stale').then(
    (found) => found ?? read('linearizable'),
    (error) =>
      error instanceof UnreadableFile
        ? Promise.reject(error)
        : read('linearizable').catch(() => Promise.reject(error)),
  )
  if (bytes === null) throw new Error(missingText(name, id))
  return bytes
}

/** Returns null unless one of the places has the right bytes. */
export async function findBlob(
  name: string,
  id: BlobId,
  places: BlobPlaces,
): Promise<Uint8Array | null> {
  const chunks: Uint8Array[] = []
  for (const key of chunkKeys(name, id)) {
    const chunk = await places.value(key)
    if (chunk === null) break
    chunks.push(chunk)
  }
  const joined = Buffer.concat(chunks)
  if (idOfBlob(joined).hash === id.hash) return joined
  const file = mayBeFile(id) ? await places.file(fileKey(name, id)) : null
  return file && idOfBlob(file).hash === id.hash ? file : null
}

export function missingText(name: string, { hash }: BlobId): string {
  return `${blobsPrefix(name)}${hash} is missing or changed: deploy ${name} again`
}
