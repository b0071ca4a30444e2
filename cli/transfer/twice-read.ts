/**
 * An input that can be read twice. A stream is spooled to an unlinked temporary file, which
 * disappears when the process ends.
 */
import { randomBytes } from 'node:crypto'
import { fstatSync, openSync, readSync, unlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { unreadable, unwritable } from '../../base/files/file-errors.ts'
import { writeAll } from '../../base/files/write-all.ts'
import type { Io } from '../command.ts'
import { type InputStream, inputStream } from '../data/input-stream.ts'
import type { Advance } from '../output/progress.ts'

const CHUNK_BYTES = 256 * 1024

export interface TwiceRead {
  readonly name: string
  /** Null when the input is a stream, whose size is unknown. */
  readonly sizeBytes: number | null
  first(advance: Advance): AsyncIterable<Uint8Array>
  /** May be called only after `first` has ended. */
  again(): AsyncIterable<Uint8Array>
}

/**
 * Opens a file or stdin. A file stays open for both reads, so renaming another file onto its path
 * changes nothing. Throws CommandError.
 */
export function openTwice(io: Io, file: string): TwiceRead {
  const stream = inputStream(io, file)
  if (stream !== null) return spooled(stream)
  const fd = orFail(
    () => openSync(file, 'r'),
    (error) => unreadable(file, error),
  )
  return {
    name: file,
    sizeBytes: fstatSync(fd).size,
    first: (advance) => chunksOf(fd, file, advance),
    again: () => chunksOf(fd, file),
  }
}

function spooled({ name, chunks }: InputStream): TwiceRead {
  const path = join(tmpdir(), `raft-p2p-import-${randomBytes(8).toString('hex')}`)
  const failure = (error: unknown) =>
    Object.assign(unwritable(path, error), {
      hint: 'Name a file instead of a stream, or set TMPDIR',
    })
  const fd = orFail(() => openSync(path, 'wx+', 0o600), failure)
  unlinkSync(path)
  return {
    name,
    sizeBytes: null,
    async *first(advance) {
      for await (const chunk of chunks) {
        orFail(() => writeAll(fd, chunk), failure)
        advance(chunk.length)
        yield chunk
      }
    },
    again: () => chunksOf(fd, name),
  }
}

async function* chunksOf(fd: number, name: string, advance?: Advance): AsyncGenerator<Uint8Array> {
  for (let at = 0; ;) {
    const chunk = Buffer.allocUnsafe(CHUNK_BYTES)
    const count = orFail(
      () => readSync(fd, chunk, 0, CHUNK_BYTES, at),
      (error) => unreadable(name, error),
    )
    if (count === 0) return
    at += count
    advance?.(count)
    yield chunk.subarray(0, count)
    // Yields to the event loop, so that the connection and signals are served.
    await nextTurn()
  }
}

function orFail<T>(work: () => T, failure: (error: unknown) => Error): T {
  try {
    return work()
  } catch (error) {
    throw failure(error)
  }
}
