/**
 * The cache file that keeps the hashes of one folder's files between runs. It must never make a
 * command fail, return damaged lines, or be inside the copied folder. Its first line is the SHA-256
 * of the others. It is replaced atomically, so of two concurrent runs the later one wins.
 */
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { writeWhole } from '../../base/files/atomic-file.ts'
import { cachesFolder } from '../../base/files/home.ts'
import { makeOwnedDirectory } from '../../base/files/owner.ts'

/** Part of each cache file's name. A release that changes the meaning of a line must raise it. */
const FORMAT = 1
const UNUSED_MS_MAX = 90 * 24 * 3600_000

export class CacheFile {
  /** Null if there is no suitable folder for the cache. */
  readonly #path: string | null

  /** A folder has one cache file for each `remote` path that it is copied to or from. */
  constructor(env: Readonly<NodeJS.ProcessEnv>, folder: string, remote: string) {
    const root = realPathOf(resolve(folder))
    const place = placesIn(env).find((one) => prepare(one, root))
    this.#path = place === undefined ? null : join(place, sha256(`${FORMAT}\0${root}\0${remote}`))
  }

  load(): string[] {
    if (this.#path === null) return []
    try {
      const text = fs.readFileSync(this.#path, 'latin1')
      const end = text.indexOf('\n')
      const body = text.slice(end + 1)
      if (text.slice(0, end) !== sha256(body)) return []
      fs.utimesSync(this.#path, new Date(), new Date())
      return body === '' ? [] : body.split('\n')
    } catch {
      return []
    }
  }

  /** Saves the lines, and removes the cache files that have not been used for UNUSED_MS_MAX. */
  save(lines: readonly string[]): void {
    if (this.#path === null) return
    const body = lines.join('\n')
    const place = dirname(this.#path)
    try {
      writeWhole(this.#path, `${sha256(body)}\n${body}`)
      for (const path of fs.readdirSync(place).map((name) => join(place, name)))
        if (Date.now() - fs.lstatSync(path).mtimeMs > UNUSED_MS_MAX) fs.unlinkSync(path)
    } catch {
      // Without the cache, the next run just hashes the files again.
    }
  }
}

/**
 * Returns the candidate folders for the cache. The temporary folder is the fallback when the home
 * folder itself is being copied, or the user has none.
 */
function placesIn(env: Readonly<NodeJS.ProcessEnv>): string[] {
  const caches = cachesFolder(env)
  return [
    ...(fs.existsSync(dirname(caches)) ? [join(caches, 'raft-p2p', 'hashes')] : []),
    join(tmpdir(), `raft-p2p-hashes-${process.geteuid?.()}`),
  ]
}

/**
 * Creates the cache folder, and returns whether it is suitable. It must be outside the copied
 * folder, and writable only by this user, because whoever can write there could make a copy skip a
 * changed file.
 */
function prepare(place: string, root: string): boolean {
  if (join(realPathOf(resolve(place)), '/').startsWith(join(root, '/'))) return false
  try {
    makeOwnedDirectory(place)
    const found = fs.lstatSync(place)
    return found.isDirectory() && found.uid === process.geteuid?.() && (found.mode & 0o022) === 0
  } catch {
    return false
  }
}

/** Resolves the symbolic links in a path whose last parts need not exist. */
function realPathOf(path: string): string {
  try {
    return fs.realpathSync.native(path)
  } catch {
    return path === dirname(path) ? path : join(realPathOf(dirname(path)), basename(path))
  }
}

function sha256(text: string): string {
  return createHash('sha256').update(text).digest('hex')
}
