/**
 * Keeps file ownership right when root works in another user's directory, as
 * `sudo raft-p2p recover` does in a service's data directory.
 */
import fs from 'node:fs'
import { dirname, resolve } from 'node:path'

export interface Owner {
  readonly uid: number
  readonly gid: number
}

const STICKY = 0o1000
const WRITABLE_BY_ALL = 0o002

/**
 * Whether a directory is sticky and world-writable, like /tmp: any user may have put an entry
 * there.
 */
export function isShared({ mode }: fs.Stats): boolean {
  return (mode & STICKY) !== 0 && (mode & WRITABLE_BY_ALL) !== 0
}

/**
 * Returns who should own a new entry at `path`: the directory's owner, if root writes in another
 * user's unshared directory. Otherwise null.
 */
export function heirOf(path: string): Owner | null {
  if (process.geteuid?.() !== 0) return null
  const directory = fs.statSync(dirname(path))
  return directory.uid === 0 || isShared(directory) ? null : directory
}

/**
 * Changes the owner of a new file or directory to the user that `heirOf` returns, unless that is
 * null. Pass `fd` if the file is open.
 */
export function inheritOwner(path: string, fd?: number): void {
  const owner = heirOf(path)
  if (owner !== null) setOwner(fd ?? path, owner)
}

/**
 * Creates a directory and its missing parents with mode 0700, unless it exists. Calls `made` for
 * each directory that was missing.
 */
export function makeOwnedDirectory(path: string, made?: (path: string) => void): void {
  if (fs.existsSync(path)) return
  makeOwnedDirectory(dirname(path), made)
  try {
    fs.mkdirSync(path, { mode: 0o700 })
    inheritOwner(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
  }
  made?.(path)
}

/**
 * Changes the owner. Returns false where that is not allowed: without CAP_CHOWN, on NFS with
 * root_squash, or on a file system without owners.
 */
export function setOwner(file: number | string, { uid, gid }: Owner): boolean {
  try {
    if (typeof file === 'number') fs.fchownSync(file, uid, gid)
    else fs.lchownSync(file, uid, gid)
    return true
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException
    if (['EPERM', 'EACCES', 'EINVAL', 'ENOTSUP', 'ENOSYS'].includes(code)) return false
    throw error
  }
}

/**
 * Returns advice for an EACCES error if `path`, or its nearest visible ancestor, belongs to another
 * user. Returns null otherwise.
 */
export function ownerAdvice(path: string): string | null {
  const self = process.geteuid?.()
  for (let at = resolve(path); self !== undefined && at !== dirname(at); at = dirname(at)) {
    if (!fs.existsSync(at)) continue
    const uid = fs.statSync(at, { throwIfNoEntry: false })?.uid ?? self
    if (uid === self) return null
    return `${at} belongs to user ${uid}, and this process runs as user ${self}: run it as the owner, or chown -R the data directory`
  }
  return null
}
