/**
 * The recent changes of the key-value machine, in order, for watches: one event for each key that a revision changed. It is replicated state, so a
 * watch can resume at any node. Pure.
 *
 * Events are stored in blocks of bytes, each as `u32 length, event` (protocol/kv/events.ts). When the blocks exceed the limit, the oldest is
 * dropped. Block boundaries depend on the events alone, so all members drop the same ones. Example, if a block held two events and the limit were
 * three (`b@2` is a change of the key b at revision 2):
 *
 *   operation                  sealed blocks   open block   firstRevision
 *   put a                                      a@1          1
 *   transaction: put b and c   [a@1 b@2]       c@2          1
 *   put a                                      c@2 a@3      3
 *
 * The last put drops the block with b@2. So revision 2 is incomplete and cannot be watched, although c@2 is still stored.
 */

import { viewOf } from '../../../base/pure/data-view.ts'
import { ByteReader, ByteWriter, MalformedError } from '../../../protocol/bytes.ts'
import {
  decodeKvEvent,
  eventTypeFrom,
  glanceAtKvEvent,
  ITEM_HEADER_BYTES,
  isInRange,
  type KeyRange,
  type KvEvent,
  type KvItem,
  skipItem,
  writeEventHead,
  writeItem,
} from '../../../protocol/protocol.ts'
import { hashViewed, type Lanes, MultisetHash } from '../hash.ts'
import { Clones } from './clones.ts'
import type { Encoded, PackedItem } from './packed-item.ts'

/** Used when the cluster's settings name no limit. */
export const HISTORY_BYTES_MAX = 16 * 1024 * 1024
/** A block fits into one piece of a snapshot (pieces.ts). A larger event has a block of its own. */
const BLOCK_BYTES = 60 * 1024
/** A spare array is reused only if it is at most this many times the needed size, because the limit does not count the excess. */
const SPARE_TIMES_MAX = 1.25
const NOTHING = new Uint8Array(0)

/** Its content never changes while a history holds it. */
interface Block {
  bytes: Uint8Array
  /** The sum of the hashes of its items. */
  readonly lanes: Lanes
  readonly lastRevision: number
  /** The copy-on-write token. No clone shares a block whose token is the current one of its history. */
  owner: object
}

/** The item that a change replaces. */
type Previous = Pick<PackedItem, 'bytes' | 'lanesIn' | 'writeTo'>

/** One event of the history. Its byte arrays are views, valid until the next change. */
export interface Change {
  /** The revision of the change. All changes of one transaction share it. */
  readonly revision: number
  /** The key that was put or deleted. */
  readonly key: Uint8Array
  /** The encoded KvEvent, including the previous item. */
  readonly event: Uint8Array
  /** The encoded KvEvent without the previous item. */
  readonly alone: Uint8Array
}

export class History {
  #blocks: Block[]
  #owner: object = {}
  /** In a clone, the token that the original got when the clone was made. Null in an original. */
  readonly #ownerOfOriginal: object | null = null
  readonly #clones: Clones
  /** The array of a dropped block, reused for the next one: allocating would cost more than all the rest of the work. */
  #spare: Uint8Array | null = null
  /** The newest block, which takes the next event. */
  #open: ByteWriter
  #viewed: { readonly room: Uint8Array; readonly view: DataView } | null = null
  #openHash: MultisetHash
  /** Invariant: it is the sum of the hashes of all items in `#blocks` and `#open`. */
  readonly #hash: MultisetHash
  /** Invariant: it is the size of `#blocks` and `#open` together. An append leaves it above `#bytesMax` only if `#blocks` is empty. */
  #bytes: number
  #bytesMax: number
  /** Invariant: every event from this revision on is stored, in the order of the revisions. */
  #firstRevision: number
  #lastRevision: number

  /** Creates an empty history, or a clone of `from`, which copies only the open block. */
  constructor(from?: History) {
    this.#blocks = from === undefined ? [] : from.#blocks.slice()
    this.#open = new ByteWriter()
    if (from !== undefined) this.#open.raw(from.#open.since(0))
    this.#openHash = new MultisetHash(from === undefined ? undefined : from.#openHash.lanes)
    this.#hash = new MultisetHash(from === undefined ? undefined : from.#hash.lanes)
    this.#bytes = from === undefined ? 0 : from.#bytes
    this.#bytesMax = from === undefined ? HISTORY_BYTES_MAX : from.#bytesMax
    this.#firstRevision = from === undefined ? 1 : from.#firstRevision
    this.#lastRevision = from === undefined ? 0 : from.#lastRevision
    this.#clones = from === undefined ? new Clones() : from.#clones
    if (from === undefined) return
    from.#owner = {}
    this.#ownerOfOriginal = from.#owner
    this.#clones.add(this)
  }

