/**
 * Reads and writes files in parts. No descriptor outlasts a call, so a disk can be unmounted, and
 * no write goes to a deleted file.
 */
import fs from 'node:fs'
import { DURABLE_WRITES, type FileWriter, openWriter } from '../../base/files/file-writer.ts'
import type { ByteRange, FileEdit, Pieces } from '../host.ts'

const { O_CREAT, O_EXCL, O_RDONLY, O_TRUNC, O_WRONLY } = fs.constants
/** This is within the system's limit on the pieces of one write. */
const PIECES_MAX = 512

export function readPart(path: string, { start, end }: ByteRange): Promise<Buffer> {
  return withFile(path, O_RDONLY, async (file) => {
    const bytes = Buffer.allocUnsafe(end - start)
    let at = 0
    for (let count = -1; count !== 0 && at < bytes.length; at += count)
      count = await call<number>((done) =>
        fs.read(file, bytes, at, bytes.length - at, start + at, done),
      )
    return bytes.subarray(0, at)
  })
}

/** Resolves when the change is synced. */
export function editFile(path: string, { length, writes }: FileEdit): Promise<void> {
  const syncsItself = DURABLE_WRITES !== 0 && writes.length === 1 && length === undefined
  return withFile(path, O_WRONLY | (syncsItself ? DURABLE_WRITES : 0), async (file) => {
    if (length !== undefined) await call((done) => fs.ftruncate(file, length, done))
    await writeTo(file, path, writes, async () => {
      if (!syncsItself) await call((done) => fs.fdatasync(file, done))
    })
  })
}

/** Resolves when the new file is synced, but not its name. */
export function createFile(path: string, pieces: Pieces): Promise<void> {
  return withFile(path, O_WRONLY | O_CREAT | O_EXCL, (file) =>
    writeTo(file, path, [{ at: 0, pieces }], () => call((done) => fs.fsync(file, done))),
  )
}

/** Creates or overwrites the file, and does not sync it. */
export function fillFile(path: string, pieces: Pieces): Promise<void> {
  return withFile(path, O_WRONLY | O_CREAT | O_TRUNC, (file) =>
    writeTo(file, path, [{ at: 0, pieces }]),
  )
}

export function sizeOf(pieces: Pieces): number {
  return pieces.reduce((sum, { length }) => sum + length, 0)
}

/** Writes, and then runs `sync`. `path` must still name the open `file`. */
export async function writeTo(
  file: number,
  path: string,
  writes: FileEdit['writes'],
  sync?: () => Promise<unknown>,
): Promise<void> {
  const writer = await openWriter(file, path)
  try {
    for (const { at, pieces } of writes) await writeAll(writer, pieces, at)
    await sync?.()
  } finally {
    writer.release()
  }
}

export async function writeAll(writer: FileWriter, pieces: Pieces, start: number): Promise<void> {
  const left = pieces.filter(({ length }) => length > 0)
  for (let at = start; left.length > 0;) {
    const some = left.splice(0, PIECES_MAX)
    const count = await call<number>((done) => writer.write(some, at, done))
    if (count === 0) throw new Error('ENOSPC: the disk has taken no byte of a write')
    if (count < sizeOf(some)) left.unshift(Buffer.concat(some).subarray(count))
    at += count
  }
}

async function withFile<T>(
  path: string,
  flags: number,
  use: (file: number) => Promise<T>,
): Promise<T> {
  const file = await call<number>((done) => fs.open(path, flags, 0o600, done))
  try {
    return await use(file)
  } finally {
    await call((done) => fs.close(file, done))
  }
}

function call<T>(start: (done: (error: Error | null, result?: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) =>
    start((error, result) => (error ? reject(error) : resolve(result as T))),
  )
}
