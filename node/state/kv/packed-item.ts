/**
 * An item in memory. It is the wire encoding (writeItem in protocol/kv/items.ts) with a shorter
 * header: its revision, creation revision, version and lease are eight 32-bit words, and those that
 * are zero are left out. Its block (block.ts) knows where it ends. Only a large item (over 512
 * bytes, or with a key of 255 or more) keeps its hash, as the two lanes a and b. Pure.
 *
 *   u8 with a bit for each word that is not zero, u8 length of the media type, u8 length of the key or LARGE,
 *   after LARGE: u32 length of the key, i32 lane a, i32 lane b
 *   the words that are not zero, key, media type, value
 */

import { viewOf } from '../../../base/pure/data-view.ts'
import { ByteWriter, setU32 } from '../../../protocol/bytes.ts'
import { ITEM_HEADER_BYTES, type KvItem } from '../../../protocol/protocol.ts'
import { hashViewed, type Lanes } from '../hash.ts'

/**
 * An item in its wire encoding, as a range of a larger array, with its hash. Allocating a view per
 * item would cost as much as hashing it.
 */
export interface Encoded {
  readonly bytes: Uint8Array
  readonly start: number
  readonly end: number
  readonly lanes: Lanes
  /**
   * The array holds only this item, with MARGIN_BYTES free on each side. The map takes it over, and
   * changes only the header and the margins.
   */
  readonly isGiven?: boolean
}

/**
 * The history may share a value of this size with the map (history/large-event.ts). It is above
 * BLOCK_BYTES_MAX, so the item is alone in its block.
 */
export const SHARED_BYTES_MIN = 30 * 1024
/** A packed header is at most 6 bytes longer than an encoded one, and a directory entry takes 2. */
export const MARGIN_BYTES = 8

const MEDIA_LENGTH_AT = 1
const KEY_LENGTH_AT = 2
const SMALL_HEADER_BYTES = 3
const LANES_AT = SMALL_HEADER_BYTES + 4
const LARGE_HEADER_BYTES = LANES_AT + 8
const LARGE = 255
/**
 * Up to this size, hashing an item again when it is replaced costs little, and its hash would be a
 * noticeable part of its memory.
 */
const SMALL_BYTES_MAX = 512
/** A small item is encoded here to be hashed. */
const SCRATCH = new Uint8Array(SMALL_BYTES_MAX)
const SCRATCH_VIEW = viewOf(SCRATCH)
const WORDS = 8
/** The offsets of the lengths in the wire encoding. */
const ENCODED_MEDIA_LENGTH_AT = 4 * WORDS
const ENCODED_KEY_LENGTH_AT = ENCODED_MEDIA_LENGTH_AT + 1
const ENCODED_VALUE_LENGTH_AT = ENCODED_KEY_LENGTH_AT + 4
const EMPTY_HEADER = new Uint8Array(ITEM_HEADER_BYTES)
const TWO_32 = 0x1_0000_0000
/** For each mask, the total size of the words that it marks as present. */
const WORD_BYTES = Uint8Array.from({ length: 1 << WORDS }, (_, mask) => {
  return 4 * mask.toString(2).replaceAll('0', '').length
})

/**
 * A view of an item inside its block. The view, its key and its value are valid until the map
 * changes, or for a clone until its original does.
 */
export class PackedItem implements KvItem {
  /** The array of the block, and the offsets of the item in it. */
  readonly array: Uint8Array
  readonly start: number
  readonly end: number
  #lanes: Lanes | null = null

  constructor(bytes: Uint8Array, start: number, end: number) {
    this.array = bytes
    this.start = start
    this.end = end
  }