  /** Releases this clone, which must not be used afterwards. */
  release(): void {
    this.#clones.remove(this)
    this.#blocks = []
  }

  /** The oldest revision from which the history is complete. */
  get firstRevision(): number {
    return this.#firstRevision
  }

  get bytesMax(): number {
    return this.#bytesMax
  }

  /** The total size of the events. */
  get bytes(): number {
    return this.#bytes
  }

  get hash(): Lanes {
    return this.#hash.lanes
  }

  /** Sets the size limit, which is equal on all members at the same index, and drops old blocks to meet it. The open block is never dropped. */
  limit(bytesMax: number): void {
    this.#bytesMax = bytesMax
    this.#forget()
  }

  /** Drops all changes. The next one must have a higher revision than `revision`. */
  restart(revision: number): void {
    this.#blocks = []
    this.#open = new ByteWriter()
    this.#openHash = new MultisetHash()
    this.#hash.remove(this.#hash.lanes)
    this.#bytes = 0
    this.#firstRevision = revision + 1
  }

  /** Appends an event, and may drop old blocks. Returns the encoded item, which is valid until the next change. */
  append(type: KvEvent['type'], item: KvItem, previous: Previous | null): Encoded {
    const { key, value, mediaType } = item
    const itemBytes = ITEM_HEADER_BYTES + key.length + mediaType.length + value.length
    const bytes = 4 + 1 + itemBytes + (previous?.bytes ?? 0)
    if (this.#open.length + bytes > BLOCK_BYTES) this.#seal(bytes)
    const open = this.#open
    const itemStart = writeEventHead(open.u32(bytes - 4), type)
    writeItem(open, item)
    previous?.writeTo(open)
    if (this.#viewed?.room !== open.room)
      this.#viewed = { room: open.room, view: viewOf(open.room) }
    const lanes = hashViewed(this.#viewed.view, itemStart, itemStart + itemBytes)
    this.#count(lanes)
    if (previous !== null) this.#count(previous.lanesIn(this.#viewed.view, itemStart + itemBytes))
    this.#lastRevision = item.revision
    this.#bytes += bytes
    if (this.#bytes > this.#bytesMax) this.#forget()
    return { bytes: open.room, start: itemStart, end: itemStart + itemBytes, lanes }
  }

  #count(lanes: Lanes): void {
    this.#openHash.add(lanes)
    this.#hash.add(lanes)
  }

  /**
   * Returns the changes from this revision on, oldest first, or null if some of them were dropped. The history must not change while they are
   * read.
   */
  from(revision: number): Iterable<Change> | null {
    return revision < this.#firstRevision ? null : this.#from(revision)
  }

  *#from(revision: number): Generator<Change> {
    for (const block of this.#blocksFrom(revision)) {
      for (const event of eventsIn(block)) {
        const { revision: of, key, alone } = glanceAtKvEvent(event)
        yield { revision: of, key, event, alone }
      }
    }
  }

  /**
   * Calls `found` for each change in the range from this revision on, oldest first, with a function that decodes the previous item. The history
   * must reach back to `revision`. Returns the number of events scanned.
   */
  scan(
    revision: number,
    range: KeyRange,
    found: (key: Uint8Array, previous: () => KvItem | null) => void,
  ): number {
    let count = 0
    for (const block of this.#blocksFrom(revision)) {
      const view = viewOf(block)
      for (let at = 0; at < block.length; at += 4 + view.getUint32(at), count++) {
        const keyStart = at + 4 + 1 + ITEM_HEADER_BYTES
        const key = block.subarray(keyStart, keyStart + view.getUint32(keyStart - 8))
        if (!isInRange(key, range)) continue
        const event = block.subarray(at + 4, at + 4 + view.getUint32(at))
        found(key, () => decodeKvEvent(event).previous)
      }
    }
    return count
  }

  /** Yields the events from this revision on, block by block. */
  *#blocksFrom(revision: number): Generator<Uint8Array> {
    let low = 0
    let high = this.#blocks.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#blocks[middle] as Block).lastRevision < revision) low = middle + 1
      else high = middle
    }
    for (let at = low; at <= this.#blocks.length; at++) {
      const bytes = this.#blocks[at]?.bytes ?? this.#open.since(0)
      yield bytes.subarray(offsetOf(bytes, revision))
    }
  }

