/**
 * An ordered map of items, packed into blocks of bytes (block.ts): a million small items are some
 * ten thousand objects, not millions, so that they take little more memory than their bytes and the
 * garbage collector has nothing to walk. A clone is cheap, because it shares the blocks. The
 * original goes on changing them in place, and keeps for its clones what it has overwritten
 * (undo-log.ts). Pure.
 *
 * Invariants: a block holds the keys from its low key (inclusive) to the next block's; the first
 * low key is empty, and its block is always there. A block of more than one item needs at most
 * BLOCK_BYTES_MAX bytes, so that a large value has a block of its own. A block whose item has
 * SHARED_BYTES_MIN or more is replaced and never changed, because the history may share its value.
 *
 * A look-up first tries the location where the key was last seen (key-locations.ts), and then the
 * ordered search for its block.
 */
import { invariant } from '../../../base/pure/assert.ts'
import { ByteWriter, compareBytes } from '../../../protocol/bytes.ts'
import { ITEM_HEADER_BYTES, type KeyRange } from '../../../protocol/protocol.ts'
import { hashBytes, type Lanes, MultisetHash } from '../hash.ts'
import { createSortedMap, type SortedMap } from '../ordered-map.ts'
import { packBytes, unpackBytes } from '../sessions/kept-reply.ts'
import { BLOCK_BYTES_MAX, Block, DIRECTORY_ENTRY_BYTES, spare } from './block.ts'
import { Clones } from './clones.ts'
import { KeyLocations } from './key-locations.ts'
import {
  type Encoded,
  keyOfEncoded,
  maskOf,
  type PackedItem,
  pack,
  packedBytesOf,
  packInPlace,
  revisionOfEncoded,
  SHARED_BYTES_MIN,
} from './packed-item.ts'
import { type Run, SortedItems } from './reading/sorted-items.ts'
import { UndoLog } from './undo-log.ts'

/**
 * A smaller block is merged with a neighbour that has space, so that deleting gives memory back.
 */
const BLOCK_BYTES_MIN = BLOCK_BYTES_MAX / 4
/**
 * A block that has shrunk keeps its array until that is more than this many times as large as
 * needed.
 */
const ROOM_TIMES_MAX = 2
const LOWEST = ''
const NOTHING = new Uint8Array(0)
/**
 * The low bits of a location in `KeyLocations` are the item's index in its block. The other bits
 * are the block's number.
 */
const INDEX_BITS = 10
const INDEX_MASK = (1 << INDEX_BITS) - 1
const NO_BLOCK = new Block({})
/** One call of `prefetch` loads at most this many keys, the size of its callers' groups. */
const PREFETCHED_MAX = 32
/**
 * The scratch space of `prefetch`: for each key the number of its block, and the index and then the
 * offset of its item.
 */
const NUMBERS = new Int32Array(PREFETCHED_MAX)
const OFFSETS = new Int32Array(PREFETCHED_MAX)
/** The memory that it takes to remember one frozen block. */
const FROZEN_BLOCK_BYTES = 64

/** Where a key is, or where it belongs. Valid until the next change of the map. */
export interface ItemLocation {
  readonly key: Uint8Array
  /** The item, or null if the key is absent. */
  readonly item: PackedItem | null
  /** The hash of the key. */
  readonly hash: number
  /** The number of the block, and the index of the item in it. */
  readonly number: number
  readonly at: number
}

export interface FrozenItems {
  readonly sorted: SortedItems
  /** Returns the memory that the freeze holds, mainly the blocks that the map no longer uses. */
  readonly keptBytes: () => number
  readonly release: () => void
}

