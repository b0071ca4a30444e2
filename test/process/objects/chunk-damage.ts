/**
 * Reads and damages the chunk files of a running node, which may delete or replace them at any
 * moment.
 */
import { closeSync, fstatSync, openSync, readFileSync, readSync, writeSync } from 'node:fs'

function unlessAbsent<T>(access: () => T): T | null {
  try {
    return access()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}

export function readIfPresent(path: string): Buffer | null {
  return unlessAbsent(() => readFileSync(path))
}

/**
 * Flips a bit of the byte at `position` modulo the size. Returns a function that tells whether the
 * damage is still there, or null without such a file.
 */
export function flipBit(path: string, position: number): (() => boolean) | null {
  const file = unlessAbsent(() => openSync(path, 'r+'))
  if (file === null) return null
  try {
    const at = position % fstatSync(file).size
    if (Number.isNaN(at)) return null
    const byte = Buffer.alloc(1)
    readSync(file, byte, 0, 1, at)
    const flipped = byte.readUInt8() ^ 1
    writeSync(file, Buffer.of(flipped), 0, 1, at)
    return () => readIfPresent(path)?.[at] === flipped
  } finally {
    closeSync(file)
  }
}
