/**
 * Stores chunks as files in a node's data directory. After a power cut a file is complete or
 * absent.
 */

import { randomUUID } from 'node:crypto'
import { mkdir, open, readdir, rename, rm, statfs } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { RESERVE_BYTES_MAX, spaceOf } from '../../base/files/disk-reserve.ts'
import { Semaphore } from '../../base/semaphore.ts'
import type { FileEdit, Pieces } from '../host.ts'
import { createFile, editFile, sizeOf } from './file-parts.ts'

const TEMPORARY = 'part-'

/** A folder of chunk files. Paths are relative to it, and subfolders are made as needed. */
export class ChunkFiles {
  readonly #root: string
  readonly #reserveBytesMax: number
  /** Together these leave one of the runtime's four I/O threads free for the log. */
  readonly #writes = new Semaphore(2)
  readonly #reads = new Semaphore(1)
  /** The folders whose directory entries are known to be synced. */
  readonly #folders = new Set<string>()
  readonly #ownTemporary = `${TEMPORARY}${randomUUID()}-`
  #writeCount = 0
  #writingBytes = 0

  /** Chunks leave 5% of the disk free for the node's log, but no more than `reserveBytesMax`. */
  constructor(root: string, reserveBytesMax = RESERVE_BYTES_MAX) {
    this.#reserveBytesMax = reserveBytesMax
    this.#root = resolve(root)
  }

  /**
   * Returns the free space that chunks may still use. It is negative once the disk has less free
   * than the reserve for the log.
   */
  async roomBytes(): Promise<number> {
    const disk = await statfs(this.#root)
      .catch(() => statfs(dirname(this.#root)))
      .catch(() => null)
    const { freeBytes, reserveBytes } = spaceOf(disk, this.#reserveBytesMax)
    return freeBytes - reserveBytes
  }

  /** Replaces the file, and resolves when it is synced. */
  write(path: string, bytes: Uint8Array): Promise<void> {
    // A caller in plain JavaScript may pass a string.
    const pieces = [typeof bytes === 'string' ? Buffer.from(bytes) : bytes]
    return this.#writes.run(() => this.writeWithin(path, pieces, () => this.roomBytes()))
  }

  /**
   * @internal Like `write`, for a caller with its own reserve and its own limit on concurrent
   * writes. If `roomBytes` rejects, nothing is written.
   */
  async writeWithin(path: string, pieces: Pieces, roomBytes: () => Promise<number>): Promise<void> {
    const size = sizeOf(pieces)
    this.#requireRoom(size, await roomBytes())
    const target = join(this.#root, path)
    const temporary = join(dirname(target), `${this.#ownTemporary}${this.#writeCount++}`)
    this.#writingBytes += size
    try {
      await this.#makeFolder(dirname(target))
      await createFile(temporary, pieces)
      await rename(temporary, target)
      await syncFolder(dirname(target))
    } catch (error) {
      // The write may have failed because a folder was deleted, so the next one creates its folders
      // again.
      this.#folders.clear()
      await rm(temporary, { force: true }).catch(() => {})
      throw error
    } finally {
      this.#writingBytes -= size
    }
  }

  /** @internal Performs `ChunkDisk.edit`, if its writes are within `roomBytes`. */
  async editWithin(path: string, edit: FileEdit, roomBytes: number): Promise<void> {
    const target = join(this.#root, path)
    this.#requireRoom(sizeOf(edit.writes.flatMap(({ pieces }) => pieces)), roomBytes)
    await editFile(target, edit)
    if (edit.writes.length === 0) await syncFolder(dirname(target))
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

  /**
   * Returns the names in a folder, and deletes the unfinished files that an earlier process has
   * left there.
   */
  async list(folder: string): Promise<string[]> {
    const names = await this.#reads
      .run(() => readdir(join(this.#root, folder)))
      .catch((error: NodeJS.ErrnoException): string[] => {
        if (error.code === 'ENOENT') return []
        throw error
      })
    for (const name of names) {
      // A read-only disk must still list its packs (the files that hold many small chunks), or none
      // of their chunks could be read.
      if (name.startsWith(TEMPORARY) && !name.startsWith(this.#ownTemporary))
        await this.remove(join(folder, name)).catch(() => {})
    }
    return names.filter((name) => !name.startsWith(TEMPORARY))
  }

  #requireRoom(bytes: number, roomBytes: number): void {
    if (bytes > roomBytes - this.#writingBytes)
      throw new Error('ENOSPC: the disk has no room for chunks; free some space')
  }

  async #makeFolder(folder: string): Promise<void> {
    if (this.#folders.has(folder)) return
    if (folder.length > this.#root.length) await this.#makeFolder(dirname(folder))
    await mkdir(folder, { recursive: true, mode: 0o700 })
    await syncFolder(dirname(folder))
    this.#folders.add(folder)
  }
}

export async function syncFolder(path: string): Promise<void> {
  const folder = await open(path)
  await folder.sync().finally(() => folder.close())
}
