/**
 * Records what the map of items (packed-items.ts) has changed since its last clone was made, so
 * that the clone can rebuild the blocks that it shared with the map. A block is a byte array of
 * sorted items (block.ts). While a snapshot is written, random puts change every block but few of
 * its items, so copying each changed block would double the memory of the state. Pure.
 *
 * A record holds one item as it was before a change. Records are stored in chunks of 64 KiB. Those
 * of one block are a linked list, the newest first:
 *   i32 chunk and u16 offset of the next record, u16 index in the block, u16 length of the item (0: absent),
 *   u8 whether the change leaves an item there, item
 */
import { invariant } from '../../../base/pure/assert.ts'
import type { Block, Content, Past } from './block.ts'
import type { Clones } from './clones.ts'

const CHUNK_BYTES = 64 * 1024
const HEADER_BYTES = 4 + 2 + 2 + 2 + 1
/**
 * A block whose records exceed this many bytes is copied instead, so that a hot or large item does
 * not fill the log.
 */
const BLOCK_RECORD_BYTES_MAX = 8 * 1024
const NONE = -1

interface Chunk {
  readonly bytes: Uint8Array
  readonly view: DataView
}

export class UndoLog {
  readonly #clones: Clones
  /** The undo records of each block that `takeOver` has returned. */
  readonly #undos = new Map<Block, BlockUndo>()
  readonly #chunks: Chunk[] = []
  /** The number of bytes used in the last chunk. */
  #usedBytes = CHUNK_BYTES

  constructor(clones: Clones) {
    this.#clones = clones
  }

  /**
   * Returns a new block, owned by this log, that takes over the memory of `shared`. The map may
   * change it, and clones rebuild `shared` by undoing.
   */
  takeOver(shared: Block): Block {
    invariant(shared.past === null, 'a block hands its memory over only once')
    const newer = shared.handOver(this)
    const undo = new BlockUndo(newer, this.#chunks)
    this.#undos.set(newer, undo)
    shared.past = undo
    return newer
  }

  /**
   * Records the item at index `at` before it is resized from `before` to `after` bytes
   * (Block.resize), if this block's changes are being recorded.
   */
  note(block: Block, at: number, before: number, after: number): void {
    const undo = this.#undos.get(block)
    if (undo === undefined || !undo.isOpen) return
    const length = HEADER_BYTES + before
    undo.recordBytes += length
    if (undo.recordBytes > BLOCK_RECORD_BYTES_MAX) {
      undo.copy = { bytes: this.#clones.copyOf(block.bytes), used: block.used, count: block.count }
      undo.isOpen = false
      return
    }
    if (this.#usedBytes + length > CHUNK_BYTES) this.#addChunk()
    const { bytes, view } = this.#chunks.at(-1) as Chunk
    const offset = this.#usedBytes
    view.setInt32(offset, undo.chunk)
    view.setUint16(offset + 4, undo.offset)
    view.setUint16(offset + 6, at)
    view.setUint16(offset + 8, before)
    view.setUint8(offset + 10, after === 0 ? 0 : 1)
    const start = block.startOf(at)
    bytes.set(block.bytes.subarray(start, start + before), offset + HEADER_BYTES)
    undo.chunk = this.#chunks.length - 1
    undo.offset = offset
    this.#usedBytes += length
  }

  /** Drops all records. Call it when the last clone is released. */
  clear(): void {
    this.#undos.clear()
    this.#chunks.length = 0
  }

  #addChunk(): void {
    const bytes = this.#clones.roomFor(CHUNK_BYTES)
    this.#chunks.push({ bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.length) })
    this.#usedBytes = 0
  }
}

/**
 * Rebuilds a block as the clones knew it: copies the newer block, which the map has changed since,
 * and undoes the recorded changes.
 */
class BlockUndo implements Past {
  readonly #newer: Block
  readonly #chunks: readonly Chunk[]
  /** Whether changes of the newer block are still recorded. */
  isOpen = true
  /**
   * A copy of the newer block as of the last record. It is made when the records outgrow
   * BLOCK_RECORD_BYTES_MAX.
   */
  copy: Content | null = null
  /** The chunk and offset of the newest record. */
  chunk = NONE
  offset = 0
  recordBytes = 0

  constructor(newer: Block, chunks: readonly Chunk[]) {
    this.#newer = newer
    this.#chunks = chunks
  }

  rebuild(into: Block): void {
    // If the map was cloned again, the newer block has handed its memory on too, and must be
    // rebuilt first.
    if (this.copy === null && this.#newer.past !== null) this.#newer.past.rebuild(into)
    else into.load(this.copy ?? this.#newer)
    for (let { chunk, offset } = this; chunk !== NONE;) {
      const { bytes, view } = this.#chunks[chunk] as Chunk
      const at = view.getUint16(offset + 6)
      const before = view.getUint16(offset + 8)
      into.resize(at, view.getUint8(offset + 10) === 0 ? 0 : into.sizeAt(at), before)
      const from = offset + HEADER_BYTES
      into.bytes.set(bytes.subarray(from, from + before), into.startOf(at))
      chunk = view.getInt32(offset)
      offset = view.getUint16(offset + 4)
    }
  }

  forget(): void {
    this.isOpen = false
  }
}
