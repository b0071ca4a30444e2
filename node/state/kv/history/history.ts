/**
 * The recent changes of the key-value machine, in order, for watches: one event for each key that a
 * revision changed. It is replicated state, so a watch can resume at any node. Pure.
 *
 * Events are stored in blocks of bytes, each as `u32 length, event` (protocol/kv/events.ts). When
 * the blocks exceed the limit, the oldest is dropped. Block boundaries depend on the events alone,
 * so all members drop the same ones. Example, if a block held two events and the limit were three
 * (`b@2` is a change of the key b at revision 2):
 *
 *   operation                  sealed blocks   open block   firstRevision
 *   put a                                      a@1          1
 *   transaction: put b and c   [a@1 b@2]       c@2          1
 *   put a                                      c@2 a@3      3
 *
 * The last put drops the block with b@2. So revision 2 is incomplete, although c@2 is still stored.
 *
 * Watches and queries see more than this replicated part: the blocks that this node retains
 * (retention.ts), and the deleted keys (deletions.ts). Members differ in those two, so applying an
 * entry reads only the replicated part. A past read inside a transaction that writes therefore
 * reaches back only `history-size`, and all members agree on whether it fails as `compacted`.
 */

import { viewOf } from '../../../../base/pure/data-view.ts'
import { ByteReader, ByteWriter, MalformedError } from '../../../../protocol/bytes.ts'
import {
  eventTypeFrom,
  isInRange,
  type KeyRange,
  type KvEvent,
  type KvItem,
  skipItem,
  type WatchPosition,
  writeEventHead,
  writeItem,
} from '../../../../protocol/protocol.ts'
import { hashViewed, type Lanes, MultisetHash } from '../../hash.ts'
import { Clones } from '../clones.ts'
import { type Encoded, MARGIN_BYTES, type PackedItem } from '../packed-item.ts'
import { Deletions } from './deletions.ts'
import { blocksFrom, EventBlock, EventCursor } from './event-block.ts'
import { encodedBytesOf, LargeEvent, sharesValue, withValue } from './large-event.ts'
import { Retention } from './retention.ts'
import { SPARE_TIMES_MAX, SpareArrays } from './spare-arrays.ts'

/** Used when the cluster's settings name no limit. */
export const HISTORY_BYTES_MAX = 16 * 1024 * 1024
/** A block fits into one piece of a snapshot (pieces.ts). A larger event has a block of its own. */
const BLOCK_BYTES = 60 * 1024
const ROOM_STEP_BYTES = 256
const NOTHING = new Uint8Array(0)

const ALL_KEYS: KeyRange = { from: NOTHING, to: null }

/** The events that this node has, replicated or retained. */
export interface KnownEvents {
  /** The node has every event from this revision on. */
  readonly oldestRevision: number
  readonly deletions: Deletions
  /** Returns the blocks that have events at this revision or later, oldest first. */
  blocksFrom(revision: number): readonly EventBlock[]
}

/** The item that a change replaces. */
type Previous = KvItem & Pick<PackedItem, 'bytes' | 'lanes' | 'lanesIn' | 'writeTo'>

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
  /** @internal The size of `event`, if reading that would have to encode it first. */
  readonly eventBytes?: number
}

export class History implements KnownEvents {
  deletions: Deletions
  /** Invariant: it is at most `firstRevision`. */
  oldestRevision: number
  #retention = new Retention()
  /**
   * The sealed blocks of the replicated history, and for each the sum of the hashes of its items.
   */
  #blocks: EventBlock[]
  #blockHashes: Lanes[]
  #owner: object = {}
  /** In a clone, the token that the original got when the clone was made. Null in an original. */
  readonly #ownerOfOriginal: object | null = null
  readonly #clones: Clones
  readonly #spares = new SpareArrays(BLOCK_BYTES)
  /**
   * The arrays of those large values that the history shares with the map of items
   * (large-event.ts), and that were written after the last `freeze`. No long read (a query that
   * runs over many turns, on frozen data) can hold them.
   */
  #unfrozen = new WeakSet<ArrayBufferLike>()
  /** The block that takes the next event. It is empty after a large event. */
  #open: ByteWriter
  #openDeletedBytes = 0
  #viewed: { readonly room: Uint8Array; readonly view: DataView } | null = null
  #openHash: MultisetHash
  /** Invariant: it is the sum of the hashes of all items in `#blocks` and `#open`. */
  readonly #hash: MultisetHash
  /**
   * Invariant: it is the size of `#blocks` and `#open` together. An append leaves it above
   * `#bytesMax` only if one block is left.
   */
  #bytes: number
  #bytesMax: number
  /** Invariant: every event from this revision on is stored, in the order of the revisions. */
  #firstRevision: number
  #lastRevision: number

