/**
 * The last changes of the key-value machine, in order, for watches: one event for each key that a revision changed. Part of the
 * replicated state, so that a watch can go on at any node where another one stopped. Pure.
 *
 * Events lie in blocks of bytes, each as `u32 length, event` (protocol/kv/events.ts). When all blocks together pass the limit, the
 * oldest one goes. Where a block ends depends on the events alone, so that all members forget the same ones.
 */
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
import { hashViewed, type Lanes, MultisetHash, viewOf } from '../hash.ts'
import { Clones } from './clones.ts'
import type { Encoded, PackedItem } from './packed-item.ts'

/** Used when the cluster's settings name no limit. */
export const HISTORY_BYTES_MAX = 16 * 1024 * 1024
/** A block fits into one piece of a snapshot (pieces.ts). A larger event has a block of its own. */
const BLOCK_BYTES = 60 * 1024
/** A much larger spare would take memory that the limit does not count. */
const SPARE_TIMES_MAX = 1.25
const NOTHING = new Uint8Array(0)

/** Its content never changes while a history holds it. */
interface Block {
  bytes: Uint8Array
  /** The sum of the hashes of its items. */
  readonly lanes: Lanes
  readonly lastRevision: number
  /** No clone shares a block that has the present token of its history. */
  owner: object
}

/** The item that a change replaces. */
type Previous = Pick<PackedItem, 'bytes' | 'lanesIn' | 'writeTo'>

/** One event as it lies in the history: views, valid until the next change. */
export interface Change {
  /** All changes of one transaction have the same. */
  readonly revision: number
  /** The key that was put or deleted. */
  readonly key: Uint8Array
  /** An encoded KvEvent with what was there before. */
  readonly event: Uint8Array
  /** The same without it. */
  readonly alone: Uint8Array
}

export class History {
  #blocks: Block[]
  #owner: object = {}
  /** Of a clone: the token that its original got then. */
  readonly #ownerOfOriginal: object | null = null
  readonly #clones: Clones
  /** A forgotten block, to write the next one into: new memory would cost more than all the rest. */
  #spare: Uint8Array | null = null
  /** The newest block, which takes the next event. */
  #open: ByteWriter
  #viewed: { readonly room: Uint8Array; readonly view: DataView } | null = null
  #openHash: MultisetHash
  /** Over all items in all blocks. */
  readonly #hash: MultisetHash
  #bytes: number
  #bytesMax: number
  #firstRevision: number
  #lastRevision: number

  /** An empty history, or the clone of another, which copies one block. */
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

  /** This clone is not used any more. */
  release(): void {
    this.#clones.remove(this)
    this.#blocks = []
  }

  /** All changes from this revision on are here. */
  get firstRevision(): number {
    return this.#firstRevision
  }

  get bytesMax(): number {
    return this.#bytesMax
  }

  /** Of all events. */
  get bytes(): number {
    return this.#bytes
  }

  get hash(): Lanes {
    return this.#hash.lanes
  }

  /** Equal on all members at the same index. The newest block stays in any case. */
  limit(bytesMax: number): void {
    this.#bytesMax = bytesMax
    this.#forget()
  }

  /** Forgets all changes. The next one has a higher revision than `revision`. */
  restart(revision: number): void {
    this.#blocks = []
    this.#open = new ByteWriter()
    this.#openHash = new MultisetHash()
    this.#hash.remove(this.#hash.lanes)
    this.#bytes = 0
    this.#firstRevision = revision + 1
  }

  /** Returns the encoded item, which is valid until the next change. */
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

  /** All changes from this revision on, the oldest first; null: some of them are forgotten. The history must not change while they are read. */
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
   * Shows `found` each change in the range from this revision on, the oldest first, with a function for the item before it. None of them is
   * forgotten. Returns how many events it has looked at.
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

  /** The events from this revision on, block by block. */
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

  /** Begins a block that has room for at least `nextBytes`. */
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

  /** The memory of a forgotten block, for the next one. Clones that share the block get a copy (clones.ts). */
  #roomOf(block: Block): Uint8Array | null {
    const { bytes, owner } = block
    if (this.#clones.has(this)) return null
    if (owner !== this.#owner && !this.#clones.isEmpty) block.bytes = this.#clones.copyOf(bytes)
    return new Uint8Array(bytes.buffer)
  }

  // --- snapshots ------------------------------------------------------------------------------------------------

  /**
   * The blocks, for `read`. Called on a clone that does not change. Each is valid until the original changes. `isLastUse`: the original
   * need not copy the blocks that were given.
   */
  *pieces(isLastUse = false): Generator<Uint8Array> {
    for (const block of this.#blocks) {
      yield block.bytes
      if (isLastUse && this.#clones.count === 1) block.owner = this.#ownerOfOriginal ?? block.owner
    }
    if (this.#open.length > 0) yield this.#open.since(0)
  }

  /** Takes the next block, and copies it, unless it is only checked. Throws MalformedError. */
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
        throw new MalformedError('an event contradicts itself or the one before it')
      }
      this.#lastRevision = revision
      const itemEnd = reader.at
      const hasPrevious = itemEnd < end
      if (hasPrevious) skipItem(reader)
      if (reader.at !== end) throw new MalformedError(`an event does not have ${eventBytes} bytes`)
      this.#count(hashViewed(view, itemStart, itemEnd))
      if (hasPrevious) this.#count(hashViewed(view, itemEnd, end))
    }
    if (isKept) this.#open.raw(block)
    this.#bytes += block.length
  }

  /** All blocks were read. Throws MalformedError. */
  readEnd({ bytesMax, firstRevision }: Pick<History, 'bytesMax' | 'firstRevision'>): void {
    const isBehind = this.#bytes > 0 && firstRevision > this.#lastRevision + 1
    if (firstRevision < 1 || isBehind) throw new MalformedError('the history begins behind its end')
    this.#firstRevision = firstRevision
    this.#bytesMax = bytesMax
  }
}

/**
 * Where the first event of `revision` or a later one lies. Watches ask for the newest events in every turn, so the others are passed over
 * without a look at more than their length (u32) and, behind their type (u8), their revision (u64).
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
