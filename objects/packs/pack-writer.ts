/**
 * Makes all changes to the packs of one store: appends, erasures, indexes and deletions.
 *
 * A *pack* is a file that holds many small chunks, each as one *record* (docs/internals/packs.md).
 * The *table* lists the live records in memory (pack-table.ts).
 */
import { invariant } from '../../base/pure/assert.ts'
import { Semaphore } from '../../base/semaphore.ts'
import type { WatchedDisk } from '../chunks/watched-disk.ts'
import type { FileEdit, RoomClaim } from '../host.ts'
import {
  BLOCK_BYTES,
  BLOCKS_MAX,
  type Blocks,
  blockCountOf,
  blocksOf,
  encodeIndex,
  encodeRecord,
  INDEX_BLOCKS,
  type PackedChunk,
  RECORDS_MAX,
  zeroBlocks,
} from './format.ts'
import type { PackReader } from './pack-reader.ts'
import type { Pack, Place } from './pack-table.ts'

type Disk = Pick<WatchedDisk, 'write' | 'edit' | 'remove'>

export interface NewRecord extends PackedChunk {
  /** The record that this one replaces in a compaction. It may be deleted meanwhile. */
  readonly from?: Place
}

interface Batch {
  readonly records: NewRecord[]
  blocks: number
  readonly synced: Promise<void>
}

/**
 * The limits of a batch. They are low, because a sync of the Raft log on the same disk has to wait
 * for the batch's bytes.
 */
const BATCH = { recordsMax: 128, blocksMax: 1024 }

export class PackWriter {
  readonly reader: PackReader
  readonly #disk: Disk
  readonly #newId: () => string
  /** It guards `#open`, so a pack that is not open has no append in flight. */
  readonly #appends = new Semaphore(1)
  readonly #gathering = new Map<RoomClaim, Batch>()
  readonly #calls = new Set<Promise<void>>()
  #open: Pack | null = null
  /** The number of records that have been appended to the open pack. */
  #appended = 0
  #isStopped = false

  constructor(reader: PackReader, disk: Disk, newId: () => string) {
    this.reader = reader
    this.#disk = disk
    this.#newId = newId
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  isOpen(pack: Pack): boolean {
    return pack === this.#open
  }

  /** Resolves when the record is synced, and has replaced any other of its name. */
  append(record: NewRecord, claim: RoomClaim): Promise<void> {
    const batch = this.#gathering.get(claim) ?? this.#newBatch(claim)
    batch.blocks += blockCountOf(record.size)
    if (batch.records.push(record) >= BATCH.recordsMax || batch.blocks >= BATCH.blocksMax)
      this.#gathering.delete(claim)
    return batch.synced
  }

  /** Stops appending to the pack. Later records go to another one. */
  close(pack: Pack): Promise<void> {
    return this.#appends.run(async () => {
      if (this.isOpen(pack)) this.#open = null
    })
  }

  isSettled(pack: Pack): boolean {
    return pack.unerased.length === 0 && (pack.isIndexed || pack.isDoubted || this.isOpen(pack))
  }

  /** Makes the file agree with the table. Calls must not overlap. */
  async settle(pack: Pack): Promise<void> {
    await this.reader.confirmScan(pack)
    const unerased = [...pack.unerased]
    if (pack.isDoubted || this.isOpen(pack)) await this.#edit(pack, { writes: zerosFor(unerased) })
    else if (pack.liveBlocks === 0) {
      await this.#call(() => this.#disk.remove(this.reader.pathOf(pack)))
      this.reader.table.removePack(pack)
    } else {
      const { places } = pack
      const { end } = blocksOf(places.at(-1) as Place)
      const writes = zerosFor(unerased.filter(({ start }) => start < end))
      await this.#edit(pack, { length: end * BLOCK_BYTES, writes })
      pack.blocks = end
      // The index is written after the erasure. In the other order, a crash in between would leave
      // a record that no index lists, and that nothing would ever erase.
      await this.#edit(pack, { writes: [{ at: 0, pieces: [encodeIndex(pack.id, places)] }] })
      pack.isIndexed = pack.unerased.length === unerased.length
    }
    pack.unerased.splice(0, unerased.length)
  }

  /** Resolves when this writer no longer touches the disk. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.allSettled(this.#calls)
  }

  #newBatch(claim: RoomClaim): Batch {
    const write = (): Promise<void> => {
      if (this.#gathering.get(claim) === batch) this.#gathering.delete(claim)
      // The open pack may have been deleted by hand.
      return this.#write(batch, claim).catch((error: NodeJS.ErrnoException) =>
        error.code === 'ENOENT' ? this.#write(batch, claim) : Promise.reject(error),
      )
    }
    // The delay lets the records that arrived together share a write even on an idle disk.
    const synced = Promise.resolve().then(() => this.#appends.run(write))
    const batch: Batch = { records: [], blocks: 0, synced }
    this.#gathering.set(claim, batch)
    return batch
  }

  async #write({ records, blocks }: Batch, claim: RoomClaim): Promise<void> {
    const { table } = this.reader
    const open = this.#open
    const fits =
      open !== null &&
      open.blocks + blocks <= BLOCKS_MAX &&
      this.#appended + records.length <= RECORDS_MAX
    const pack = fits ? open : table.addPack(this.#newId())
    const at = pack.blocks * BLOCK_BYTES
    this.#open = pack
    this.#appended = (fits ? this.#appended : 0) + records.length
    const pieces = zeroBlocks(fits ? 0 : INDEX_BLOCKS)
    let end = pack.blocks
    const placed = records.map((record) => {
      const { name, size, from } = record
      const entry = { name, size, block: end, from }
      pieces.push(...encodeRecord(pack.id, entry.block, record))
      end = blocksOf(entry).end
      return entry
    })
    invariant(end <= BLOCKS_MAX, 'a scan must reach the end of each pack')
    try {
      if (fits) await this.#edit(pack, { writes: [{ at, pieces }], claim })
      else await this.#call(() => this.#disk.write(this.reader.pathOf(pack), pieces, claim))
    } catch (error) {
      // After a failed sync, the page cache may show records that will never reach the disk, so
      // they are cut off.
      if (fits) await this.#edit(pack, { length: at, writes: [] }).catch(() => {})
      this.#open = null
      throw error
    }
    pack.blocks = end
    for (const entry of placed) {
      if (entry.from !== undefined && !table.isCurrent(entry.from)) pack.discard(entry)
      else {
        table.delete(entry.name)
        table.add(pack, entry)
      }
    }
  }

  #edit(pack: Pack, edit: FileEdit): Promise<void> {
    return this.#call(() => this.#disk.edit(this.reader.pathOf(pack), edit))
  }

  #call(start: () => Promise<void>): Promise<void> {
    if (this.#isStopped) return Promise.reject(new Error('the packs are being read again'))
    const call = start().finally(() => this.#calls.delete(call))
    this.#calls.add(call)
    return call
  }
}

/** Neighbouring blocks share a write. */
function zerosFor(spans: readonly Blocks[]): FileEdit['writes'] {
  const joined: { start: number; end: number }[] = []
  for (const span of spans.toSorted((a, b) => a.start - b.start)) {
    const last = joined.at(-1)
    if (last?.end === span.start) last.end = span.end
    else joined.push({ ...span })
  }
  return joined.map(({ start, end }) => ({
    at: start * BLOCK_BYTES,
    pieces: zeroBlocks(end - start),
  }))
}
