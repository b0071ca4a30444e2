/**
 * The file in which the hashes of one folder wait for the next run. It must never fail a command,
 * return damaged lines, or lie inside that folder.
 *
 * Its first line is the SHA-256 of the others. It is replaced whole, so of two concurrent runs the
 * later one wins.
 */
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { writeWhole } from '../../base/files/atomic-file.ts'
import { cachesFolder } from '../../base/files/home.ts'
import { makeOwnedDirectory } from '../../base/files/owner.ts'

/** A release that changes the meaning of a line changes this, and so uses other files. */
const FORMAT = 1
const UNUSED_MS_MAX = 90 * 24 * 3600_000

export class CacheFile {
  /** It is null if there is no place for it. */
  readonly #path: string | null

  /** A folder has one file for each `remote` path that it is copied to or from. */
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

  /** It also removes the files of folders that have not been copied for long. */
  save(lines: readonly string[]): void {
    if (this.#path === null) return
    const body = lines.join('\n')
    const place = dirname(this.#path)
    try {
      writeWhole(this.#path, `${sha256(body)}\n${body}`)
      for (const path of fs.readdirSync(place).map((name) => join(place, name)))
        if (Date.now() - fs.lstatSync(path).mtimeMs > UNUSED_MS_MAX) fs.unlinkSync(path)
    } catch {
      // The next run reads the files again.
    }
  }
}

/** The second place serves a copy of the home folder itself, and a user without a home. */
function placesIn(env: Readonly<NodeJS.ProcessEnv>): string[] {
  const caches = cachesFolder(env)
  return [
    ...(fs.existsSync(dirname(caches)) ? [join(caches, 'raft-p2p', 'hashes')] : []),
    join(tmpdir(), `raft-p2p-hashes-${process.geteuid?.()}`),
  ]
}

/**
 * Makes the place, and returns whether it is fit. Whoever can write there could hide a changed file
 * from a copy, so it must be this user's alone.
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

/** The last parts of the path need not exist. */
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
