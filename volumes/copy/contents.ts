/**
 * The contents of a volume's files on the local disk, in one file for each inode number. Nothing is
 * synced, because every start compares these files with the cluster's (log/restore.ts). From then
 * on, each block has a checksum in memory, so damage reaches neither the program nor the cluster.
 *
 * The calls block. A primary whose disk hangs therefore stops renewing its lease, and is replaced.
 */
import fs from 'node:fs'
import { crc32 } from 'node:zlib'
import type { Inode } from './tree.ts'

const OPEN_FILES_MAX = 128
export const BLOCK_BYTES = 16 * 1024
/** No block has this checksum. */
const NO_SUM = Number.NaN
/** A longer hole is not searched block by block. */
const SEARCHED_BLOCKS_MAX = 4096

type File = Pick<Inode, 'id' | 'size'>

/** The local copy does not hold what was written to it. */
export class DamagedCopy extends Error {}

export function withoutEndingZeros<Bytes extends Uint8Array>(bytes: Bytes): Bytes {
  let end = bytes.length
  while (end > 0 && bytes[end - 1] === 0) end--
  return bytes.subarray(0, end) as Bytes
}

/** Only a *hole*, a block of zeros, has the sum 0. A block keeps its sum when its file grows. */
function sumOf(block: Uint8Array): number {
  const bytes = withoutEndingZeros(block)
  return bytes.length === 0 ? 0 : crc32(bytes) | 0 || 1
}

export const blockAt = (offset: number): number => Math.floor(offset / BLOCK_BYTES)

export class Contents {
  readonly folder: string
  /** The open descriptors, the least recently used first. */
  readonly #open = new Map<number, number>()
  /** The checksums of each file's blocks. */
  readonly #sums = new Map<number, number[]>()
  /** How many of each file's blocks are no holes. */
  readonly #filled = new Map<number, number>()
  /** Room for the two blocks that a write changes only in part. */
  readonly #edges = [Buffer.alloc(BLOCK_BYTES), Buffer.alloc(BLOCK_BYTES)] as const

  constructor(folder: string) {
    this.folder = folder
    fs.mkdirSync(folder, { recursive: true, mode: 0o700 })
  }

  /** Returns the bytes of the range that lie within the file. */
  read(file: File, offset: number, length: number): Buffer {
    const end = Math.min(offset + length, file.size)
    if (end <= offset) return Buffer.alloc(0)
    const first = blockAt(offset)
    const blocks = Buffer.allocUnsafe((blockAt(end - 1) + 1 - first) * BLOCK_BYTES)
    this.#readChecked(file, first, blocks)
    return blocks.subarray(offset - first * BLOCK_BYTES, end - first * BLOCK_BYTES)
  }

