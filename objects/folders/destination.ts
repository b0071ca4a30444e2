/**
 * The local folder that `files get` writes to. It tracks which subfolders still need an fsync.
 *
 * Each file costs one fsync, and its folder is synced only once for all files. A power cut after
 * each step leaves:
 *
 * 1. Write a temporary file, set its date and mode, and fsync it: the old file, and perhaps the
 *    temporary one, which the next download into that folder removes.
 * 2. Rename it: the old file, or the complete new one.
 * 3. After the last file, fsync each folder, and the parents of new folders: the new file.
 *
 * Only then is the cache of hashes saved (known-hashes.ts), so it names only content that is on
 * disk. An interrupted run saves no cache. The next run therefore does not take its files for
 * known, and syncs their folders.
 */
import { type BigIntStats, existsSync, lstatSync, mkdirSync, realpathSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { CommandError } from '../../base/command-error.ts'
import { syncOutputFolder } from '../../base/files/atomic-file.ts'
import { unwritable } from '../../base/files/file-errors.ts'
import { Semaphore } from '../../base/semaphore.ts'
import { placeOf } from './place.ts'

/** Concurrent flushes share one commit of the file system's journal. */
const FLUSHES_AT_ONCE = 16
const NO_PATH = /(^|\/)\.{0,2}(\/|$)/

export class Destination {
  readonly root: string
  /** The folders whose entries `flush` must make durable. */
  readonly #unflushed = new Set<string>()
  /**
   * Caches, for each parent that `look` has checked, whether it is a real folder and not a link.
   */
  readonly #folders = new Map([['', true]])
  readonly #isDryRun: boolean

  /** Makes the folder, except in a dry run. Throws CommandError. */
  constructor(folder: string, isDryRun = false) {
    this.#isDryRun = isDryRun
    try {
      const isAbsent = isDryRun && !existsSync(folder)
      const first = isAbsent ? undefined : mkdirSync(folder, { recursive: true })
      this.root = isAbsent ? resolve(folder) : realpathSync.native(folder)
      const top = first === undefined ? this.root : dirname(realpathSync.native(first))
      for (let at = this.root; at.length > top.length; at = dirname(at))
        this.#unflushed.add(dirname(at))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw unwritable(folder, error)
      throw new CommandError('unwritable', `${folder} must be a folder, but is a file`)
    }
  }

  /**
   * Returns the `lstat` of a name, or undefined if it is missing or cannot be checked. The result
   * must not be used to decide that a write is safe, because each parent folder is checked only
   * once.
   */
  look(name: string): BigIntStats | undefined {
    if (NO_PATH.test(name)) return undefined
    const parent = name.slice(0, Math.max(0, name.lastIndexOf('/')))
    if (!this.#folders.has(parent))
      this.#folders.set(parent, this.look(parent)?.isDirectory() === true)
    if (!this.#folders.get(parent)) return undefined
    try {
      return lstatSync(`${this.root}/${name}`, { bigint: true, throwIfNoEntry: false })
    } catch {
      return undefined
    }
  }

  /**
   * Creates the folders for a name, and returns its path (place.ts). Existing folders are also
   * marked for `flush`, because an interrupted run may have added files to them.
   */
  placeOf(name: string, isEmpty: boolean): string | null {
    return placeOf(this.root, name, isEmpty, this.#isDryRun ? null : this.#unflushed.add(this.root))
  }

  /** Makes the names of all placed files and folders durable. Throws CommandError. */
  async flush(): Promise<void> {
    const flushes = new Semaphore(FLUSHES_AT_ONCE)
    const flushOne = (folder: string): Promise<void> =>
      flushes
        .run(() => syncOutputFolder(folder))
        .catch((error) => Promise.reject(unwritable(folder, error)))
    await Promise.all(Array.from(this.#unflushed, flushOne))
  }
}
