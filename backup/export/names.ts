/**
 * Decides which names an export can use as paths. The rules are the same on every file system, so
 * that an export made on Linux can be copied to macOS. It does no I/O.
 *
 *   name              path
 *   b/a/c             b/a/c
 *   b/a               renamed/HASH       a folder has this name
 *   b/A.txt, b/a.txt  b/A.txt, and renamed/HASH.txt for the second
 *   b/../c, b//c      renamed/HASH       it is not a valid path
 */
import { hash } from 'node:crypto'

const SEGMENT_BYTES_MAX = 255

export interface Place {
  readonly path: string
  /** Set if the file was renamed: the name that it should have had, and the reason. */
  readonly renamed?: { readonly name: string; readonly reason: string }
}

/** Returns why a name cannot be a path, whatever other names there are, or null. */
export function flawOf(name: string): string | null {
  const segments = name.split('/')
  if (segments.some((one) => one === '' || one === '.' || one === '..'))
    return 'a part of it is empty, "." or ".."'
  // The implementations of sha256sum disagree on how to escape these characters.
  if (/[\p{Cc}\p{Surrogate}\\]/u.test(name)) return 'it has a control character or a backslash'
  if (segments.some((one) => Buffer.byteLength(one) > SEGMENT_BYTES_MAX))
    return `a part of it has more than ${SEGMENT_BYTES_MAX} bytes`
  return null
}

export class Names {
  readonly #folders = new Set<string>()
  readonly #files = new Set<string>()

  /**
   * Reserves the folders in `name`. Call it for all names before the first `claim`, so that a file
   * never takes a name that a folder needs.
   */
  reserveFolders(name: string): void {
    if (flawOf(name.replace(/\/$/, '')) !== null) return
    const key = folded(name)
    for (const { index } of key.matchAll(/\//g)) this.#folders.add(key.slice(0, index))
  }

  /**
   * Assigns a path to a name. The same calls in the same order give the same paths, which a resumed
   * export relies on.
   */
  claim(name: string): Place {
    const key = folded(name)
    const flaw = flawOf(name)
    if (flaw !== null) return this.aside(name, flaw)
    if (this.#folders.has(key)) return this.aside(name, 'a folder has this name')
    if (this.#files.has(key))
      return this.aside(name, 'another name differs only in case or in its Unicode form')
    this.#files.add(key)
    return { path: name }
  }

  aside(name: string, reason: string): Place {
    const extension = /\.[a-z\d]{1,10}$/i.exec(name)?.[0] ?? ''
    for (let count = 0; ; count++) {
      const path = `renamed/${hash('sha256', `${count} ${name}`).slice(0, 32)}${extension}`
      if (this.#files.has(path)) continue
      this.#files.add(path)
      return { path, renamed: { name, reason } }
    }
  }
}

/**
 * Folds case and Unicode form. Converting to upper case too makes "ß" equal to "ss", and the two
 * forms of sigma equal.
 */
function folded(name: string): string {
  return name.normalize('NFD').toLowerCase().toUpperCase().normalize('NFD')
}
