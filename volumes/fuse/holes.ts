/**
 * Answers `lseek` with SEEK_DATA and SEEK_HOLE, by which `cp` and `tar` skip a file's holes.
 *
 * A program may have filled a hole through a mapping, of which the kernel tells us only later. So a
 * hole counts as data once the kernel may have it in its cache.
 */
import { BLOCK_BYTES, blockAt, type Contents } from '../copy/contents.ts'
import type { Inode } from '../copy/tree.ts'

/** With more cached holes than this, all of a file counts as data. */
const CACHED_BLOCKS_MAX = 4096

export class Holes {
  readonly #contents: Contents
  readonly #cached = new Map<number, Set<number>>()

  constructor(contents: Contents) {
    this.#contents = contents
  }

  /** Call it for each range that the kernel has read or changed. */
  noteCached({ id, size }: Inode, offset: number, length: number): void {
    const end = Math.min(size, offset + length)
    for (let block = blockAt(offset); block * BLOCK_BYTES < end; block++) {
      if (!this.#contents.isHole(id, block)) continue
      const cached = this.#cached.getOrInsertComputed(id, () => new Set())
      if (cached.size > CACHED_BLOCKS_MAX) return
      cached.add(block)
    }
  }

  forget(id: number): void {
    this.#cached.delete(id)
  }

  /** Returns null if there is no such place. The end of a file counts as a hole. */
  seek({ id, size }: Inode, offset: number, wantsHole: boolean): number | null {
    if (offset < 0 || offset >= size) return null
    const cached = this.#cached.get(id) ?? new Set()
    if (cached.size > CACHED_BLOCKS_MAX) return wantsHole ? size : offset
    let block = blockAt(offset)
    if (wantsHole) while (!this.#contents.isHole(id, block) || cached.has(block)) block++
    else
      block = Math.min(
        this.#contents.nextFilled(id, block),
        ...cached.values().filter((one) => one >= blockAt(offset)),
      )
    const found = Math.max(offset, block * BLOCK_BYTES)
    return found < size ? found : wantsHole ? size : null
  }
}