export class PackedItems {
  readonly sorted: SortedItems
  /**
   * Maps the low key of each block to its number. A key packed into a string takes a fifth of the
   * memory of a Uint8Array.
   */
  readonly #order: SortedMap<string, number>
  /**
   * The blocks by number. Number 0 is an empty placeholder, because the location 0 stands for a key
   * that was never seen.
   */
  readonly #blocks: Block[]
  /**
   * The numbers of removed blocks, for reuse. Invariant: each number above 0 is either here or in
   * `#order`, once.
   */
  readonly #free: number[]
  /**
   * The hints are not shared. A clone starts without any, and uses the ordered search for each key
   * that it has not seen.
   */
  readonly #locations = new KeyLocations()
  readonly #hash: MultisetHash
  readonly #clones: Clones
  /**
   * The undo log of the changes since the last clone was made. It is also the owner token of the
   * blocks that no clone shares.
   */
  #undo: UndoLog
  /**
   * In a clone, the undo log that the original began when the clone was made. Null in an original.
   */
  readonly #undoOfOriginal: UndoLog | null = null
  /**
   * Invariant: `#size`, `#contentBytes` and `#hash` are sums over the items. Only a snapshot check
   * counts items that it does not store.
   */
  #size: number
  #contentBytes: number
  /** Reused by look-ups, which would otherwise allocate a pair each. */
  readonly #found: [string, number] = [LOWEST, 0]
  /** Never read. Without it the compiler would drop the reads of `prefetch`. */
  readonly #prefetched = [0]

