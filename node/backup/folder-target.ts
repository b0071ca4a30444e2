/** Backups in a folder, which may be the mount point of a disk that comes and goes. */
import { randomUUID } from 'node:crypto'
import { mkdir, open, readdir, readFile, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { CommandError } from '../../base/command-error.ts'
import { nullIfAbsent } from '../../base/files/absent.ts'
import { Semaphore } from '../../base/semaphore.ts'
import { isDiskFull, syncFolder } from '../../objects/chunks/chunk-files.ts'
import { CONFIG_FILE, type Target } from './target.ts'

export class FolderTarget implements Target {
  readonly #root: string
  /** Inside a node, a disk that hangs must leave I/O threads to the log. */
  readonly #calls = new Semaphore('Bun' in globalThis ? 1 : 3)

  constructor(root: string) {
    this.#root = root
  }

  read(path: string): Promise<Buffer | null> {
    return this.#call(() => readFile(join(this.#root, path)).catch(nullIfAbsent))
  }

  write(path: string, parts: readonly Uint8Array[]): Promise<void> {
    return this.#call(async () => {
      if (
        path !== CONFIG_FILE &&
        (await stat(join(this.#root, CONFIG_FILE)).catch(nullIfAbsent)) === null
      )
        throw new Error(`${CONFIG_FILE} is gone, so the disk is no longer mounted`)
      const target = join(this.#root, path)
      const temporary = `${target}.${randomUUID()}.tmp`
      const made = await mkdir(dirname(target), { recursive: true, mode: 0o700 })
      const file = await open(temporary, 'wx', 0o600)
      try {
        for (const part of parts) await file.writeFile(part)
        await file.sync()
        await rename(temporary, target)
      } catch (error) {
        await rm(temporary, { force: true })
        throw error
      } finally {
        await file.close()
      }
      for (let synced = target; synced.length >= (made ?? target).length; synced = dirname(synced))
        await syncFolder(dirname(synced))
    })
  }

  /** A manifest's removal is synced, so that no power cut brings it back without its chunks. */
  remove(path: string): Promise<void> {
    return this.#call(async () => {
      await rm(join(this.#root, path), { force: true })
      if (path.startsWith('backups/')) await syncFolder(join(this.#root, dirname(path)))
    })
  }

  list(folder: string): Promise<Map<string, number>> {
    const sizes = new Map<string, number>()
    const walk = async (inner: string): Promise<Map<string, number>> => {
      for (const name of (await readdir(join(this.#root, inner)).catch(nullIfAbsent)) ?? []) {
        const found = await stat(join(this.#root, inner, name)).catch(nullIfAbsent)
        if (found?.isDirectory()) await walk(`${inner}${name}/`)
        else if (found) sizes.set(inner + name, found.size)
      }
      return sizes
    }
    return this.#call(() => walk(folder))
  }

  #call<T>(work: () => Promise<T>): Promise<T> {
    return this.#calls.run(work).catch((error: Error) => {
      throw isDiskFull(error)
        ? new CommandError(
            'disk-full',
            `the disk of ${this.#root} is full`,
            'Earlier backups are unharmed. Make room, for example with: raft-p2p backup prune',
          )
        : new CommandError('io', `${this.#root} cannot be used: ${error.message}`)
    })
  }
}
