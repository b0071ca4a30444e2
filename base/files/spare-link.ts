/**
 * Keeps a small file in a temporary folder while its own disk has no free block, and leaves a
 * symlink at its usual path. A short symlink takes no block, and readers follow it. Other users can
 * write to the temporary folder, so the file there is created exclusively and has a random name.
 */
import { randomBytes } from 'node:crypto'
import { readlinkSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { spareFolders } from './spare-folders.ts'

const SPARE = /\/rp2p-[\da-f]{24}$/

/** Returns the target of the symlink at `path`, or null unless `linkToSpare` has made that link. */
export function spareOf(path: string): string | null {
  try {
    const spare = readlinkSync(path)
    return SPARE.test(spare) ? spare : null
  } catch {
    return null
  }
}

/**
 * Writes `bytes` to a temporary folder, and makes `path` a symlink to that file. It does nothing if
 * no such folder can be written.
 */
export function linkToSpare(path: string, bytes: Uint8Array): void {
  const earlier = spareOf(path)
  // The folder in memory (/dev/shm) comes first, because a service may have a private /tmp, which
  // other processes cannot see.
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