  get key(): Uint8Array {
    return this.array.subarray(keyAt(this.array, this.start), this.#mediaAt)
  }

  get value(): Uint8Array {
    return this.array.subarray(this.#mediaAt + this.#mediaBytes, this.end)
  }

  get revision(): number {
    return this.#number(0)
  }

  get createRevision(): number {
    return this.#number(1)
  }

  get version(): number {
    return this.#number(2)
  }

  get lease(): number {
    return this.#number(3)
  }

  get mediaType(): string {
    const length = this.#mediaBytes
    if (length === 0) return ''
    return String.fromCharCode(...this.array.subarray(this.#mediaAt, this.#mediaAt + length))
  }

  get lanes(): Lanes {
    if (isLargeAt(this.array, this.start)) {
      const at = this.start + LANES_AT
      return { a: readU32(this.array, at) | 0, b: readU32(this.array, at + 4) | 0 }
    }
    if (this.#lanes !== null) return this.#lanes
    this.writeTo(new ByteWriter(SCRATCH))
    return this.lanesIn(SCRATCH_VIEW, 0)
  }

  /**
   * Returns the item's hash faster than `lanes`, for a caller that has just written the item into
   * `view` at `start`.
   */
  lanesIn(view: DataView, start: number): Lanes {
    if (isLargeAt(this.array, this.start)) return this.lanes
    this.#lanes = hashViewed(view, start, start + this.bytes)
    return this.#lanes
  }

  /** The size of the item's wire encoding. */
  get bytes(): number {
    return ITEM_HEADER_BYTES + this.end - keyAt(this.array, this.start)
  }

  /** Writes the same bytes as writeItem, but faster. */
  writeTo(writer: ByteWriter): void {
    const bytes = this.array
    const mask = bytes[this.start] as number
    const header = writer.length
    const body = keyAt(bytes, this.start)
    const { room } = writer.raw(EMPTY_HEADER).raw(bytes.subarray(body, this.end))
    for (let word = 0, at = wordsAt(bytes, this.start); at < body; word++) {
      if ((mask & (1 << word)) === 0) continue
      copyWord(bytes, at, room, header + 4 * word)
      at += 4
    }
    room[header + ENCODED_MEDIA_LENGTH_AT] = this.#mediaBytes
    setU32(room, header + ENCODED_KEY_LENGTH_AT, keyBytesOf(bytes, this.start))
    setU32(room, header + ENCODED_VALUE_LENGTH_AT, this.end - this.#mediaAt - this.#mediaBytes)
  }

  get #mediaAt(): number {
    return keyAt(this.array, this.start) + keyBytesOf(this.array, this.start)
  }

  get #mediaBytes(): number {
    return this.array[this.start + MEDIA_LENGTH_AT] as number
  }

  /**
   * Avoids computing `0 * TWO_32 + low`, whose result the engine would store as a double and not as
   * a small integer.
   */
  #number(position: number): number {
    const high = this.#word(2 * position)
    const low = this.#word(2 * position + 1)
    return high === 0 ? low : high * TWO_32 + low
  }

  #word(word: number): number {
    const mask = this.array[this.start] as number
    if ((mask & (1 << word)) === 0) return 0
    const before = WORD_BYTES[mask & ((1 << word) - 1)] as number
    return readU32(this.array, wordsAt(this.array, this.start) + before)
  }
}

/** Returns a mask with a bit for each word of the encoded item that is not zero. */
export function maskOf({ bytes, start }: Encoded): number {
  let mask = 0
  for (let word = 0; word < WORDS; word++) {
    if (readU32(bytes, start + 4 * word) !== 0) mask |= 1 << word
  }
  return mask
}

export function packedBytesOf(made: Encoded, mask: number): number {
  const headerBytes = isLarge(made) ? LARGE_HEADER_BYTES : SMALL_HEADER_BYTES
  return headerBytes + (WORD_BYTES[mask] as number) + made.end - made.start - ITEM_HEADER_BYTES
}

export function pack(made: Encoded, mask: number, into: Uint8Array, position: number): void {
  const body = made.bytes.subarray(made.start + ITEM_HEADER_BYTES, made.end)
  into.set(body, packHeader(made, mask, into, position))
}

/**
 * Packs an item that `isGiven` where it is, which destroys its encoded header. Returns the array
 * from the packed item on.
 */
export function packInPlace(made: Encoded, mask: number): Uint8Array {
  const header = new Uint8Array(LARGE_HEADER_BYTES + (WORD_BYTES[mask] as number))
  packHeader(made, mask, header, 0)
  const packed = made.bytes.subarray(made.start + ITEM_HEADER_BYTES - header.length)
  packed.set(header)
  return packed
}

/** Returns the offset after the header. */
function packHeader(made: Encoded, mask: number, into: Uint8Array, position: number): number {
  const { bytes, start, lanes } = made
  const keyBytes = readU32(bytes, start + ENCODED_KEY_LENGTH_AT)
  into[position] = mask
  into[position + MEDIA_LENGTH_AT] = bytes[start + ENCODED_MEDIA_LENGTH_AT] as number
  if (isLarge(made)) {
    into[position + KEY_LENGTH_AT] = LARGE
    setU32(into, position + SMALL_HEADER_BYTES, keyBytes)
    setU32(into, position + LANES_AT, lanes.a)
    setU32(into, position + LANES_AT + 4, lanes.b)
  } else into[position + KEY_LENGTH_AT] = keyBytes
  let at = wordsAt(into, position)
  for (let word = 0; mask >>> word !== 0; word++) {
    if ((mask & (1 << word)) === 0) continue
    copyWord(bytes, start + 4 * word, into, at)
    at += 4
  }
  return at
}

/** Returns a copy of the key of the encoded item at `start`. */
export function keyOfEncoded(bytes: Uint8Array, start: number): Uint8Array {
  const from = start + ITEM_HEADER_BYTES
  return bytes.slice(from, from + readU32(bytes, start + ENCODED_KEY_LENGTH_AT))
}

/**
 * Compares the keys of the encoded items at the offsets `first` and `second`, like compareBytes.
 */
export function compareEncoded(bytes: Uint8Array, first: number, second: number): number {
  const firstLength = readU32(bytes, first + ENCODED_KEY_LENGTH_AT)
  const secondLength = readU32(bytes, second + ENCODED_KEY_LENGTH_AT)
  const end = ITEM_HEADER_BYTES + Math.min(firstLength, secondLength)
  for (let i = ITEM_HEADER_BYTES; i < end; i++) {
    const difference = (bytes[first + i] as number) - (bytes[second + i] as number)
    if (difference !== 0) return difference
  }
  return firstLength - secondLength
}

/**
 * Compares the `length` bytes at `start` with `key`, like compareBytes but without allocating a
 * view.
 */
export function compareStored(
  bytes: Uint8Array,
  start: number,
  length: number,
  key: Uint8Array,
): number {
  const shared = Math.min(length, key.length)
  for (let i = 0; i < shared; i++) {
    const difference = (bytes[start + i] as number) - (key[i] as number)
    if (difference !== 0) return difference
  }
  return length - key.length
}

export function revisionOfEncoded({ bytes, start }: Encoded): number {
  return readU32(bytes, start) * TWO_32 + readU32(bytes, start + 4)
}

/** Returns the offset of the key of the packed item at `start`. */
export function keyAt(bytes: Uint8Array, start: number): number {
  return wordsAt(bytes, start) + (WORD_BYTES[bytes[start] as number] as number)
}

export function keyBytesOf(bytes: Uint8Array, start: number): number {
  const length = bytes[start + KEY_LENGTH_AT] as number
  return length === LARGE ? readU32(bytes, start + SMALL_HEADER_BYTES) : length
}

function wordsAt(bytes: Uint8Array, start: number): number {
  return start + (isLargeAt(bytes, start) ? LARGE_HEADER_BYTES : SMALL_HEADER_BYTES)
}

function isLargeAt(bytes: Uint8Array, start: number): boolean {
  return bytes[start + KEY_LENGTH_AT] === LARGE
}

function isLarge({ bytes, start, end }: Encoded): boolean {
  return end - start > SMALL_BYTES_MAX || readU32(bytes, start + ENCODED_KEY_LENGTH_AT) >= LARGE
}

function copyWord(from: Uint8Array, start: number, into: Uint8Array, at: number): void {
  into[at] = from[start] as number
  into[at + 1] = from[start + 1] as number
  into[at + 2] = from[start + 2] as number
  into[at + 3] = from[start + 3] as number
}

function readU32(bytes: Uint8Array, at: number): number {
  const high = ((bytes[at] as number) << 24) | ((bytes[at + 1] as number) << 16)
  return (high | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number)) >>> 0
}
