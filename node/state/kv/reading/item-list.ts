/**
 * A list of items that takes 12 bytes for each, outside the JavaScript heap. It refers to the byte
 * arrays that hold them, the *blocks* (../block.ts), which must not change. Pure.
 */
import { Pace, type Sliced, sortedIndices } from '../../../../base/pure/slices.ts'
import { ByteReader, compareBytes } from '../../../../protocol/bytes.ts'
import { itemFrom, type KvItem } from '../../../../protocol/protocol.ts'
import { PackedItem } from '../packed-item.ts'

export interface ItemOrder {
  readonly field: 'key' | 'value' | 'version' | 'createRevision' | 'revision'
  readonly isDescending: boolean
}

export const KEY_ORDER: ItemOrder = { field: 'key', isDescending: false }

/**
 * An item takes three words: the index of its array in `#arrays`, its start, and its end. The end
 * is 0 for an item in the wire encoding.
 */
const WORDS = 3
/** Sorting takes a sort key and two indices for each item. */
const SORTING_BYTES = 8 + 4 + 4

/** An item in its wire encoding, inside a block of the history. */
export interface PastItem extends KvItem {
  readonly array: Uint8Array
  readonly start: number
}

export function pastItemAt(array: Uint8Array, start: number): PastItem {
  const item = itemFrom(new ByteReader(array, start))
  const { key, value, revision, createRevision, version, lease, mediaType } = item
  return { key, value, revision, createRevision, version, lease, mediaType, array, start }
}

export class ItemList {
  /** The number of items. A caller may lower it to truncate the list. */
  length = 0
  /**
   * The arrays that hold the items. A transaction's pending put and the item of a large event are
   * in no array, so their KvItem is stored here directly.
   */
  readonly #arrays: (Uint8Array | KvItem)[] = []
  #words = new Uint32Array(4 * WORDS)
  #isSorting = false

  /** The memory that the list takes, without the items. */
  get bytes(): number {
    const sorting = this.#isSorting ? SORTING_BYTES * this.length : 0
    return this.#words.byteLength + 8 * this.#arrays.length + sorting
  }

  push(item: KvItem | PackedItem | PastItem): void {
    const at = WORDS * this.length++
    if (at === this.#words.length) {
      const words = new Uint32Array(2 * at + WORDS)
      words.set(this.#words)
      this.#words = words
    }
    const array = 'array' in item ? item.array : item
    if (this.#arrays.at(-1) !== array) this.#arrays.push(array)
    this.#words[at] = this.#arrays.length - 1
    this.#words[at + 1] = 'start' in item ? item.start : 0
    this.#words[at + 2] = 'end' in item ? item.end : 0
  }

  at(index: number): KvItem {
    const words = this.#words
    const array = this.#arrays[words[WORDS * index] as number] as Uint8Array | KvItem
    if (!(array instanceof Uint8Array)) return array
    const start = words[WORDS * index + 1] as number
    const end = words[WORDS * index + 2] as number
    return end === 0 ? pastItemAt(array, start) : new PackedItem(array, start, end)
  }

  /** Sorts the items, with ties in their present order, and keeps the first `countMax`. */
  *sort({ field, isDescending }: ItemOrder, countMax: number): Sliced {
    const { length } = this
    if (length < 2) return
    this.#isSorting = true
    const pace = new Pace()
    const sign = isDescending ? -1 : 1
    const numbers = new Float64Array(length)
    let longest = 0
    for (let at = 0; at < length; at++) {
      const value = this.at(at)[field]
      if (typeof value === 'number') numbers[at] = value
      else longest = Math.max(longest, value.length)
      if (pace.isDue()) yield
    }
    const compare =
      field === 'key' || field === 'value'
        ? (a: number, b: number) => sign * compareBytes(this.at(a)[field], this.at(b)[field])
        : (a: number, b: number) => sign * ((numbers[a] as number) - (numbers[b] as number))
    const indices = yield* sortedIndices(length, compare, longest)
    this.length = Math.min(length, countMax)
    const words = new Uint32Array(WORDS * this.length)
    for (let at = 0; at < this.length; at++) {
      const from = WORDS * (indices[at] as number)
      for (let i = 0; i < WORDS; i++) words[WORDS * at + i] = this.#words[from + i] as number
      if (pace.isDue()) yield
    }
    this.#words = words
    this.#isSorting = false
  }

  /**
   * Whether a caller that wants only the first `countMax` items in some order should now sort the
   * list, to drop the others.
   */
  hasOutgrown(countMax: number): boolean {
    return this.length >= 2 * countMax + 256
  }
}
