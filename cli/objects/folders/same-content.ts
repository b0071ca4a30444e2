/** Compares a local file with an object, without fetching the object. */
import { createHash } from 'node:crypto'
import { open } from 'node:fs/promises'
import type { Client } from '../../../client/client.ts'
import type { LocalFile } from '../../../objects/folders/known-hashes.ts'
import { FILE_PIECE_BYTES, type FileInfo } from '../../../protocol/objects.ts'
import { ask } from '../requests.ts'
import type { FolderCopy } from './copy-all.ts'

export async function hasSameContent(
  { hashes, prefix: { bucket } }: FolderCopy,
  client: Client,
  file: LocalFile & { readonly path: string },
  { key, size, etag }: FileInfo,
): Promise<boolean> {
  if (file.size !== size) return false
  if (hashes.vouchesFor(file, etag)) return true
  const partSizes = isMultipart(etag)
    ? (await ask(client, 'files.where', { bucket, key })).partSizes
    : []
  const own = () => etagOfFile(file.path, { size, etag, partSizes: partSizes ?? [] })
  return (await hashes.learn(file.path, own)) === etag
}

/**
 * Returns the ETag that the file would have if it were stored in the same parts as the object. The
 * two must have the same size. The ETag of a multipart object is the MD5 of its parts' MD5s, so it
 * never matches if `partSizes` is empty.
 */
export async function etagOfFile(
  path: string,
  {
    size,
    etag,
    partSizes,
  }: Pick<FileInfo, 'size' | 'etag'> & { readonly partSizes: readonly number[] },
): Promise<string> {
  if (!isMultipart(etag)) return md5Of(path, 0, size, true)
  const hash = createHash('md5')
  let start = 0
  for (const [at, length] of partSizes.entries()) {
    hash.update(await md5Of(path, start, length, at === partSizes.length - 1), 'hex')
    start += length
  }
  return `${hash.digest('hex')}-${partSizes.length}`
}

function isMultipart(etag: string): boolean {
  return etag.includes('-')
}

/**
 * Hashes one part of a file. The file may have grown since its size was compared, so the last part
 * includes one more byte if there is one. A file that has grown then never matches.
 */
async function md5Of(
  path: string,
  start: number,
  length: number,
  isLast: boolean,
): Promise<string> {
  const end = start + length + Number(isLast)
  const buffer = Buffer.allocUnsafe(Math.min(FILE_PIECE_BYTES, end - start))
  const hash = createHash('md5')
  const handle = await open(path)
  try {
    for (let at = start; at < end;) {
      const { bytesRead } = await handle.read(buffer, 0, Math.min(buffer.length, end - at), at)
      if (bytesRead === 0) break
      hash.update(buffer.subarray(0, bytesRead))
      at += bytesRead
    }
    return hash.digest('hex')
  } finally {
    await handle.close()
  }
}
