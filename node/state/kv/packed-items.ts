/**
 * An ordered map of items, packed into blocks of bytes: a million small items are some ten thousand objects, not millions, so that
 * they take little more memory than their bytes and the garbage collector has nothing to walk. Copy-on-write by block: a clone costs
 * nothing, and a shared block is copied before it changes. The original keeps its memory, and the clones get the copy (clones.ts). Pure.
 *
 * A block is a run of items in the order of their keys, without gaps:
 *   i32 lane a, i32 lane b (the hash of the rest), the item as clients get it (writeItem in protocol/kv/items.ts)
 *
 * Invariants: a block holds the keys from its low key (inclusive) to the next block's; the first low key is empty, and its block
 * is always there. A block of more than one item has at most BLOCK_BYTES_MAX bytes, so that a large value has a block of its own.
 *
 * Two ways lead to a key: the place where it was last seen (key-places.ts), and the ordered search for the block that holds it.
 */
import { compareBytes, setU32 } from '../../../protocol/bytes.ts'
import { ITEM_HEADER_BYTES, type KeyRange, type KvItem } from '../../../protocol/protocol.ts'
import { hashBytes, type Lanes, MultisetHash } from '../hash.ts'
import { createOrderedMap, type OrderedMap } from '../ordered-map.ts'
import { Clones } from './clones.ts'
import type { Encoded } from './history.ts'
import { KeyPlaces } from './key-places.ts'

/** Moving this many bytes costs less than the rest of a write; smaller blocks would cost more memory for themselves. */
const BLOCK_BYTES_MAX = 8 * 1024
/** A smaller block is merged with a neighbour that has room, so that deleting gives memory back. */
const BLOCK_BYTES_MIN = BLOCK_BYTES_MAX / 4
const HASH_BYTES = 4 + 4
const HEADER_BYTES = HASH_BYTES + ITEM_HEADER_BYTES
const TWO_32 = 0x1_0000_0000
const LOWEST = new Uint8Array(0)
/** Of a place in `KeyPlaces`: the place in the block. The other bits are the number of the block. No block has 2^9 items. */
const PLACE_BITS = 9

/** Only the map with the same token changes a block in place. */
type Owner = object

interface Block {
  readonly owner: Owner
  bytes: Uint8Array
  /** Bytes used; the rest is room. */
  used: number
  /** Where each item begins. */
  readonly starts: number[]
}

const NO_BLOCK: Block = { owner: {}, bytes: LOWEST, used: 0, starts: [] }

/** Where a key is, or where it belongs. Valid until the next change of the map. */
export interface Place {
  readonly key: Uint8Array
  /** Null: the key is absent. */
  readonly item: PackedItem | null
  /** Of the key. */
  readonly hash: number
  /** The number of the block, and the place of the item in it. */
  readonly number: number
  readonly at: number
}

/** An item where it lies. Key, value and `encoded` are views: valid until the next change of the map or of its original. */
export class PackedItem implements KvItem {
  readonly #bytes: Uint8Array
  readonly #start: number

  constructor(bytes: Uint8Array, start: number) {
    this.#bytes = bytes
    this.#start = start
  }

  get key(): Uint8Array {
    const start = this.#start + HEADER_BYTES
    return this.#bytes.subarray(start, start + keyBytesAt(this.#bytes, this.#start))
  }

  get value(): Uint8Array {
    const end = this.#start + this.bytes
    return this.#bytes.subarray(end - valueBytesAt(this.#bytes, this.#start), end)
  }