  constructor(from?: PackedItems) {
    this.#order = from === undefined ? createSortedMap() : from.#order.clone()
    this.sorted = new SortedItems(this.#order, (number) => this.#blockOf(number))
    this.#blocks = from === undefined ? [NO_BLOCK] : from.#blocks.slice()
    this.#free = from === undefined ? [] : from.#free.slice()
    this.#hash = new MultisetHash(from === undefined ? undefined : from.#hash.lanes)
    this.#size = from === undefined ? 0 : from.#size
    this.#contentBytes = from === undefined ? 0 : from.#contentBytes
    this.#clones = from === undefined ? new Clones() : from.#clones
    this.#undo = new UndoLog(this.#clones)
    if (from === undefined) {
      this.#add(LOWEST, new Block(this.#undo))
      return
    }
    // The original gets a new owner token too, so that it preserves a shared block for the clone
    // before it changes that block.
    from.#undo = new UndoLog(this.#clones)
    this.#undoOfOriginal = from.#undo
    this.#clones.add(this)
  }

  /** Releases this clone, which must not be used afterwards. */
  release(): void {
    this.#clones.remove(this)
    this.#blocks.length = 0
    if (this.#clones.isEmpty) this.#undoOfOriginal?.clear()
  }

  get size(): number {
    return this.#size
  }

  /** The total size of the keys, values and media types. */
  get contentBytes(): number {
    return this.#contentBytes
  }

  /** The hash of all items. */
  get hash(): Lanes {
    return this.#hash.lanes
  }

  /** The memory allocated for the blocks, used or not. It scans all blocks. */
  get roomBytes(): number {
    return this.#blocks.reduce((sum, { bytes }) => sum + bytes.length, 0)
  }

  /** The memory that holds the old versions of changed items for the clones. */
  get keptBytes(): number {
    return this.#clones.bytes
  }

  /** Asserts the invariants above. Walks everything: for tests. */
  check(): void {
    let last: Uint8Array | null = null
    const numbers = new Set([0, ...this.#free])
    for (const [low, number] of this.#order.entries(LOWEST)) {
      numbers.add(number)
      const block = this.#blockOf(number)
      const { count, neededBytes } = block
      const isTooLarge = count > 1 && neededBytes > BLOCK_BYTES_MAX
      if (isTooLarge || neededBytes > block.bytes.length || (count === 0 && low.length > 0)) {
        throw new Error(`bug: a block of ${count} items and ${neededBytes} bytes`)
      }
      if (block.startOf(0) !== 0) throw new Error('bug: a block with bytes before its items')
      for (let at = 0; at < count; at++) {
        const { key } = block.itemAt(at)
        const follows = last === null || compareBytes(last, key) < 0
        if (!follows || compareBytes(unpackBytes(low), key) > 0)
          throw new Error('bug: items out of order')
        last = key
      }
    }
    const count = 1 + this.#free.length + this.#order.size
    if (numbers.size !== count || this.#blocks.length !== count) {
      throw new Error('bug: two blocks with one number, or a number without a block')
    }
  }

  find(key: Uint8Array): ItemLocation {
    const hash = hashBytes(key, 0, key.length).a
    const seen = this.#locations.get(hash)
    if (seen !== 0) {
      const number = seen >>> INDEX_BITS
      const known = this.#blockOf(number)
      const hint = seen & INDEX_MASK
      if (known.hasKeyAt(hint, key))
        return { key, item: known.itemAt(hint), hash, number, at: hint }
      // Inserts and deletes may have shifted the item to another index in the same block.
      const at = known.search(key)
      if (at >= 0) return this.#seen(key, hash, number, at)
    }
    const number = this.#numberOf(key)
    const at = this.#blockOf(number).search(key)
    return at < 0 ? { key, item: null, hash, number, at: ~at } : this.#seen(key, hash, number, at)
  }

  /**
   * Reads the items whose keys have these hashes, only so that they are in the CPU's cache. In a
   * large map `find` waits for several cache misses, one after the other. Here each step is a short
   * loop over all keys, whose misses overlap.
   */
  prefetch(hashes: readonly number[]): void {
    const count = Math.min(hashes.length, PREFETCHED_MAX)
    const blocks = this.#blocks
    let sum = 0
    for (let i = 0; i < count; i++) sum ^= this.#locations.touch(hashes[i] as number)
    for (let i = 0; i < count; i++) {
      const location = this.#locations.get(hashes[i] as number)
      NUMBERS[i] = location >>> INDEX_BITS
      OFFSETS[i] = location & INDEX_MASK
    }
    const blockAt = (i: number): Block => blocks[NUMBERS[i] as number] as Block
    // A Block can span two cache lines, so one of its first fields and its last are read.
    for (let i = 0; i < count; i++) sum ^= blockAt(i).count ^ blockAt(i).readers
    for (let i = 0; i < count; i++) sum ^= blockAt(i).bytes.length
    for (let i = 0; i < count; i++) OFFSETS[i] = blockAt(i).startOf(OFFSETS[i] as number)
    for (let i = 0; i < count; i++) sum ^= blockAt(i).touch(OFFSETS[i] as number)
    for (let i = 0; i < count; i++) sum ^= blockAt(i).touchBehind(OFFSETS[i] as number)
    this.#prefetched[0] = sum
  }

  /**
   * Stores an item with this key, as a copy unless it `isGiven`, at the location that `find` has
   * just returned.
   */
  set(location: ItemLocation, made: Encoded): void {
    const { item, number, at } = location
    const mask = maskOf(made)
    const present = this.#blockOf(number)
    const before = item === null ? 0 : present.sizeAt(at)
    const after = packedBytesOf(made, mask)
    const growth = item === null ? after + DIRECTORY_ENTRY_BYTES : after - before
    const hasOthers = present.count > (item === null ? 0 : 1)
    if (hasOthers && present.neededBytes + growth > BLOCK_BYTES_MAX) {
      this.#split(location)
      return this.set(this.find(keyOfEncoded(made.bytes, made.start)), made)
    }
    if (item === null) this.#note(location.hash, number, at)
    else this.#discount(item)
    const revision = revisionOfEncoded(made)
    const block = made.isGiven
      ? this.#replace(number, after, packInPlace(made, mask))
      : this.#resize(location, before, after)
    if (!made.isGiven) pack(made, mask, block.bytes, block.startOf(at))
    block.revisionMax = Math.max(block.revisionMax, revision)
    this.countOnly(made)
  }

  /** Deletes the item at the location that `find` has just returned. */
  delete(location: ItemLocation): void {
    const { key, item, number, at } = location
    if (item === null) return
    this.#discount(item)
    const block = this.#resize(location, this.#blockOf(number).sizeAt(at), 0)
    if (block.used >= BLOCK_BYTES_MIN) return
    const low = this.#lowOf(key)
    if (block.count > 0 || low.length === 0) this.#merge(low, number)
    else this.#remove(low, number)
  }

  /**
   * Deletes a run that `sorted` has just returned, and that is not empty. `deleting` sees each item
   * in order, and must not use the map.
   */
  deleteRun({ number, block, start, end }: Run, deleting: (item: PackedItem) => void): void {
    const low = this.#lowOf(block.itemAt(start).key)
    for (let at = start; at < end; at++) {
      const item = block.itemAt(at)
      deleting(item)
      this.#discount(item)
    }
    // A block that is dropped whole stays unchanged, so clones and frozen views (`freeze`) need no
    // copy of it.
    if (end - start === block.count && low.length > 0) return this.#remove(low, number)
    let rest = block
    for (let at = end - 1; at >= start; at--)
      rest = this.#resize({ number, at }, rest.sizeAt(at), 0)
    if (rest.used < BLOCK_BYTES_MIN) this.#merge(low, number)
  }

  /**
   * Stores an item whose key is above all others, in a map that has been changed in no other way:
   * for a snapshot that is loaded.
   */
  append(made: Encoded): void {
    const mask = maskOf(made)
    const bytes = packedBytesOf(made, mask)
    let block = this.#blockOf(this.#blocks.length - 1)
    if (block.count > 0 && block.neededBytes + bytes + DIRECTORY_ENTRY_BYTES > BLOCK_BYTES_MAX) {
      block.trim(1)
      block = new Block(this.#undo, bytes < BLOCK_BYTES_MIN ? BLOCK_BYTES_MAX : 0)
      this.#add(packBytes(keyOfEncoded(made.bytes, made.start)), block)
    }
    const start = block.used
    block.resize(block.count, 0, bytes)
    pack(made, mask, block.bytes, start)
    block.revisionMax = Math.max(block.revisionMax, revisionOfEncoded(made))
    this.countOnly(made)
  }

  /**
   * Adds an item to the count, size and hash without storing it. A snapshot check calls this
   * instead of `append`.
   */
  countOnly({ start, end, lanes }: Encoded): void {
    this.#size++
    this.#contentBytes += end - start - ITEM_HEADER_BYTES
    this.#hash.add(lanes)
  }

  /** Counts the keys in the range, and stops once the count exceeds `countMax`. */
  count(range: KeyRange, countMax: number): number {
    return this.sorted.count(range, countMax)
  }

  /**
   * Yields the items in order, from the first key that is not below `from`. The map must not change
   * during the iteration.
   */
  entries(from: Uint8Array = NOTHING): Generator<PackedItem> {
    return this.sorted.entries({ from, to: null })
  }

  /**
   * Returns a point-in-time view of the ranges. Unlike with a clone, only writes to the blocks of
   * these ranges cause copying.
   */
  freeze(ranges: readonly KeyRange[]): FrozenItems {
    const frozen = new Map<number, Block>()
    for (const range of ranges) {
      for (const { number, block } of this.sorted.runs(range)) {
        if (!frozen.has(number)) frozen.set(number, block.freeze())
      }
    }
    return {
      sorted: new SortedItems(this.#order.clone(), (number) => frozen.get(number) as Block),
      keptBytes: () => {
        let sum = FROZEN_BLOCK_BYTES * frozen.size
        frozen.forEach(({ bytes }, number) => {
          if (this.#blocks[number]?.bytes !== bytes) sum += bytes.length
        })
        return sum
      },
      release: () => {
        for (const block of frozen.values()) block.readers--
        frozen.clear()
      },
    }
  }

  /**
   * Yields the items of each block in order, concatenated in their wire encoding. Each array is
   * valid until the next one. With `isLastUse` a sole clone gives up each block once it is encoded,
   * so that the original need not keep its old items.
   */
  *encodedBlocks(isLastUse: boolean): Generator<Uint8Array> {
    const rebuilt = new Block(this.#undo)
    let writer = new ByteWriter()
    for (const [, number] of this.#order.entries(LOWEST)) {
      const shared = this.#blocks[number] as Block
      shared.past?.rebuild(rebuilt)
      const block = shared.past === null ? shared : rebuilt
      writer = new ByteWriter(writer.room)
      block.writeTo(writer)
      if (isLastUse) this.#giveUp(number)
      yield writer.since(0)
    }
  }

  #giveUp(number: number): void {
    if (this.#undoOfOriginal === null || this.#clones.count > 1) return
    const shared = this.#blocks[number] as Block
    shared.past?.forget()
    shared.owner = this.#undoOfOriginal
    this.#blocks[number] = NO_BLOCK
  }

  #discount(item: PackedItem): void {
    invariant(this.#size > 0, 'every stored item is counted')
    this.#size--
    this.#contentBytes -= item.bytes - ITEM_HEADER_BYTES
    this.#hash.remove(item.lanes)
  }

  #seen(key: Uint8Array, hash: number, number: number, at: number): ItemLocation {
    this.#note(hash, number, at)
    return { key, item: this.#blockOf(number).itemAt(at), hash, number, at }
  }

  /**
   * Returns the number of the block where the key belongs, and leaves that block's low key in
   * `#found`.
   */
  #numberOf(key: Uint8Array): number {
    const pair = this.#order.getPairOrNextLower(packBytes(key), this.#found)
    if (pair === undefined) throw new Error('bug: no block holds this key')
    return pair[1]
  }

  #lowOf(key: Uint8Array): string {
    this.#numberOf(key)
    return this.#found[0]
  }

  /**
   * Returns the block with this number. A clone first rebuilds it if the original has changed it.
   */
  #blockOf(number: number): Block {
    const block = this.#blocks[number] as Block
    if (block.past === null) return block
    const own = new Block(this.#undo)
    block.past.rebuild(own)
    own.revisionMax = block.revisionMax
    this.#blocks[number] = own
    return own
  }

  /**
   * Calls Block.resize after preserving the old content for any clones. Returns the block, in which
   * the caller may then overwrite the item.
   */
  #resize(
    { number, at }: Pick<ItemLocation, 'number' | 'at'>,
    before: number,
    after: number,
  ): Block {
    if (Math.max(before, after) >= SHARED_BYTES_MIN) return this.#replace(number, after)
    let block = this.#blockOf(number)
    block.thaw()
    if (!this.#clones.isEmpty) {
      if (block.owner !== this.#undo) {
        const isClone = this.#undoOfOriginal !== null
        block = isClone ? Block.of(this.#undo, block) : this.#undo.takeOver(block)
        this.#blocks[number] = block
      }
      this.#undo.note(block, at, before, after)
    }
    block.resize(at, before, after)
    if (after < before) block.trim(ROOM_TIMES_MAX)
    return block
  }

  /**
   * Replaces a block of at most one item by a new one, with space for an item of `itemBytes` unless
   * that is 0. The old block stays as it is, for the history, clones and frozen views.
   */
  #replace(number: number, itemBytes: number, bytes: Uint8Array = NOTHING): Block {
    invariant(this.#blockOf(number).count <= 1, 'a large item is alone in its block')
    const block = new Block(this.#undo)
    block.bytes = bytes
    block.resize(0, 0, itemBytes)
    this.#blocks[number] = block
    return block
  }

  /** Adds a block and returns its number. */
  #add(low: string, block: Block): number {
    const number = this.#free.pop() ?? this.#blocks.length
    this.#blocks[number] = block
    this.#order.set(low, number)
    return number
  }

  #remove(low: string, number: number): void {
    this.#order.delete(low)
    this.#blocks[number] = NO_BLOCK
    this.#free.push(number)
  }

  /**
   * Splits the full block at this location into halves of about equal size. A large item may need
   * further splits.
   */
  #split({ key, number, at }: ItemLocation): void {
    const block = this.#blockOf(number)
    const { count, used } = block
    // A key above all of the block's keys starts a new block, so that sequential inserts leave
    // blocks full and not half full.
    if (at === count) return void this.#add(packBytes(key), new Block(this.#undo))
    let cut = Math.min(1, count - 1)
    while (cut < count - 1 && block.startOf(cut) < used / 2) cut++
    this.#blocks[number] = Block.of(this.#undo, block, 0, cut)
    const right = Block.of(this.#undo, block, cut)
    const rightNumber = this.#add(packBytes(block.itemAt(cut).key), right)
    for (let i = 0; i < right.count; i++) this.#note(right.hashOfKeyAt(i), rightNumber, i)
    block.thaw()
    if (this.#clones.isEmpty) spare(block.bytes)
  }

  #note(keyHash: number, number: number, at: number): void {
    this.#locations.note(keyHash, (number << INDEX_BITS) | (at & INDEX_MASK), this.#size)
  }

  /**
   * Merges a small block with a neighbour that has space. It tries both: when keys are deleted in
   * order, only one of them is small.
   */
  #merge(low: string, number: number): void {
    const next = this.#order.nextHigherPair(low)
    if (next !== undefined && this.#join(number, next)) return
    const previous = this.#order.nextLowerPair(low)
    if (previous !== undefined) this.#join(previous[1], [low, number])
  }

  #join(number: number, [rightLow, rightNumber]: [string, number]): boolean {
    const left = this.#blockOf(number)
    const right = this.#blockOf(rightNumber)
    // Merge only if the result is at most half full, so that the next write does not split it
    // again.
    if (left.neededBytes + right.neededBytes > BLOCK_BYTES_MAX / 2) return false
    const joined = Block.of(this.#undo, left)
    joined.append(right)
    this.#blocks[number] = joined
    this.#remove(rightLow, rightNumber)
    return true
  }
}
