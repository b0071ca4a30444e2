/**
 * A sorted sequence of packed items (packed-item.ts) in one byte array, like a slotted page. The
 * items are contiguous at its start. A directory of u16 offsets, one per item, grows from its end
 * towards them. Pure.
 *
 *   | item 0 | item 1 | .. | free | .. | start of item 1 | start of item 0 |
 */
import type { ByteWriter } from '../../../protocol/bytes.ts'
import { hashBytes } from '../hash.ts'
import { compareStored, keyAt, keyBytesOf, PackedItem } from './packed-item.ts'

/**
 * The size limit of a block with more than one item, including its directory. It is a trade-off: an
 * insert moves half a block on average, and each block has about 600 bytes of overhead.
 */
export const BLOCK_BYTES_MAX = 16 * 1024
export const DIRECTORY_ENTRY_BYTES = 2
/** Capacity grows in steps: growing by each item's size would copy the block at each write. */
const STEP_BYTES = 512
const CACHE_LINE_BYTES = 64
/** How much of an item is prefetched. The CPU's own prefetcher takes over from there. */
const TOUCHED_BYTES = 6 * CACHE_LINE_BYTES
const NOTHING = new Uint8Array(0)
/**
 * A pool, by size, of the arrays that blocks have outgrown. Allocating an array costs more than the
 * insert that needs it.
 */
const SPARES = Array.from({ length: BLOCK_BYTES_MAX / STEP_BYTES }, (): Uint8Array[] => [])
const SPARES_MAX = 8

/**
 * Recovers, for a clone, the old content of a block whose memory the original map of items
 * (packed-items.ts) has taken over and changed (undo-log.ts).
 */
export interface Past {
  /** Writes the old content into another block. */
  rebuild(into: Block): void
  /** Stops recording changes, because no clone will need the old content. */
  forget(): void
}

export type Content = Pick<Block, 'bytes' | 'used' | 'count'>

export class Block {
  bytes: Uint8Array
  /**
   * The offset at which the last item ends. Invariant: `neededBytes` is at most `bytes.length`, so
   * items and directory never overlap.
   */
  used = 0
  count = 0
  /**
   * The copy-on-write token. While there are clones, only the map (packed-items.ts) with the same
   * token changes the block in place.
   */
  owner: object
  /**
   * Set when the original map has taken over this block's memory, so that clones can rebuild the
   * content. Invariant: the block is then empty.
   */
  past: Past | null = null
  /** Invariant: no item has a higher revision. The map raises it when it stores an item. */
  revisionMax = 0
  /**
   * A read-only block with the same array, for *long reads*: queries that run over many turns, on
   * frozen data (reading/source.ts). Invariant: the array does not change while that block has
   * readers.
   */
  #frozen: Block | null = null
  /** In a frozen block, the number of long reads that use it. */
  readers = 0

  constructor(owner: object, roomBytes = 0) {
    this.bytes = roomBytes === 0 ? NOTHING : new Uint8Array(roomBytes)
    this.owner = owner
  }

  /** Returns a new block with a copy of the items [from, to) of `source`. */
  static of(owner: object, source: Block, from = 0, to = source.count): Block {
    const block = new Block(owner)
    block.append(source, from, to)
    return block
  }

  /** Returns a block that keeps the present content until the caller decrements its `readers`. */
  freeze(): Block {
    if (this.#frozen === null) {
      this.#frozen = new Block(this.owner)
      this.#shareWith(this.#frozen)
    }
    this.#frozen.readers++
    return this.#frozen
  }

