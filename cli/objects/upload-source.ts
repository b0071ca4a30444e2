/** The input of `files put`: a regular file, which can be read again, or a stream. */

import { fstatSync, type Stats } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { unreadable } from '../../base/files/file-errors.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { metadataOf } from '../../client/files/local-metadata.ts'
import { sourceOf, type UploadSource } from '../../client/files/sources.ts'
import { FILE_PIECE_BYTES, type FileMetadata } from '../../protocol/objects.ts'
import { CommandError, type Io } from '../command.ts'
import { inputStream } from '../data/input-stream.ts'

const READ_BYTES_MIN = 4000

export interface Source extends UploadSource {
  readonly name: string
  /** The size of a regular file when it was opened. */
  readonly size: number | null
  /** The file's date and mode. Undefined for a stream. */
  readonly metadata?: FileMetadata
  readonly close?: () => Promise<void>
}

/** Throws CommandError if the input cannot be read. A file stays open until `close`. */
export async function openSource(io: Io, file: string): Promise<Source> {
  const stream = inputStream(io, file)
  if (stream !== null) return { name: stream.name, size: null, ...sourceOf(stream.chunks) }
  const handle = await open(file).catch((error) => Promise.reject(unreadable(file, error)))
  const opened = fstatSync(handle.fd, { bigint: true })
  const read: Source['read'] = async () => {
    const now = fstatSync(handle.fd)
    // The files in /proc and /sys report a wrong size, so a small file's size is left unknown until
    // it has been read.
    return {
      size: now.size < FILE_PIECE_BYTES ? null : now.size,
      chunks: contentOf(file, handle, now),
    }
  }
  const size = Number(opened.size)
  const metadata = metadataOf(opened)
  return { name: file, isRepeatable: true, size, metadata, read, close: () => handle.close() }
}

/**
 * Throws at the end if the file was written to meanwhile, because the pieces may then be of two
 * versions.
 */
async function* contentOf(
  name: string,
  handle: FileHandle,
  before: Stats,
): AsyncGenerator<Uint8Array> {
  for (let at = 0; ;) {
    // Size the buffer by the file, so that a small file does not allocate a full piece. The minimum
    // is for files in /proc, which may be longer than their reported size.
    const length = Math.min(FILE_PIECE_BYTES, Math.max(READ_BYTES_MIN, before.size - at))
    const { buffer, bytesRead } = await handle
      .read(Buffer.allocUnsafe(length), 0, length, at)
      .catch((error) => Promise.reject(unreadable(name, error)))
    if (bytesRead === 0) break
    at += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
  const after = fstatSync(handle.fd)
  if (after.size === before.size && after.mtimeMs === before.mtimeMs) return
  throw new CommandError(
    'io',
    `${name} changed while it was read, so nothing was stored`,
    advice`To store it as it is read, use stdin: ${onCluster('files put - BUCKET/KEY')} < FILE`,
  )
}
