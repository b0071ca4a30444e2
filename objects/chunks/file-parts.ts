/**
 * Reads and changes parts of a file. No descriptor outlasts a call, so a disk can be unmounted, and
 * no write goes to a deleted file.
 */
import fs from 'node:fs'
import type { ByteRange, FileEdit } from '../host.ts'

const { O_DSYNC, O_RDONLY, O_WRONLY } = fs.constants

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
  // The flag saves a call, but on macOS it leaves the bytes in the drive's cache.
  const syncsItself = process.platform === 'linux' && writes.length === 1 && length === undefined
  return withFile(path, O_WRONLY | (syncsItself ? O_DSYNC : 0), async (file) => {
    if (length !== undefined) await call((done) => fs.ftruncate(file, length, done))
    for (const { at, pieces } of writes) await writeAll(file, pieces, at)
    if (!syncsItself) await call((done) => fs.fdatasync(file, done))
  })
}

export function sizeOf(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, { length }) => sum + length, 0)
}

async function writeAll(file: number, pieces: readonly Uint8Array[], at: number): Promise<void> {
  const count = await call<number>((done) => fs.writev(file, pieces, at, done))
  if (count === sizeOf(pieces)) return
  if (count === 0) throw new Error('ENOSPC: the disk has taken no byte of a write')
  await writeAll(file, [Buffer.concat(pieces).subarray(count)], at + count)
}

async function withFile<T>(
  path: string,
  flags: number,
  use: (file: number) => Promise<T>,
): Promise<T> {
  const file = await call<number>((done) => fs.open(path, flags, done))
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
