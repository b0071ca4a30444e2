/**
 * Keeps a small file in another folder while its own disk has no free block. A short symlink takes
 * no block, so readers still find it in its place. Other users can write to that folder, so the
 * file there is new and has a random name.
 */
import { randomBytes } from 'node:crypto'
import { readlinkSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { spareFolders } from './spare-folders.ts'

const SPARE = /\/rp2p-[\da-f]{24}$/

/** Returns where the link at `path` leads, or null if it is none of ours. */
export function spareOf(path: string): string | null {
  try {
    const spare = readlinkSync(path)
    return SPARE.test(spare) ? spare : null
  } catch {
    return null
  }
}

/** It does nothing if no folder takes the file. */
export function linkToSpare(path: string, bytes: Uint8Array): void {
  const earlier = spareOf(path)
  // The folder in memory comes first, because a service may have temporary files of its own.
  for (const folder of spareFolders().reverse()) {
    const spare = `${folder}/rp2p-${randomBytes(12).toString('hex')}`
    const draft = `${path}.tmp`
    try {
      writeFileSync(spare, bytes, { flag: 'wx', mode: 0o600 })
      removeQuietly(draft)
      symlinkSync(spare, draft)
      renameSync(draft, path)
      return removeQuietly(earlier)
    } catch {
      removeQuietly(spare)
    }
  }
}

export function removeQuietly(path: string | null): void {
  try {
    if (path !== null) rmSync(path, { force: true })
  } catch {
    // The file belongs to another user.
  }
}
