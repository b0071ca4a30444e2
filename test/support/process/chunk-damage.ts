/**
 * Reads and damages the copies of a running node, which may delete or move them at any moment. The
 * path of a packed copy is that of its pack, followed by `/NAME`.
 */
import { closeSync, openSync, readFileSync, rmSync, writeSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { BLOCK_BYTES, scanPack } from '../../../objects/packs/format.ts'

function unlessAbsent<T>(access: () => T): T | null {
  try {
    return access()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}

const isPack = (path: string): boolean => basename(dirname(path)) === 'packs'

function recordsIn(pack: string) {
  const file = unlessAbsent(() => readFileSync(pack)) ?? Buffer.alloc(0)
  return scanPack(basename(pack), file).records.map((one) => ({
    ...one,
    at: one.bytes.byteOffset - file.byteOffset,
  }))
}

function recordAt(path: string) {
  return recordsIn(dirname(path)).findLast(({ name }) => name === basename(path))
}

function overwrite(path: string, at: number, bytes: Buffer): boolean {
  const file = unlessAbsent(() => openSync(path, 'r+'))
  if (file === null) return false
  writeSync(file, bytes, 0, bytes.length, at)
  closeSync(file)
  return true
}

/** Returns the paths of the copies in a pack or another file. */
export function copiesIn(file: string): string[] {
  return isPack(file) ? recordsIn(file).map(({ name }) => join(file, name)) : [file]
}

/** Returns the name and size of each copy in a pack or another file. */
export function sizesIn(file: string): [string, number][] {
  if (isPack(file)) return recordsIn(file).map(({ name, size }) => [name, size])
  return [[basename(file), readIfPresent(file)?.length ?? 0]]
}

export function fileOf(path: string): string {
  return isPack(dirname(path)) ? dirname(path) : path
}

export function readIfPresent(path: string): Buffer | null {
  if (fileOf(path) === path) return unlessAbsent(() => readFileSync(path))
  return (recordAt(path)?.bytes as Buffer | undefined) ?? null
}

export function loseCopy(path: string): void {
  if (fileOf(path) === path) return rmSync(path, { force: true })
  const record = recordAt(path)
  if (record) overwrite(fileOf(path), record.block * BLOCK_BYTES, Buffer.alloc(BLOCK_BYTES))
}

/**
 * Flips a bit of the byte at `position` modulo the size. Returns a function that tells whether the
 * damage is still there, or null without such a copy.
 */
export function flipBit(path: string, position: number): (() => boolean) | null {
  const bytes = readIfPresent(path)
  const start = fileOf(path) === path ? 0 : recordAt(path)?.at
  if (!bytes?.length || start === undefined) return null
  const at = position % bytes.length
  const flipped = bytes.readUInt8(at) ^ 1
  if (!overwrite(fileOf(path), start + at, Buffer.of(flipped))) return null
  return () => readIfPresent(path)?.[at] === flipped
}