  /**
   * Makes the array safe to change or to reuse: if long reads share it, the block continues with a
   * copy.
   */
  thaw(): void {
    if (this.#frozen === null) return
    if (this.#frozen.readers > 0) this.bytes = this.bytes.slice()
    this.#frozen = null
  }

  #shareWith(other: Block): void {
    other.bytes = this.bytes
    other.used = this.used
    other.count = this.count
    other.revisionMax = this.revisionMax
  }

  /** The size of the items and the directory. */
  get neededBytes(): number {
    return this.used + DIRECTORY_ENTRY_BYTES * this.count
  }

  /**
   * Returns the offset of the item at index `at`. For an index past the last item, it returns the
   * end of the last item.
   */
  startOf(at: number): number {
    if (at >= this.count) return this.used
    const entry = this.bytes.length - DIRECTORY_ENTRY_BYTES * (at + 1)
    return ((this.bytes[entry] as number) << 8) | (this.bytes[entry + 1] as number)
  }

  sizeAt(at: number): number {
    return this.startOf(at + 1) - this.startOf(at)
  }

  itemAt(at: number): PackedItem {
    return new PackedItem(this.bytes, this.startOf(at), this.startOf(at + 1))
  }

  /** Writes all items in their wire encoding. */
  writeTo(writer: ByteWriter): void {
    for (let at = 0; at < this.count; at++) this.itemAt(at).writeTo(writer)
  }

  /**
   * Prefetches the start of an item into the CPU's cache. Returns the byte that it read, so that
   * the read is not optimized away.
   */
  touch(start: number): number {
    return start < this.bytes.length ? (this.bytes[start] as number) : 0
  }

  /** Like `touch`, for the cache lines after the first. */
  touchBehind(start: number): number {
    const { bytes } = this
    const end = Math.min(start + TOUCHED_BYTES, bytes.length)
    let sum = 0
    for (let at = start + CACHE_LINE_BYTES; at < end; at += CACHE_LINE_BYTES) {
      sum += bytes[at] as number
    }
    return sum
  }

  hashOfKeyAt(at: number): number {
    const start = this.startOf(at)
    const from = keyAt(this.bytes, start)
    return hashBytes(this.bytes, from, from + keyBytesOf(this.bytes, start)).a
  }

  hasKeyAt(at: number, key: Uint8Array): boolean {
    return at < this.count && this.#compareAt(at, key) === 0
  }

  /** Returns the index of the key, or the bitwise complement of its insertion index. */
  search(key: Uint8Array): number {
    let low = 0
    let high = this.count - 1
    while (low <= high) {
      const middle = (low + high) >>> 1
      const order = this.#compareAt(middle, key)
      if (order === 0) return middle
      if (order < 0) low = middle + 1
      else high = middle - 1
    }
    return ~low
  }

  /** Returns the index of the first item whose key is not below `key`. */
  lowerBound(key: Uint8Array): number {
    const at = this.search(key)
    return at < 0 ? ~at : at
  }

  /**
   * Resizes the item at index `at` from `before` to `after` bytes. If `before` is 0 it inserts an
   * item, and if `after` is 0 it removes one.
   */
  resize(at: number, before: number, after: number): void {
    if (before === after) return
    const { count, used } = this
    const start = this.startOf(at)
    const added = before === 0 ? 1 : after === 0 ? -1 : 0
    const needed = this.neededBytes + after - before + added * DIRECTORY_ENTRY_BYTES
    if (needed > this.bytes.length) this.#moveTo(roomFor(needed))
    if (start + before < used) this.bytes.copyWithin(start + after, start + before, used)
    if (added > 0) {
      for (let i = count; i > at; i--) this.#setStart(i, this.startOf(i - 1) + after)
      this.#setStart(at, start)
    } else {
      for (let i = at + 1; i < count; i++) {
        this.#setStart(i + added, this.startOf(i) + after - before)
      }
    }
    this.count = count + added
    this.used = used + after - before
  }

  /** Appends a copy of the items [from, to) of another block. */
  append(source: Block, from = 0, to = source.count): void {
    const start = source.startOf(from)
    const end = source.startOf(to)
    const needed = this.neededBytes + end - start + (to - from) * DIRECTORY_ENTRY_BYTES
    if (needed > this.bytes.length) this.#moveTo(roomFor(needed))
    this.bytes.set(source.bytes.subarray(start, end), this.used)
    for (let at = from; at < to; at++) {
      this.#setStart(this.count++, this.used + source.startOf(at) - start)
    }
    this.used += end - start
    this.revisionMax = Math.max(this.revisionMax, source.revisionMax)
  }

  /** Shrinks the array if it is more than `times` times as large as needed. */
  trim(times: number): void {
    const room = roomFor(this.neededBytes)
    if (this.bytes.length > times * room) this.#moveTo(room)
  }

  /** Moves the memory and the items to a new block, and leaves this one empty. */
  handOver(owner: object): Block {
    const heir = new Block(owner)
    this.#shareWith(heir)
    this.bytes = NOTHING
    this.used = 0
    this.count = 0
    return heir
  }

  /** Replaces the items by a copy of the given content, reusing the array if it is large enough. */
  load({ bytes, used, count }: Content, roomBytes = bytes.length): void {
    const directoryBytes = DIRECTORY_ENTRY_BYTES * count
    if (this.bytes.length < roomBytes) this.bytes = new Uint8Array(roomBytes)
    this.bytes.set(bytes.subarray(0, used))
    const directory = bytes.subarray(bytes.length - directoryBytes)
    this.bytes.set(directory, this.bytes.length - directoryBytes)
    this.used = used
    this.count = count
  }

  #moveTo(roomBytes: number): void {
    const { bytes, used, count } = this
    this.bytes = sparesOf(roomBytes)?.pop() ?? new Uint8Array(roomBytes)
    if (count > 0) this.load({ bytes, used, count }, roomBytes)
    spare(bytes)
  }

  #setStart(at: number, start: number): void {
    const entry = this.bytes.length - DIRECTORY_ENTRY_BYTES * (at + 1)
    this.bytes[entry] = start >>> 8
    this.bytes[entry + 1] = start
  }

  #compareAt(at: number, key: Uint8Array): number {
    const { bytes } = this
    const start = this.startOf(at)
    return compareStored(bytes, keyAt(bytes, start), keyBytesOf(bytes, start), key)
  }
}

/**
 * Puts an array that no block uses any more into the pool, unless the pool is full or arrays of its
 * size are not pooled.
 */
export function spare(bytes: Uint8Array): void {
  const spares = sparesOf(bytes.length)
  if (spares !== undefined && spares.length < SPARES_MAX) spares.push(bytes)
}

/**
 * Returns the pool for arrays of this size, or undefined unless the size is a positive multiple of
 * STEP_BYTES up to BLOCK_BYTES_MAX.
 */
function sparesOf(roomBytes: number): Uint8Array[] | undefined {
  return roomBytes > 0 && roomBytes <= BLOCK_BYTES_MAX
    ? SPARES[roomBytes / STEP_BYTES - 1]
    : undefined
}

function roomFor(bytes: number): number {
  const step = bytes <= BLOCK_BYTES_MAX ? STEP_BYTES : 64
  return Math.ceil(bytes / step) * step
}
