/** Stores chunks as files in a node's data directory. After a power cut a file is whole or absent. */
import { randomUUID } from 'node:crypto'
import { mkdir, open, readdir, rename, rm, statfs } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import type { ChunkDisk } from '../host.ts'
import { Semaphore } from './semaphore.ts'

/** Chunks leave this much of the disk to the node, which needs room in its log even to delete an object. */
const RESERVE_SHARE = 0.05
const RESERVE_BYTES_MAX = 1024 ** 3
const TEMPORARY = 'part-'

/** An error from another member has only its message. */
export function isDiskFull({ message }: Error): boolean {
  return /\b(ENOSPC|EDQUOT|No space left)\b/.test(message)
}

/** A folder of chunk files. Paths are relative to it, and subfolders are made as needed. */
export class ChunkFiles implements ChunkDisk {
  readonly #root: string
  /** Together these leave one of the runtime's four I/O threads free for the log. */
  readonly #writes = new Semaphore(2)
  readonly #reads = new Semaphore(1)
  /** The folders whose own names are synced. */
  readonly #folders = new Set<string>()
  readonly #ownTemporary = `${TEMPORARY}${randomUUID()}-`
  #writeCount = 0

  constructor(root: string) {
    this.#root = resolve(root)
  }

  /** Returns how much chunks may still take of the disk. It is negative within the reserve for the log. */
  async roomBytes(): Promise<number> {
    const disk = await statfs(this.#root)
      .catch(() => statfs(dirname(this.#root)))
      .catch(() => null)
    // Some file systems report no size.
    if (disk === null || !(disk.blocks > 0)) return Number.POSITIVE_INFINITY
    return (
      disk.bavail * disk.bsize -
      Math.min(RESERVE_BYTES_MAX, RESERVE_SHARE * disk.blocks * disk.bsize)
    )
  }

  /** Replaces the file, and resolves when it is synced. */
  write(path: string, bytes: Uint8Array): Promise<void> {
    return this.#writes.run(async () => {
      if (bytes.length > (await this.roomBytes()))
        throw new Error('ENOSPC: the disk has no room for chunks; free some space')
      const target = join(this.#root, path)
      const temporary = join(dirname(target), `${this.#ownTemporary}${this.#writeCount++}`)
      try {
        await this.#makeFolder(dirname(target))
        const file = await open(temporary, 'wx', 0o600)
        await file
          .writeFile(bytes)
          .then(() => file.sync())
          .finally(() => file.close())
        await rename(temporary, target)
        await syncFolder(dirname(target))
      } catch (error) {
        // The cause may be that a folder was deleted.
        this.#folders.clear()
        await rm(temporary, { force: true })
        throw error
      }
    })
  }

  /** Returns the content of the file, unchecked. */
  read(path: string): Promise<Buffer> {
    return this.#reads.run(async () => {
      const file = await open(join(this.#root, path))
      return file.readFile().finally(() => file.close())
    })
  }

  /** Deletes the file, if it exists. */
  remove(path: string): Promise<void> {
    return this.#writes.run(() => rm(join(this.#root, path), { force: true }))
  }

  /** Returns the names in a folder, and deletes the unfinished files that an earlier process has left there. */
  async list(folder: string): Promise<string[]> {
    const names = await this.#reads
      .run(() => readdir(join(this.#root, folder)))
      .catch((error: NodeJS.ErrnoException): string[] => {
        if (error.code === 'ENOENT') return []
        throw error
      })
    for (const name of names) {
      if (name.startsWith(TEMPORARY) && !name.startsWith(this.#ownTemporary))
        await this.remove(join(folder, name))
    }
    return names.filter((name) => !name.startsWith(TEMPORARY))
  }

  async #makeFolder(folder: string): Promise<void> {
    if (this.#folders.has(folder)) return
    if (folder.length > this.#root.length) await this.#makeFolder(dirname(folder))
    await mkdir(folder, { recursive: true, mode: 0o700 })
    await syncFolder(dirname(folder))
    this.#folders.add(folder)
  }
}

async function syncFolder(path: string): Promise<void> {
  const folder = await open(path)
  await folder.sync().finally(() => folder.close())
}
