/**
 * A run of the history's events in one byte array, each as `u32 length, event`
 * (protocol/kv/events.ts), and a fast way to search it. Pure.
 */
import { viewOf } from '../../../../base/pure/data-view.ts'
import { compareBytes } from '../../../../protocol/bytes.ts'
import { ITEM_HEADER_BYTES, type KeyRange } from '../../../../protocol/protocol.ts'
import { compareStored } from '../packed-item.ts'
import type { LargeEvent } from './large-event.ts'

/**
 * The offsets of an event's item, and of that item's fields (protocol/kv/items.ts), from the start
 * of the event's length.
 */
const ITEM_AT = 4 + 1
const VERSION_AT = ITEM_AT + 2 * 8
const KEY_AT = ITEM_AT + ITEM_HEADER_BYTES
const MEDIA_LENGTH_AT = KEY_AT - 9
const KEY_LENGTH_AT = KEY_AT - 8
const VALUE_LENGTH_AT = KEY_AT - 4

/** What a search needs in order to skip a block without reading it. */
export interface Outline {
  readonly lowestKey: Uint8Array
  readonly highestKey: Uint8Array
  readonly firstRevision: number
  readonly count: number
}

export class EventBlock {
  bytes: Uint8Array
  readonly lastRevision: number
  /**
   * Set if the block has a single large event (large-event.ts). `bytes` then holds that event
   * without its large values.
   */
  readonly large: LargeEvent | null
  /** The total size of the events that delete a key. */
  deletedBytes = 0
  /**
   * The copy-on-write token (history.ts). A clone may share the block unless this is null or the
   * history's current token.
   */
  owner: object | null = null
  /**
   * Whether a long read, a query that runs over many turns (../etcd/queries.ts), has ever held the
   * block. Its array is then left to the garbage collector, and never reused.
   */
  isFrozen = false
  /**
   * When the block left the replicated history, and when a watch last read it after that, on the
   * clock of `Retention`.
   */
  retainedMs = 0
  readMs = 0
  #outline: Outline | null = null

  constructor(bytes: Uint8Array, lastRevision: number, large: LargeEvent | null = null) {
    this.bytes = bytes
    this.lastRevision = lastRevision
    this.large = large
  }

  /** The size of the encoded events, which is what the history's limits count. */
  get sizeBytes(): number {
    return this.large === null ? this.bytes.length : 4 + this.large.eventBytes
  }

  /**
   * Returns the block's Outline, which the first call computes and caches. The block must not be
   * empty.
   */
  outline(): Outline {
    if (this.#outline !== null) return this.#outline
    const events = new EventCursor(this.bytes)
    events.next()
    let lowestKey = events.key
    let highestKey = events.key
    let count = 1
    const firstRevision = events.revision
    for (; events.next(); count++) {
      if (events.compareKey(highestKey) > 0) highestKey = events.key
      else if (events.compareKey(lowestKey) < 0) lowestKey = events.key
    }
    this.#outline = { lowestKey, highestKey, firstRevision, count }
    return this.#outline
  }

  /** Returns false if the block certainly has no key in the range. */
  mayTouch({ from, to }: KeyRange): boolean {
    const { lowestKey, highestKey } = this.outline()
    return compareBytes(highestKey, from) >= 0 && (to === null || compareBytes(lowestKey, to) < 0)
  }

  /** Replaces the array by a copy of it, so that the old one can be reused. */
  moveTo(copy: Uint8Array): void {
    this.bytes = copy
    this.#outline = null
  }
}

/**
 * Steps through the events of a block, and reads their fields in place. It starts before the first
 * event.
 */
export class EventCursor {
  readonly bytes: Uint8Array
  readonly #view: DataView
  #start = 0
  #end = 0

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
    this.#view = viewOf(bytes)
  }

  /** Moves to the next event. Returns false if there is none. */
  next(): boolean {
    this.#start = this.#end
    if (this.#start >= this.bytes.length) return false
    this.#end += 4 + this.#view.getUint32(this.#start)
    return true
  }

  /**
   * Moves to the next event whose key is in the range and whose revision is at least `revision`.
   * Returns false if there is none.
   */
  nextIn({ from, to }: KeyRange, revision: number): boolean {
    while (this.next()) {
      if (this.revision < revision || this.compareKey(from) < 0) continue
      if (to === null || this.compareKey(to) < 0) return true
    }
    return false
  }

  get revision(): number {
    return this.#u64(this.#start + ITEM_AT)
  }

  get isDelete(): boolean {
    return this.#u64(this.#start + VERSION_AT) === 0
  }

  get key(): Uint8Array {
    return this.bytes.subarray(this.#start + KEY_AT, this.#start + KEY_AT + this.#keyBytes)
  }

  /** The encoded event, with its previous item. */
  get event(): Uint8Array {
    return this.bytes.subarray(this.#start + 4, this.#end)
  }

  /** The encoded event without its previous item. */
  get alone(): Uint8Array {
    return this.bytes.subarray(this.#start + 4, this.previousAt)
  }

  /** The offset in the block at which the previous item begins, if the event has one. */
  get previousAt(): number {
    const mediaBytes = this.#view.getUint8(this.#start + MEDIA_LENGTH_AT)
    const valueBytes = this.#view.getUint32(this.#start + VALUE_LENGTH_AT)
    return this.#start + KEY_AT + this.#keyBytes + mediaBytes + valueBytes
  }

  /** The revision of the item that the event replaced, or 0 if the key was absent. */
  get previousRevision(): number {
    const { previousAt } = this
    return previousAt < this.#end ? this.#u64(previousAt) : 0
  }

  /** Compares the event's key with `key`, like compareBytes. */
  compareKey(key: Uint8Array): number {
    return compareStored(this.bytes, this.#start + KEY_AT, this.#keyBytes, key)
  }

  get #keyBytes(): number {
    return this.#view.getUint32(this.#start + KEY_LENGTH_AT)
  }

  #u64(at: number): number {
    return this.#view.getUint32(at) * 2 ** 32 + this.#view.getUint32(at + 4)
  }
}

/**
 * Returns the blocks that have events at `revision` or later. `blocks` must be sorted by revision.
 */
export function blocksFrom(blocks: readonly EventBlock[], revision: number): EventBlock[] {
  let at = blocks.length
  while (at > 0 && (blocks[at - 1] as EventBlock).lastRevision >= revision) at--
  return blocks.slice(at)
}
