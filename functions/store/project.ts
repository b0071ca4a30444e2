/**
 * The blobs of a Compose project's version. Its `bundle` is a description, and its assets are the
 * *pieces* of its files and images, so they are stored, backed up and deleted like those of a site.
 * All are encrypted, because a Compose file has passwords and every reader can fetch a blob.
 */
import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto'
import { promisify } from 'node:util'
import zlib from 'node:zlib'
import { decodeJson } from '../../base/json.ts'
import type { BlobId } from './blobs.ts'
import type { FunctionRecord } from './record.ts'

export type StoredEntry =
  | { readonly link: string }
  | {
      readonly mode: number
      readonly uid: number
      readonly gid: number
      /** A folder has none. */
      readonly pieces?: readonly BlobId[]
    }

/** projects/description.ts has the other fields. */
export interface StoredProject {
  /** What `docker compose config` has printed. */
  readonly model: object
  /** The files of the read-only mounts, by their path in the project's folder. */
  readonly files: Readonly<Record<string, StoredEntry>>
}

export type LoadPiece = (id: BlobId) => Promise<Uint8Array>

const CIPHER = 'aes-256-gcm'
const NONCE_BYTES = 12
const TAG_BYTES = 16

/** Equal bytes give an equal piece, so the next version uploads only what has changed. */
export async function sealPiece(bytes: Uint8Array, projectKey: string): Promise<Buffer> {
  const packed = await promisify(zlib.zstdCompress)(bytes)
  const nonce = derived(projectKey, 'nonce', packed).subarray(0, NONCE_BYTES)
  const cipher = createCipheriv(CIPHER, derived(projectKey, 'cipher'), nonce)
  return Buffer.concat([nonce, cipher.update(packed), cipher.final(), cipher.getAuthTag()])
}

/** Returns a function that loads a piece of this version, and decrypts it. */
export function openerOf({ projectKey = '' }: FunctionRecord, load: LoadPiece): LoadPiece {
  return async (id) => {
    const piece = await load(id)
    const nonce = piece.subarray(0, NONCE_BYTES)
    const cipher = createDecipheriv(CIPHER, derived(projectKey, 'cipher'), nonce)
    cipher.setAuthTag(piece.subarray(-TAG_BYTES))
    const packed = [cipher.update(piece.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()]
    return promisify(zlib.zstdDecompress)(Buffer.concat(packed))
  }
}

export async function storedProjectOf(
  record: FunctionRecord,
  load: LoadPiece,
): Promise<StoredProject> {
  return decodeJson(await openerOf(record, load)(record.bundle as BlobId)) as StoredProject
}

function derived(projectKey: string, use: string, bytes: Uint8Array = new Uint8Array()): Buffer {
  return createHmac('sha256', projectKey).update(`${use}\n`).update(bytes).digest()
}