  /** Creates an empty history, or a clone of `from`, which copies only the open block. */
  constructor(from?: History) {
    this.#blocks = from === undefined ? [] : from.#blocks.slice()
    this.#blockHashes = from === undefined ? [] : from.#blockHashes.slice()
    this.deletions = from?.deletions.clone() ?? new Deletions(1)
    this.oldestRevision = from?.firstRevision ?? 1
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

  /** The oldest revision from which the replicated history is complete. */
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

  /**
   * Sets the size limit, which is equal on all members at the same index, and drops old blocks to
   * meet it. The block of the newest event is never dropped.
   */
  limit(bytesMax: number): void {
    this.#bytesMax = bytesMax
    this.#forget()
  }

  /** Drops all changes. The next one must have a higher revision than `revision`. */
  restart(revision: number): void {
    this.#retention = new Retention()
    this.deletions = new Deletions(revision + 1)
    this.oldestRevision = revision + 1
    this.#openDeletedBytes = 0
    this.#blockHashes = []
    this.#blocks = []
    this.#open = new ByteWriter()
    this.#openHash = new MultisetHash()
    this.#hash.remove(this.#hash.lanes)
    this.#bytes = 0
    this.#firstRevision = revision + 1
  }

  /**
   * Appends an event, and may drop old blocks. Returns the encoded item, which is valid until the
   * next change.
   */
  append(type: KvEvent['type'], item: KvItem, previous: Previous | null): Encoded {
    const itemBytes = encodedBytesOf(item)
    const bytes = 4 + 1 + itemBytes + (previous?.bytes ?? 0)
    if (this.#open.length + bytes > BLOCK_BYTES) this.#seal()
    const made =
      bytes > BLOCK_BYTES
        ? this.#appendLarge(type, item, previous)
        : this.#appendSmall(type, item, previous, bytes)
    if (type === 'delete') this.deletions.add(item.key, item.revision)
    this.#lastRevision = item.revision
    this.#bytes += bytes
    if (this.#bytes > this.#bytesMax) this.#forget()
    return made
  }

  #appendSmall(
    type: KvEvent['type'],
    item: KvItem,
    previous: Previous | null,
    bytes: number,
  ): Encoded {
    const open = this.#open
    const itemStart = writeEventHead(open.u32(bytes - 4), type)
    writeItem(open, item)
    const itemEnd = open.length
    previous?.writeTo(open)
    if (this.#viewed?.room !== open.room)
      this.#viewed = { room: open.room, view: viewOf(open.room) }
    const lanes = hashViewed(this.#viewed.view, itemStart, itemEnd)
    this.#count(lanes)
    if (previous !== null) this.#count(previous.lanesIn(this.#viewed.view, itemEnd))
    if (type === 'delete') this.#openDeletedBytes += bytes
    return { bytes: open.room, start: itemStart, end: itemEnd, lanes }
  }

  /**
   * Adds a block for this event alone. If its value is to be shared with the map of items, the item
   * is encoded into an array that the map takes over.
   */
  #appendLarge(type: KvEvent['type'], item: KvItem, previous: Previous | null): Encoded {
    const isGiven = sharesValue(item)
    const end = MARGIN_BYTES + encodedBytesOf(item)
    // Rounding up lets keys of different lengths reuse each other's arrays.
    const roomBytes = Math.ceil((end + MARGIN_BYTES) / ROOM_STEP_BYTES) * ROOM_STEP_BYTES
    const bytes = isGiven ? this.#spares.take(roomBytes) : new Uint8Array(end)
    if (isGiven) this.#unfrozen.add(bytes.buffer)
    writeItem(new ByteWriter(bytes.subarray(MARGIN_BYTES)), item)
    const lanes = hashViewed(viewOf(bytes), MARGIN_BYTES, end)
    this.#count(lanes)
    if (previous !== null) this.#count(previous.lanes)
    const stored = withValue(item, bytes.subarray(end - item.value.length, end))
    const large = new LargeEvent({ type, item: stored, previous })
    const block = new EventBlock(large.stub, item.revision, large)
    this.#push(block, type === 'delete' ? block.sizeBytes : 0)
    return { bytes, start: MARGIN_BYTES, end, lanes, isGiven }
  }

  #count(lanes: Lanes): void {
    this.#openHash.add(lanes)
    this.#hash.add(lanes)
  }

  /** Advances the clock by which retained blocks expire. */
  tick(elapsedMs: number, memoryShare = 1): void {
    this.#retention.memoryShare = memoryShare
    this.#retention.tick(elapsedMs, this.#bytesMax)
    this.#spares.tick(elapsedMs)
    this.#trimRetained()
  }

  /** Records that a client pages through a list, so that this node retains more (retention.ts). */
  paged(): void {
    this.#retention.paged()
  }

  /**
   * Returns all changes from this revision on, oldest first, or null if the replicated history has
   * dropped some of them.
   */
  from(revision: number): Iterable<Change> | null {
    return revision < this.#firstRevision
      ? null
      : this.changesIn(ALL_KEYS, { from: revision, skip: 0 })
  }

  /**
   * Yields the range's changes that this node has from the position on, oldest first. The history
   * must not change while they are read. Blocks outside the range are skipped, but if every block
   * has keys on both sides of the range, one call scans the whole history.
   */
  *changesIn(range: KeyRange, { from, skip }: WatchPosition): Generator<Change> {
    const blocks = this.blocksFrom(from)
    let left = skip
    for (const block of blocks) {
      // `mayTouch` scans a block to build its *outline*, a summary with its lowest and highest key,
      // which pays off only if reused. Skip it for an up-to-date watch, which reads at most two
      // blocks.
      if (blocks.length > 2 && !block.mayTouch(range)) continue
      if (left > 0 && block.lastRevision === from) {
        const { lowestKey, highestKey, firstRevision, count } = block.outline()
        const isInside = isInRange(lowestKey, range) && isInRange(highestKey, range)
        if (isInside && firstRevision === from && count <= left) {
          block.readMs = this.#retention.nowMs
          left -= count
          continue
        }
      }
      for (const events = new EventCursor(block.bytes); events.nextIn(range, from);) {
        const { revision } = events
        block.readMs = this.#retention.nowMs
        if (revision === from && left > 0) left--
        else
          yield block.large ?? {
            revision,
            key: events.key,
            event: events.event,
            alone: events.alone,
          }
      }
    }
  }

  blocksFrom(revision: number): EventBlock[] {
    const replicated = blocksFrom(this.#blocks, revision)
    const blocks = blocksFrom(this.#retention.blocks, revision).concat(replicated)
    if (this.#open.length > 0 && this.#lastRevision >= revision) {
      blocks.push(new EventBlock(this.#open.since(0), this.#lastRevision))
    }
    return blocks
  }

  /**
   * Returns the events from this revision on as they are now. `keptBytes` is the size of those that
   * the node has dropped since.
   */
  freeze(revision: number): KnownEvents & { keptBytes(): number } {
    const blocks = this.blocksFrom(revision)
    for (const block of blocks) block.isFrozen = true
    this.#unfrozen = new WeakSet()
    const open = this.#open.length > 0 ? blocks.at(-1) : undefined
    open?.moveTo(open.bytes.slice())
    return {
      oldestRevision: this.oldestRevision,
      // Shared without a copy: deletions that are added later have higher revisions than any that
      // the frozen read looks up.
      deletions: this.deletions,
      blocksFrom: (from) => blocksFrom(blocks, from),
      keptBytes: () =>
        blocks
          .filter(({ lastRevision }) => lastRevision < this.oldestRevision)
          .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
    }
  }

  /** Seals the open block, and begins one that can hold at least `nextBytes`. */
  #seal(nextBytes = 0): void {
    if (this.#open.length === 0) return
    this.#push(new EventBlock(this.#open.since(0), this.#lastRevision), this.#openDeletedBytes)
    this.#openDeletedBytes = 0
    this.#open = new ByteWriter(this.#spares.take(Math.max(BLOCK_BYTES, nextBytes)))
  }

  /** Adds a sealed block, whose items are those counted in `#openHash`. */
  #push(block: EventBlock, deletedBytes: number): void {
    block.owner = this.#owner
    block.deletedBytes = deletedBytes
    // A range delete can fill thousands of blocks. Computing their outlines here, while the delete
    // runs in slices, spares the first watch a long scan.
    if (deletedBytes === block.sizeBytes) block.outline()
    this.#blocks.push(block)
    this.#blockHashes.push(this.#openHash.lanes)
    this.#openHash = new MultisetHash()
  }

  #forget(): void {
    const blocksMin = this.#open.length === 0 ? 1 : 0
    while (this.#bytes > this.#bytesMax && this.#blocks.length > blocksMin) {
      const block = this.#blocks.shift() as EventBlock
      this.#bytes -= block.sizeBytes
      this.#hash.remove(this.#blockHashes.shift() as Lanes)
      // The next block may begin with the rest of this revision, and a transaction is seen whole or
      // not at all.
      this.#firstRevision = block.lastRevision + 1
      if (this.#clones.has(this)) this.oldestRevision = this.#firstRevision
      else this.#retain(block)
    }
    this.#trimRetained()
  }

  #retain(block: EventBlock): void {
    const { bytes } = block
    if (block.owner === this.#owner || this.#clones.isEmpty) block.owner = null
    // Retention counts only the events, so a block with much unused space moves into an array of
    // the exact size.
    if (!block.isFrozen && bytes.buffer.byteLength > bytes.length * SPARE_TIMES_MAX) {
      block.moveTo(bytes.slice())
      this.#spares.add(bytes)
    }
    this.#retention.add(block)
  }

  /**
   * Drops the surplus retained blocks, and keeps some of their arrays for reuse. Clones that share
   * such a block get a copy (clones.ts).
   */
  #trimRetained(): void {
    for (;;) {
      const block = this.#retention.takeSurplus(this.#bytesMax)
      if (block === null) return
      this.oldestRevision = block.lastRevision + 1
      if (block.large === null) this.#spareBlock(block)
      else this.#sparePrevious(block.large)
    }
  }

  #spareBlock(block: EventBlock): void {
    const { bytes, owner, isFrozen } = block
    if (!this.#spares.hasRoom || isFrozen || bytes.buffer.byteLength < BLOCK_BYTES) return
    const isInClone = owner !== null && owner !== this.#owner && !this.#clones.isEmpty
    if (isInClone) block.moveTo(this.#clones.copyOf(bytes))
    this.#spares.add(bytes)
  }

  /**
   * Reuses the array of the value that a dropped event had replaced, if possible. That value has
   * left the map of items, and the event that wrote it was dropped earlier. So only a clone or a
   * long read can still hold it.
   */
  #sparePrevious({ previous }: LargeEvent): void {
    if (previous === null || !this.#clones.isEmpty) return
    if (this.#unfrozen.delete(previous.value.buffer)) this.#spares.add(previous.value)
  }

  // --- snapshots ---------------------------------------------------------------------------------

  /**
   * Yields the blocks of a clone that does not change, for `read`. Each is valid until the next
   * one, or until the original changes. `isLastUse` promises that the clone is not read again, so
   * the original need not copy the blocks that were already yielded.
   */
  *pieces(isLastUse = false): Generator<Uint8Array> {
    let room: Uint8Array = NOTHING
    for (const block of this.#blocks) {
      const encoded = block.large?.blockIn(room)
      if (encoded !== undefined) room = new Uint8Array(encoded.buffer)
      yield encoded ?? block.bytes
      if (isLastUse && this.#clones.count === 1) block.owner = this.#ownerOfOriginal ?? block.owner
    }
    if (this.#open.length > 0) yield this.#open.since(0)
  }

  /**
   * Reads the next block of a snapshot. Without `isKept` it is only validated and hashed. Throws
   * MalformedError.
   */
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
    this.oldestRevision = firstRevision
    this.#bytesMax = bytesMax
  }
}