  /** Seals the open block, and begins one that has room for at least `nextBytes`. */
  #seal(nextBytes: number): void {
    if (this.#open.length === 0) return
    const bytes = this.#open.since(0)
    const { lanes } = this.#openHash
    const block = { bytes, lanes, lastRevision: this.#lastRevision, owner: this.#owner }
    this.#blocks.push(block)
    const wanted = Math.max(BLOCK_BYTES, nextBytes)
    const spare = this.#spare ?? NOTHING
    const fits = spare.length >= wanted && spare.length <= wanted * SPARE_TIMES_MAX
    this.#open = new ByteWriter(fits ? spare : wanted)
    this.#spare = null
    this.#openHash = new MultisetHash()
  }

  #forget(): void {
    let count = 0
    while (this.#bytes > this.#bytesMax && count < this.#blocks.length) {
      const block = this.#blocks[count++] as Block
      this.#bytes -= block.bytes.length
      this.#hash.remove(block.lanes)
      this.#spare ??= this.#roomOf(block)
      // The next block may begin with the rest of this revision, and a transaction is seen whole or not at all.
      this.#firstRevision = block.lastRevision + 1
    }
    this.#blocks.splice(0, count)
  }

  /** Returns the memory of a dropped block for reuse, or null in a clone. Clones that share the block get a copy (clones.ts). */
  #roomOf(block: Block): Uint8Array | null {
    const { bytes, owner } = block
    if (this.#clones.has(this)) return null
    if (owner !== this.#owner && !this.#clones.isEmpty) block.bytes = this.#clones.copyOf(bytes)
    return new Uint8Array(bytes.buffer)
  }

  // --- snapshots ------------------------------------------------------------------------------------------------

  /**
   * Yields the blocks of a clone that does not change, for `read`. Each is valid until the original changes. `isLastUse` promises that the
   * clone is not read again, so the original need not copy the blocks that were already yielded.
   */
  *pieces(isLastUse = false): Generator<Uint8Array> {
    for (const block of this.#blocks) {
      yield block.bytes
      if (isLastUse && this.#clones.count === 1) block.owner = this.#ownerOfOriginal ?? block.owner
    }
    if (this.#open.length > 0) yield this.#open.since(0)
  }

  /** Reads the next block of a snapshot. Without `isKept` it is only validated and hashed. Throws MalformedError. */
  read(block: Uint8Array, isKept = true): void {
    this.#seal(block.length)
    const view = viewOf(block)
    const reader = new ByteReader(block)
    while (reader.remaining > 0) {
      const eventBytes = reader.u32()
      const end = reader.at + eventBytes
      const type = eventTypeFrom(reader)
      const itemStart = reader.at
      const { revision, version } = skipItem(reader)
      if (revision < this.#lastRevision || (type === 'delete') !== (version === 0)) {
        throw new MalformedError(
          'revisions must not fall in the history, and deletes alone have version 0, but ' +
            `a ${type} with version ${version} at revision ${revision} follows revision ${this.#lastRevision}`,
        )
      }
      this.#lastRevision = revision
      const itemEnd = reader.at
      const hasPrevious = itemEnd < end
      if (hasPrevious) skipItem(reader)
      if (reader.at !== end) {
        throw new MalformedError(
          `the content of an event does not match its length of ${eventBytes} bytes`,
        )
      }
      this.#count(hashViewed(view, itemStart, itemEnd))
      if (hasPrevious) this.#count(hashViewed(view, itemEnd, end))
    }
    if (isKept) this.#open.raw(block)
    this.#bytes += block.length
  }

  /** Finishes a restore after the last block. Throws MalformedError. */
  readEnd({ bytesMax, firstRevision }: Pick<History, 'bytesMax' | 'firstRevision'>): void {
    const isBehind = this.#bytes > 0 && firstRevision > this.#lastRevision + 1
    if (firstRevision < 1 || isBehind) {
      throw new MalformedError(
        `the first revision of the history must be 1 to ${this.#lastRevision + 1}, but is ${firstRevision}`,
      )
    }
    this.#firstRevision = firstRevision
    this.#bytesMax = bytesMax
  }
}

/**
 * Returns the offset of the first event at `revision` or later. Watches ask for the newest events in every event-loop turn, so older ones are
 * skipped by reading only their length (u32) and, after their type (u8), their revision (u64).
 */
function offsetOf(block: Uint8Array, revision: number): number {
  const view = viewOf(block)
  let at = 0
  while (at < block.length) {
    if (view.getUint32(at + 5) * 2 ** 32 + view.getUint32(at + 9) >= revision) break
    at += 4 + view.getUint32(at)
  }
  return at
}

function* eventsIn(block: Uint8Array): Generator<Uint8Array> {
  const reader = new ByteReader(block)
  while (reader.remaining > 0) yield reader.bytes()
}
