/** The input of `files put`, cut into the pieces of the protocol. */
import { type FileHandle, open } from 'node:fs/promises'
import { Readable } from 'node:stream'
import { inChunks } from '../../base/in-chunks.ts'
import { FILE_PIECE_BYTES } from '../../protocol/objects.ts'
import { CommandError, type Io } from '../command.ts'
import { inputStream, unreadable } from '../data/input-stream.ts'

type Bytes = AsyncIterable<Uint8Array>

export interface Source {
  readonly name: string
  /** Only a regular file can be read more than once. */
  readonly isFile: boolean
  /** The size of a regular file when it was opened. */
  readonly size: number | null
  /** Begins to read. The size is null for a long stream. */
  read(): Promise<{ readonly size: number | null; readonly pieces: Bytes }>
  readonly close?: () => Promise<void>
}

export const EMPTY_SOURCE: Source = {
  name: '',
  isFile: true,
  size: 0,
  read: () => begin(Readable.from([]), 0),
}

/** Throws CommandError if the input cannot be read. A file stays open until `close`. */
export async function openSource(io: Io, file: string): Promise<Source> {
  const stream = inputStream(io, file)
  if (stream !== null)
    return { name: stream.name, isFile: false, size: null, read: () => begin(stream.chunks, null) }
  const handle = await open(file).catch((error) => Promise.reject(unreadable(file, error)))
  const { size } = await handle.stat()
  const read = async () => begin(contentOf(file, handle), (await handle.stat()).size)
  return { name: file, isFile: true, size, read, close: () => handle.close() }
}

/**
 * Reads the first piece ahead, because only an object whose size is known at the start can be
 * stored inline.
 */
async function begin(bytes: Bytes, size: number | null): ReturnType<Source['read']> {
  const rest = inChunks(bytes, FILE_PIECE_BYTES)
  const { value: first = new Uint8Array(0) } = await rest.next()
  async function* pieces(): AsyncGenerator<Uint8Array> {
    if (first.length > 0) yield first
    yield* rest
  }
  return { size: first.length < FILE_PIECE_BYTES ? first.length : size, pieces: pieces() }
}

/**
 * Throws at the end if the file was written to meanwhile, because the pieces may then be of two
 * versions.
 */
async function* contentOf(name: string, handle: FileHandle): AsyncGenerator<Uint8Array> {
  const before = await handle.stat()
  for (let at = 0; ; ) {
    const { buffer, bytesRead } = await handle
      .read(Buffer.allocUnsafe(FILE_PIECE_BYTES), 0, FILE_PIECE_BYTES, at)
      .catch((error) => Promise.reject(unreadable(name, error)))
    if (bytesRead === 0) break
    at += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
  const after = await handle.stat()
  if (after.size === before.size && after.mtimeMs === before.mtimeMs) return
  throw new CommandError(
    'io',
    `${name} changed while it was read, so nothing was stored`,
    `To store it as it is read, use stdin: raft-p2p files put - BUCKET/KEY < FILE`,
  )
}