  /**
   * Reads whole blocks of a file that an earlier process has left, and accepts them as they are.
   * The caller must compare them with the cluster's, and `adopt` the file.
   */
  learn(file: File, offset: number, blocks: Buffer): Buffer {
    if (offset === 0) this.expect(file.id, [])
    blocks.fill(0, this.#readSome(file, offset, blocks))
    for (let at = 0; at < blocks.length && offset + at < file.size; at += BLOCK_BYTES)
      this.#note(file, blockAt(offset + at), blocks.subarray(at, at + BLOCK_BYTES))
    return blocks
  }

  /** Returns the checksums of the blocks that are no holes, in their order. */
  sumsOf(id: number): [block: number, sum: number][] {
    return Object.entries(this.#sums.get(id) ?? []).flatMap(([block, sum]) =>
      sum === 0 ? [] : [[Number(block), sum] as [number, number]],
    )
  }

  /** Replaces a file's checksums by a result of `sumsOf`. */
  expect(id: number, sums: readonly (readonly [block: number, sum: number])[]): void {
    this.#sums.delete(id)
    this.#filled.delete(id)
    for (const [block, sum] of sums) this.#setSum(id, block, sum)
  }

  /** Returns the size of the file without its holes. */
  filledBytes({ id, size }: File): number {
    return Math.min(size, (this.#filled.get(id) ?? 0) * BLOCK_BYTES)
  }

  isHole(id: number, block: number): boolean {
    return (this.#sums.get(id)?.[block] ?? 0) === 0
  }

  /** Returns the first block from this one on that is no hole, or Infinity. */
  nextFilled(id: number, first: number): number {
    for (let block = first; block < first + SEARCHED_BLOCKS_MAX; block++)
      if (!this.isHole(id, block)) return block
    return this.sumsOf(id).find(([block]) => block >= first)?.[0] ?? Number.POSITIVE_INFINITY
  }

  /** Returns how many bytes were written. It throws only if that is none. */
  write(file: File, offset: number, bytes: Uint8Array): number {
    const [head, tail] = this.#edges
    const end = offset + bytes.length
    const first = blockAt(offset)
    if (offset % BLOCK_BYTES !== 0 || bytes.length < BLOCK_BYTES)
      this.#readChecked(file, first, head)
    if (end % BLOCK_BYTES !== 0 && blockAt(end) > first) this.#readChecked(file, blockAt(end), tail)
    const count = fs.writeSync(this.#descriptor(file), bytes, 0, bytes.length, offset)
    for (let index = first; index * BLOCK_BYTES < offset + count; index++) {
      const start = index * BLOCK_BYTES - offset
      const part = bytes.subarray(Math.max(0, start), Math.min(count, start + BLOCK_BYTES))
      const edge = index === first ? head : tail
      if (part.length === BLOCK_BYTES) this.#note(file, index, part)
      else if (start >= 0 && start + BLOCK_BYTES <= bytes.length) this.#noteTorn(file, index, part)
      else {
        edge.set(part, Math.max(0, -start))
        this.#note(file, index, edge)
      }
    }
    return count
  }

  writeAll(file: File, offset: number, bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      const size = at === 0 ? file.size : Math.max(file.size, offset + at)
      at += this.write({ id: file.id, size }, offset + at, bytes.subarray(at))
    }
  }

  resize(file: File, size: number): void {
    const last = blockAt(size)
    const rest = size < file.size ? this.read(file, last * BLOCK_BYTES, size % BLOCK_BYTES) : null
    fs.ftruncateSync(this.#descriptor(file), size)
    const sums = this.#sums.get(file.id) ?? []
    if (rest === null || sums.length <= last) return
    const isDense = sums.length - last < SEARCHED_BLOCKS_MAX
    if (isDense)
      for (let block = last + 1; block < sums.length; block++) this.#setSum(file.id, block, 0)
    else
      this.expect(
        file.id,
        this.sumsOf(file.id).filter(([block]) => block <= last),
      )
    sums.length = last + 1
    this.#note(file, last, rest)
  }

  remove(id: number): void {
    this.#close(id)
    this.expect(id, [])
    fs.rmSync(this.pathOf(id), { force: true })
  }

  get isEmpty(): boolean {
    return fs.readdirSync(this.folder).length === 0
  }

  /**
   * Whether an earlier process has left data of this file. A sparse file does not count, because
   * reading its holes would take longer than fetching it.
   */
  mayHave({ id, size }: File): boolean {
    const { blocks = 0 } = fs.statSync(this.pathOf(id), { throwIfNoEntry: false }) ?? {}
    return blocks > 0 && blocks * 512 >= size / 16
  }

  /** Gives the file its size. Unless it was learnt, it is emptied. */
  adopt({ id, size }: File, isLearnt: boolean): void {
    if (!isLearnt) this.remove(id)
    this.resize({ id, size: 0 }, size)
  }

  removeAllBut(isKept: (id: number) => boolean): void {
    for (const name of fs.readdirSync(this.folder))
      if (/^\d+$/.test(name) && !isKept(Number(name))) this.remove(Number(name))
  }

  /** Forgets all that it knows of the files. */
  reset(): void {
    this.close()
    this.#sums.clear()
    this.#filled.clear()
  }

  close(): void {
    for (const id of [...this.#open.keys()]) this.#close(id)
  }

  /** Returns how many bytes the disk has, up to the file's size. */
  #readSome(file: File, offset: number, blocks: Buffer): number {
    const length = Math.min(blocks.length, file.size - offset)
    let at = 0
    for (let count = -1; at < length && count !== 0; at += count)
      count = fs.readSync(this.#descriptor(file), blocks, at, length - at, offset + at)
    return at
  }

  /** What lies beyond the end of the file is filled with zeros. */
  #readChecked(file: File, first: number, blocks: Buffer): void {
    const sums = this.#sums.get(file.id)
    const length = Math.min(blocks.length, file.size - first * BLOCK_BYTES)
    const count = this.#readSome(file, first * BLOCK_BYTES, blocks)
    if (count < length) throw new DamagedCopy(`${this.pathOf(file.id)} is cut short`)
    blocks.fill(0, count)
    for (let at = 0; at < length; at += BLOCK_BYTES) {
      const block = blocks.subarray(at, Math.min(length, at + BLOCK_BYTES))
      if (sumOf(block) !== (sums?.[first + blockAt(at)] ?? 0))
        throw new DamagedCopy(`the disk or another program has changed ${this.pathOf(file.id)}`)
    }
  }

  #note({ id }: File, index: number, block: Uint8Array): void {
    this.#setSum(id, index, sumOf(block))
  }

  #setSum(id: number, block: number, sum: number): void {
    const growth = Number(sum !== 0) - Number(!this.isHole(id, block))
    if (sum === 0 && growth === 0) return
    // An array that starts empty would reserve room for 17 sums, and most files need one.
    this.#sums.getOrInsertComputed(id, () => [0])[block] = sum
    if (growth !== 0) this.#filled.set(id, (this.#filled.get(id) ?? 0) + growth)
  }

  /**
   * A full disk has ended a write within a block that it was to replace wholly, and so had not
   * read. Old data behind `part` can no longer be checked, so such a block counts as damaged.
   */
  #noteTorn(file: File, index: number, part: Uint8Array): void {
    const sums = this.#sums.get(file.id) ?? []
    const hasRest = index * BLOCK_BYTES + part.length < file.size
    if (hasRest && (sums[index] ?? 0) !== 0) sums[index] = NO_SUM
    else this.#note(file, index, part)
  }

  #descriptor({ id, size }: File): number {
    const descriptor = this.#open.get(id) ?? this.#openFile(id, size === 0)
    this.#open.delete(id)
    this.#open.set(id, descriptor)
    if (this.#open.size > OPEN_FILES_MAX) this.#close(this.#open.keys().next().value as number)
    return descriptor
  }

  #openFile(id: number, mayCreate: boolean): number {
    const { O_CREAT, O_RDWR } = fs.constants
    try {
      return fs.openSync(this.pathOf(id), O_RDWR | (mayCreate ? O_CREAT : 0), 0o600)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
      throw new DamagedCopy(`${this.pathOf(id)} is missing`)
    }
  }

  #close(id: number): void {
    const descriptor = this.#open.get(id)
    this.#open.delete(id)
    if (descriptor !== undefined) fs.closeSync(descriptor)
  }

  pathOf(id: number): string {
    return `${this.folder}/${id}`
  }
}
