/**
 * Blobs hold a function's bundle and assets, which do not fit into its record, the signed value
 * that describes a version. A blob is stored in chunks under its SHA-256. The record names the
 * hash, so a client with a write token can destroy a blob but cannot replace it.
 */
import { createHash } from 'node:crypto'
import type { Client } from '../../client/client.ts'

export interface BlobId {
  /** SHA-256, in hex. */
  readonly hash: string
  readonly sizeBytes: number
}

/** Small enough not to hold up other writes in the log. */
export const CHUNK_BYTES = 256 * 1024

export function blobsPrefix(name: string): string {
  return `functions/${name}/blobs/`
}

export function idOfBlob(bytes: Uint8Array): BlobId {
  return { hash: createHash('sha256').update(bytes).digest('hex'), sizeBytes: bytes.length }
}

export function chunkKeys(name: string, { hash, sizeBytes }: BlobId): string[] {
  const length = Math.ceil(sizeBytes / CHUNK_BYTES)
  return Array.from({ length }, (_, at) => `${blobsPrefix(name)}${hash}/${at}`)
}

/** Rejects when a chunk is missing or was changed. */
export async function loadBlob(
  client: Pick<Client, 'getBytes'>,
  name: string,
  id: BlobId,
): Promise<Buffer> {
  // The hash verifies the bytes, so try a stale read first, which also works without a leader.
  for (const consistency of ['stale', 'linearizable'] as const) {
    const chunks: Uint8Array[] = []
    for (const key of chunkKeys(name, id)) {
      chunks.push((await client.getBytes(key, { consistency })) ?? new Uint8Array(0))
    }
    const bytes = Buffer.concat(chunks)
    if (idOfBlob(bytes).hash === id.hash) return bytes
  }
  throw new Error(`${blobsPrefix(name)}${id.hash} is missing or changed: deploy ${name} again`)
}
