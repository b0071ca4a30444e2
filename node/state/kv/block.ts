/**
 * A run of packed items (packed-item.ts) in the order of their keys, in one array. The items lie at its start without gaps. A directory
 * grows from its end towards them, with a u16 for where each item begins. Pure.
 *
 *   | item 0 | item 1 | .. | room | .. | start of item 1 | start of item 0 |
 */
import type { ByteWriter } from '../../../protocol/bytes.ts'
import { hashBytes } from '../hash.ts'
import { keyAt, keyBytesOf, PackedItem } from './packed-item.ts'

/**
 * Of a block with more than one item, its directory included. An insert moves half as many bytes, and each block costs about 600 bytes
 * besides its items.
 */
export const BLOCK_BYTES_MAX = 16 * 1024
export const DIRECTORY_ENTRY_BYTES = 2
/** Room comes in steps: growing by each item's size would copy the block at each write. */
const STEP_BYTES = 512
const CACHE_LINE_BYTES = 64
/** Behind these the CPU reads ahead by itself. */
const TOUCHED_BYTES = 6 * CACHE_LINE_BYTES
const NOTHING = new Uint8Array(0)
/** By size: arrays that blocks have outgrown, for other blocks. A new one costs more than the insert that needs it. */
const SPARES = Array.from({ length: BLOCK_BYTES_MAX / STEP_BYTES }, (): Uint8Array[] => [])
const SPARES_MAX = 8

/** What a block knows of its content once it has handed its memory to a newer one (undo-log.ts). */
export interface Past {
  /** Gives another block this content. */
  rebuild(into: Block): void
  /** Nobody will ask for it any more. */
  forget(): void
}

export type Content = Pick<Block, 'bytes' | 'used' | 'count'>

export class Block {
  bytes: Uint8Array
  /** Where the last item ends. */
  used = 0
  count = 0
  /** Only the map with the same token changes the block in place. */
  owner: object
  /** With a past, the block itself is empty. */
  past: Past | null = null

  constructor(owner: object, roomBytes = 0) {
    this.bytes = roomBytes === 0 ? NOTHING : new Uint8Array(roomBytes)
    this.owner = owner
  }

  /** The items [from, to) of another block. */
  static of(owner: object, source: Block, from = 0, to = source.count): Block {
    const block = new Block(owner)
    block.append(source, from, to)
    return block
  }

  /** Of the items and the directory. */
  get neededBytes(): number {
    return this.used + DIRECTORY_ENTRY_BYTES * this.count
  }

  /** Behind the last item: where that one ends. */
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

  /** All items, as clients get them. */
  writeTo(writer: ByteWriter): void {
    for (let at = 0; at < this.count; at++) this.itemAt(at).writeTo(writer)
  }

  /** Brings the start of an item into the CPU's cache, and returns a number that depends on it. */
  touch(start: number): number {
    return start < this.bytes.length ? (this.bytes[start] as number) : 0
  }

  /** The same for the cache lines that follow. */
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

  /** The place of the key, or the complement of the place where it belongs. */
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

  /** Of the first item whose key is not below this one. */
  lowerBound(key: Uint8Array): number {
    const at = this.search(key)
    return at < 0 ? ~at : at
  }

  /** Gives the item at `at` room for `after` bytes where it had `before`. 0: there is no such item. */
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

  /** Copies the items [from, to) of another block behind its own. */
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
  }

  /** Gives memory back if it has more than so many times the room that it needs. */
  trim(times: number): void {
    const room = roomFor(this.neededBytes)
    if (this.bytes.length > times * room) this.#moveTo(room)
  }

  /** A new block takes its memory and its items. */
  handOver(owner: object): Block {
    const heir = new Block(owner)
    heir.bytes = this.bytes
    heir.used = this.used
    heir.count = this.count
    this.bytes = NOTHING
    this.used = 0
    this.count = 0
    return heir
  }

  /** Replaces its items by a copy of these, in its own memory if that is enough. */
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

  /** As compareBytes, of the key of an item, without making a view of it. */
  #compareAt(at: number, key: Uint8Array): number {
    const { bytes } = this
    const start = this.startOf(at)
    const length = keyBytesOf(bytes, start)
    const from = keyAt(bytes, start)
    const shared = Math.min(length, key.length)
    for (let i = 0; i < shared; i++) {
      const difference = (bytes[from + i] as number) - (key[i] as number)
      if (difference !== 0) return difference
    }
    return length - key.length
  }
}

/** No block uses this array any more. */
export function spare(bytes: Uint8Array): void {
  const spares = sparesOf(bytes.length)
  if (spares !== undefined && spares.length < SPARES_MAX) spares.push(bytes)
}

/** Undefined for the room of a large item, and for none. */
function sparesOf(roomBytes: number): Uint8Array[] | undefined {
  return roomBytes > 0 && roomBytes <= BLOCK_BYTES_MAX
    ? SPARES[roomBytes / STEP_BYTES - 1]
    : undefined
}

function roomFor(bytes: number): number {
  const step = bytes <= BLOCK_BYTES_MAX ? STEP_BYTES : 64
  return Math.ceil(bytes / step) * step
}