  get revision(): number {
    return readU64(this.#bytes, this.#start + HASH_BYTES)
  }

  get createRevision(): number {
    return readU64(this.#bytes, this.#start + HASH_BYTES + 8)
  }

  get version(): number {
    return readU64(this.#bytes, this.#start + HASH_BYTES + 16)
  }

  get lease(): number {
    return readU64(this.#bytes, this.#start + HASH_BYTES + 24)
  }

  get mediaType(): string {
    const length = mediaBytesAt(this.#bytes, this.#start)
    if (length === 0) return ''
    const start = this.#start + HEADER_BYTES + keyBytesAt(this.#bytes, this.#start)
    return String.fromCharCode(...this.#bytes.subarray(start, start + length))
  }

  /** As clients get it. */
  get encoded(): Uint8Array {
    return this.#bytes.subarray(this.#start + HASH_BYTES, this.#start + this.bytes)
  }

  get lanes(): Lanes {
    const a = readU32(this.#bytes, this.#start) | 0
    return { a, b: readU32(this.#bytes, this.#start + 4) | 0 }
  }

  /** What it takes in its block. */
  get bytes(): number {
    return itemBytesAt(this.#bytes, this.#start)
  }
}

export class PackedItems {
  /** By the low key of a block: its number. */
  readonly #order: OrderedMap<number>
  /** By number. Number 0 is no block, so that a key that was never seen is not found there. */
  readonly #blocks: Block[]
  /** Numbers that blocks have given back. */
  readonly #free: number[]
  /** Of this map alone: a clone finds its keys in order until it has seen them. */
  readonly #places = new KeyPlaces()
  readonly #hash: MultisetHash
  #owner: Owner = {}
  readonly #clones: Clones
  #size: number
  #contentBytes: number
  /** Reused by look-ups, which would otherwise allocate a pair each. */
  readonly #found: [Uint8Array, number] = [LOWEST, 0]

  constructor(from?: PackedItems) {
    this.#order = from === undefined ? createOrderedMap() : from.#order.clone()
    this.#blocks = from === undefined ? [NO_BLOCK] : from.#blocks.slice()
    this.#free = from === undefined ? [] : from.#free.slice()
    this.#hash = new MultisetHash(from === undefined ? undefined : from.#hash.lanes)
    this.#size = from === undefined ? 0 : from.#size
    this.#contentBytes = from === undefined ? 0 : from.#contentBytes
    this.#clones = from === undefined ? new Clones() : from.#clones
    if (from === undefined) {
      this.#add(LOWEST, emptyBlock(this.#owner))
      return
    }
    // Both sides now copy shared blocks before a change.
    from.#owner = {}
    this.#clones.add(this)
  }

  /** This clone is not used any more. */
  release(): void {
    this.#clones.remove(this)
    this.#blocks.length = 0
  }

  get size(): number {
    return this.#size
  }

  /** Of all keys and values. */
  get contentBytes(): number {
    return this.#contentBytes
  }

  /** Over all items. */
  get hash(): Lanes {
    return this.#hash.lanes
  }

  /** What the blocks take, used or not. Walks them all. */
  get roomBytes(): number {
    return this.#blocks.reduce((sum, { bytes }) => sum + bytes.length, 0)
  }

  /** Asserts the invariants above. Walks everything: for tests. */
  check(): void {
    let last: Uint8Array | null = null
    const numbers = new Set([0, ...this.#free])
    for (const [low, number] of this.#order.entries(LOWEST)) {
      numbers.add(number)
      const block = this.#blockOf(number)
      const { bytes, starts, used } = block
      const isTooLarge = starts.length > 1 && used > BLOCK_BYTES_MAX
      if (isTooLarge || used > bytes.length || (used === 0 && low.length > 0)) {
        throw new Error(`bug: a block of ${starts.length} items and ${used} bytes`)
      }
      let end = 0
      for (let i = 0; i < starts.length; i++) {
        const item = itemAt(block, i)
        const { key } = item
        const follows = last === null || compareBytes(last, key) < 0
        if (starts[i] !== end || !follows || compareBytes(low, key) > 0) {
          throw new Error('bug: items out of place')
        }
        end += item.bytes
        last = key
      }
      if (end !== used) throw new Error('bug: a block with bytes between its items')
    }
    const count = 1 + this.#free.length + this.#order.size
    if (numbers.size !== count || this.#blocks.length !== count) {
      throw new Error('bug: two blocks with one number, or a number without a block')
    }
  }

  find(key: Uint8Array): Place {
    const hash = hashBytes(key, 0, key.length).a
    const seen = this.#places.get(hash)
    const known = this.#blocks[seen >>> PLACE_BITS]
    if (known !== undefined) {
      const hint = seen & ((1 << PLACE_BITS) - 1)
      // Other items may have moved it within its block.
      const at = isKeyAt(known, hint, key) ? hint : search(known, key)
      if (at >= 0) return { key, item: itemAt(known, at), hash, number: seen >>> PLACE_BITS, at }
    }
    const number = this.#numberOf(key)
    const block = this.#blockOf(number)
    const at = search(block, key)
    if (at < 0) return { key, item: null, hash, number, at: ~at }
    this.#note(hash, number, at)
    return { key, item: itemAt(block, at), hash, number, at }
  }

  /** Stores a copy of an item with this key, at the place that `find` has just returned. */
  set({ key, item, hash, number, at }: Place, made: Encoded): void {
    const before = item === null ? 0 : item.bytes
    const after = HASH_BYTES + made.encoded.length
    this.#count(item, -1)
    const present = this.#blockOf(number)
    if (at > 0 && at === present.starts.length && present.used + after > BLOCK_BYTES_MAX) {
      // So blocks end up full, not half full, when keys come in order, as from a snapshot.
      const block = emptyBlock(this.#owner)
      resize(block, 0, { before, after })
      this.#count(store(block, 0, made), 1)
      this.#note(hash, this.#add(key.slice(), block), 0)
      return
    }
    this.#note(hash, number, at)
    const block = this.#own(number)
    resize(block, at, { before, after })
    this.#count(store(block, at, made), 1)
    if (block.used > BLOCK_BYTES_MAX) this.#split(number)
  }

  /** At the place that `find` has just returned. */
  delete({ key, item, number, at }: Place): void {
    if (item === null) return
    this.#count(item, -1)
    const block = this.#own(number)
    resize(block, at, { before: item.bytes, after: 0 })
    if (block.used >= BLOCK_BYTES_MIN) return
    this.#numberOf(key)
    const [low] = this.#found
    if (block.used > 0 || low.length === 0) this.#merge(low, number)
    else this.#remove(low, number)
  }

  /** Counts and hashes an item with a new key, and does not store it: for a snapshot that is only checked. */
  countOnly({ encoded, lanes }: Encoded): void {
    this.#size++
    this.#contentBytes += encoded.length - ITEM_HEADER_BYTES
    this.#hash.add(lanes)
  }

  /** How many keys there are from `from` to below `to`, or more than `countMax`. Looks into each block, not at each item. */
  count({ from, to }: KeyRange, countMax: number): number {
    let count = 0
    this.#numberOf(from)
    for (const [, number] of this.#order.entries(this.#found[0])) {
      const block = this.#blockOf(number)
      const end = to === null ? block.starts.length : placeIn(block, to)
      count += Math.max(0, end - (count === 0 ? placeIn(block, from) : 0))
      if (end < block.starts.length || count > countMax) break
    }
    return count
  }

  /** In order, from the first key that is not below `from`. Nothing may change the map until the end. */
  *entries(from: Uint8Array = LOWEST): Generator<PackedItem> {
    let at = placeIn(this.#blockOf(this.#numberOf(from)), from)
    for (const [, number] of this.#order.entries(this.#found[0])) {
      const block = this.#blockOf(number)
      for (; at < block.starts.length; at++) yield itemAt(block, at)
      at = 0
    }
  }

  /** The encoded items of each block, side by side and in order. A run is a copy, valid until the next one. */
  *runs(): Generator<Uint8Array> {
    let run = new Uint8Array(0)
    for (const [, number] of this.#order.entries(LOWEST)) {
      const { bytes, used, starts } = this.#blockOf(number)
      if (run.length < bytes.length) run = new Uint8Array(bytes.length)
      run.set(bytes)
      for (const [at, start] of starts.entries()) {
        run.copyWithin(start - at * HASH_BYTES, start + HASH_BYTES, starts[at + 1] ?? used)
      }
      yield run.subarray(0, used - starts.length * HASH_BYTES)
    }
  }

  #count(item: PackedItem | null, sign: 1 | -1): void {
    if (item === null) return
    this.#size += sign
    this.#contentBytes += sign * (item.bytes - HEADER_BYTES)
    if (sign > 0) this.#hash.add(item.lanes)
    else this.#hash.remove(item.lanes)
  }

  /** Of the block that holds the key, or would. Its low key is in `#found`. */
  #numberOf(key: Uint8Array): number {
    const pair = this.#order.getPairOrNextLower(key, this.#found)
    if (pair === undefined) throw new Error('bug: no block holds this key')
    return pair[1]
  }

  #blockOf(number: number): Block {
    return this.#blocks[number] as Block
  }

  /** A block that this map may change in place. */
  #own(number: number): Block {
    const block = this.#blockOf(number)
    if (block.owner === this.#owner || this.#clones.isEmpty) return block
    const own = this.#clones.has(this)
      ? copyOf(block, 0, block.starts.length, this.#owner)
      : this.#takeFromClones(block)
    this.#blocks[number] = own
    return own
  }

  #takeFromClones(shared: Block): Block {
    const { bytes, used, starts } = shared
    shared.bytes = this.#clones.copyOf(bytes.subarray(0, used))
    return { owner: this.#owner, bytes, used, starts: starts.slice() }
  }

  /** Returns its number. */
  #add(low: Uint8Array, block: Block): number {
    const number = this.#free.pop() ?? this.#blocks.length
    this.#blocks[number] = block
    this.#order.set(low, number)
    return number
  }

  #remove(low: Uint8Array, number: number): void {
    this.#order.delete(low)
    this.#blocks[number] = NO_BLOCK
    this.#free.push(number)
  }

  /**
   * Cuts a block in the middle of its bytes. The right part is then small enough, because only one item has come; the left part may end
   * with that item and need another cut.
   */
  #split(number: number): void {
    const block = this.#blockOf(number)
    const count = block.starts.length
    if (count < 2 || block.used <= BLOCK_BYTES_MAX) return
    let at = 1
    while (at < count - 1 && (block.starts[at] as number) < block.used / 2) at++
    this.#blocks[number] = copyOf(block, 0, at, this.#owner)
    const right = copyOf(block, at, count, this.#owner)
    const rightNumber = this.#add(itemAt(block, at).key.slice(), right)
    for (let i = 0; i < right.starts.length; i++) this.#note(hashOfKeyAt(right, i), rightNumber, i)
    this.#split(number)
  }

  #note(keyHash: number, number: number, at: number): void {
    this.#places.note(keyHash, (number << PLACE_BITS) | at, this.#size)
  }

  /** Tries both neighbours: keys are often deleted in order, and then only one of the two is small. */
  #merge(low: Uint8Array, number: number): void {
    const next = this.#order.nextHigherPair(low)
    if (next !== undefined && this.#join(number, next)) return
    const previous = this.#order.nextLowerPair(low)
    if (previous !== undefined) this.#join(previous[1], [low, number])
  }

  #join(number: number, [rightLow, rightNumber]: [Uint8Array, number]): boolean {
    const left = this.#blockOf(number)
    const right = this.#blockOf(rightNumber)
    const used = left.used + right.used
    // Room is left, so that the next write does not split again.
    if (used > BLOCK_BYTES_MAX / 2) return false
    const bytes = new Uint8Array(roomFor(used))
    bytes.set(left.bytes.subarray(0, left.used))
    bytes.set(right.bytes.subarray(0, right.used), left.used)
    const starts = [...left.starts, ...right.starts.map((start) => start + left.used)]
    this.#blocks[number] = { owner: this.#owner, bytes, used, starts }
    this.#remove(rightLow, rightNumber)
    return true
  }
}

function emptyBlock(owner: Owner): Block {
  return { owner, bytes: LOWEST, used: 0, starts: [] }
}

/** Room in steps: growing by each item's size would copy the block at each write. */
function roomFor(bytes: number): number {
  const step = bytes <= BLOCK_BYTES_MAX ? BLOCK_BYTES_MAX / 8 : 64
  return Math.ceil(bytes / step) * step
}

/** The items [from, to) in a block of their own. */
function copyOf(block: Block, from: number, to: number, owner: Owner): Block {
  const start = block.starts[from] ?? block.used
  const used = (block.starts[to] ?? block.used) - start
  const bytes = new Uint8Array(roomFor(used))
  bytes.set(block.bytes.subarray(start, start + used))
  const starts = block.starts.slice(from, to)
  for (let i = 0; i < starts.length; i++) starts[i] = (starts[i] as number) - start
  return { owner, bytes, used, starts }
}

/** Gives the item at `at` room for `after` bytes where it had `before`. 0: there is no such item. */
function resize(
  block: Block,
  at: number,
  { before, after }: { readonly before: number; readonly after: number },
): void {
  if (before === after) return
  const { starts } = block
  const start = starts[at] ?? block.used
  const used = block.used - before + after
  const isMuchTooLarge = block.bytes.length > 2 * roomFor(used)
  if (used > block.bytes.length || isMuchTooLarge) {
    // Keys that come in order fill a block at its end, and each smaller array would be garbage at once.
    const isFilling = at > 0 && at === starts.length
    const grown = new Uint8Array(roomFor(isFilling ? Math.min(2 * used, BLOCK_BYTES_MAX) : used))
    grown.set(block.bytes.subarray(0, start))
    grown.set(block.bytes.subarray(start + before, block.used), start + after)
    block.bytes = grown
  } else block.bytes.copyWithin(start + after, start + before, block.used)
  block.used = used
  if (before === 0) starts.splice(at, 0, start)
  else if (after === 0) starts.splice(at, 1)
  for (let i = after === 0 ? at : at + 1; i < starts.length; i++) {
    starts[i] = (starts[i] as number) + after - before
  }
}

function store(block: Block, at: number, { encoded, lanes }: Encoded): PackedItem {
  const { bytes } = block
  const start = block.starts[at] as number
  setU32(bytes, start, lanes.a)
  setU32(bytes, start + 4, lanes.b)
  bytes.set(encoded, start + HASH_BYTES)
  return itemAt(block, at)
}

function itemAt({ bytes, starts }: Block, at: number): PackedItem {
  return new PackedItem(bytes, starts[at] as number)
}

function hashOfKeyAt({ bytes, starts }: Block, at: number): number {
  const start = starts[at] as number
  const from = start + HEADER_BYTES
  return hashBytes(bytes, from, from + keyBytesAt(bytes, start)).a
}

function isKeyAt({ bytes, starts }: Block, at: number, key: Uint8Array): boolean {
  const start = starts[at]
  return start !== undefined && compareAt(bytes, start, key) === 0
}

/** The place of the key, or the complement of the place where it belongs. */
function search({ bytes, starts }: Block, key: Uint8Array): number {
  let low = 0
  let high = starts.length - 1
  while (low <= high) {
    const middle = (low + high) >>> 1
    const order = compareAt(bytes, starts[middle] as number, key)
    if (order === 0) return middle
    if (order < 0) low = middle + 1
    else high = middle - 1
  }
  return ~low
}

/** Of the first item whose key is not below this one. */
function placeIn(block: Block, key: Uint8Array): number {
  const at = search(block, key)
  return at < 0 ? ~at : at
}

/** As compareBytes, of the key of the item at `start`, without making a view of it. */
function compareAt(bytes: Uint8Array, start: number, key: Uint8Array): number {
  const length = keyBytesAt(bytes, start)
  const from = start + HEADER_BYTES
  const shared = Math.min(length, key.length)
  for (let i = 0; i < shared; i++) {
    const difference = (bytes[from + i] as number) - (key[i] as number)
    if (difference !== 0) return difference
  }
  return length - key.length
}

// The places of the lengths in an encoded item.

function mediaBytesAt(bytes: Uint8Array, start: number): number {
  return bytes[start + HASH_BYTES + 32] as number
}

function keyBytesAt(bytes: Uint8Array, start: number): number {
  return readU32(bytes, start + HASH_BYTES + 33)
}

function valueBytesAt(bytes: Uint8Array, start: number): number {
  return readU32(bytes, start + HASH_BYTES + 37)
}

function itemBytesAt(bytes: Uint8Array, start: number): number {
  const content = keyBytesAt(bytes, start) + valueBytesAt(bytes, start)
  return HEADER_BYTES + content + mediaBytesAt(bytes, start)
}

function readU32(bytes: Uint8Array, at: number): number {
  const low =
    ((bytes[at + 1] as number) << 16) | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number)
  return (bytes[at] as number) * 0x100_0000 + low
}

/** A small integer stays one to the engine: `0 * TWO_32 + low` would not. */
function readU64(bytes: Uint8Array, at: number): number {
  const high = readU32(bytes, at)
  const low = readU32(bytes, at + 4)
  return high === 0 ? low : high * TWO_32 + low
}
