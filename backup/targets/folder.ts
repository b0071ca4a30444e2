/** Backups in a folder, which may be the mount point of a disk that comes and goes. */

import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import { lchown, mkdir, readdir, rm, rmdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { CommandError } from '../../base/command-error.ts'
import { nullIfAbsent } from '../../base/files/absent.ts'
import { isDiskFull } from '../../base/files/disk-full.ts'
import type { Owner } from '../../base/files/owner.ts'
import { unlessUnsupported } from '../../base/files/unsupported.ts'
import { Semaphore } from '../../base/semaphore.ts'
import { syncFolder } from '../../objects/chunks/chunk-files.ts'
import { writeTo } from '../../objects/chunks/file-parts.ts'
import { CONFIG_FILE, CONFIG_FILES } from '../../protocol/backup-files.ts'
import { type Target, UNKNOWN_SIZE } from '../target.ts'

// A target may have many small files, and the promisified callback API takes less CPU time for them
// than `node:fs/promises`.
const open = promisify(fs.open)
const close = promisify(fs.close)
const fsync = promisify(fs.fsync)
const readFile = promisify(fs.readFile)
const rename = promisify(fs.rename)
const stat = promisify(fs.stat)

export class FolderTarget implements Target {
  readonly #root: string
  /**
   * Limits concurrent calls, so that a hanging backup disk cannot occupy the I/O threads that a
   * node needs for its Raft log.
   */
  readonly #calls = new Semaphore('Bun' in globalThis ? 1 : 3)
  #wasMounted = false

  constructor(root: string) {
    this.#root = root
  }

  read(path: string): Promise<Buffer | null> {
    return this.#call(path, async () => {
      const bytes = await readFile(join(this.#root, path)).catch(nullIfAbsent)
      if (bytes === null) await this.#requireMounted()
      else this.#wasMounted ||= path.startsWith(CONFIG_FILE)
      return bytes
    })
  }

  write(path: string, parts: readonly Uint8Array[]): Promise<void> {
    return this.#call(path, async () => {
      const owner = await this.#requireMounted()
      const target = join(this.#root, path)
      const temporary = `${target}.${randomUUID()}.tmp`
      let made: string | undefined
      const file = await open(temporary, 'wx', 0o600).catch(async (error) => {
        if (error.code !== 'ENOENT') throw error
        made = await mkdir(dirname(target), { recursive: true, mode: 0o700 })
        return open(temporary, 'wx', 0o600)
      })
      try {
        // Under sudo, the user who has prepared the target must own what is made in it.
        if (owner?.uid && process.geteuid?.() === 0)
          for (let one = temporary; one.length >= (made ?? temporary).length; one = dirname(one))
            await lchown(one, owner.uid, owner.gid).catch(() => {})
        await writeTo(file, temporary, [{ at: 0, pieces: parts }], () =>
          fsync(file).catch(unlessUnsupported),
        )
        await rename(temporary, target).catch(async (error) => {
          if (error.code !== 'EISDIR') throw error
          // A file system check may have left a folder where the file should be.
          await rmdir(target).catch(() => rename(target, `${temporary}.folder`))
          await rename(temporary, target)
        })
      } catch (error) {
        await rm(temporary, { force: true })
        throw error
      } finally {
        await close(file)
      }
      for (let synced = target; synced.length >= (made ?? target).length; synced = dirname(synced))
        await syncFolder(dirname(synced)).catch(unlessUnsupported)
      this.#wasMounted ||= path.startsWith(CONFIG_FILE)
    })
  }

  /**
   * The removal of a manifest is synced. Otherwise a power cut could bring it back after its chunks
   * are deleted.
   */
  remove(path: string, signal?: AbortSignal): Promise<boolean> {
    return this.#call(path, async () => {
      await this.#requireMounted()
      signal?.throwIfAborted()
      await rm(join(this.#root, path), { force: true })
      if (path.startsWith('backups/') || path.endsWith('.manifest'))
        await syncFolder(join(this.#root, dirname(path))).catch(unlessUnsupported)
      return true
    })
  }

  list(folder: string): Promise<Map<string, number>> {
    const sizes = new Map<string, number>()
    const walk = async (inner: string): Promise<Map<string, number>> => {
      const entries = readdir(join(this.#root, inner), { withFileTypes: true })
      for (const entry of (await entries.catch(nullIfAbsent)) ?? []) {
        const path = inner + entry.name
        // One file that cannot be examined must not hide the others.
        const found = await stat(join(this.#root, path))
          .catch(nullIfAbsent)
          .catch(() => ({ isDirectory: () => entry.isDirectory(), size: UNKNOWN_SIZE }))
        if (found?.isDirectory()) await walk(`${path}/`)
        else if (found) sizes.set(path, found.size)
      }
      return sizes
    }
    return this.#call(folder, () => walk(folder).finally(() => this.#requireMounted()))
  }

  /**
   * Throws if the configuration file was there and is gone. An empty mount point must not be
   * written to, nor be mistaken for a target that has lost its files. Returns that file's owner.
   */
  async #requireMounted(): Promise<Owner | null> {
    for (const name of CONFIG_FILES) {
      const config = await stat(join(this.#root, name)).catch(() => null)
      if (config !== null) return config
    }
    if (!this.#wasMounted) return null
    throw new Error(`${CONFIG_FILE} is gone, so the disk has failed or is no longer mounted`)
  }

  #call<T>(path: string, work: () => Promise<T>): Promise<T> {
    return this.#calls.run(work).catch((error: Error) => {
      throw isDiskFull(error)
        ? new CommandError(
            'disk-full',
            `the disk of ${this.#root} is full`,
            'Earlier backups are unharmed. Make room on that disk, or prune with a shorter --keep',
          )
        : new CommandError('io', `${join(this.#root, path)} cannot be used: ${error.message}`)
    })
  }
}
