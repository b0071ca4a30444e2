/**
 * Rebuilds the log from the batches of the segments, in order, and refuses a batch that does not
 * continue the previous one. A batch may hold a *base*: the last entry of a snapshot that replaces
 * all earlier entries. The replay does no I/O; paths serve for messages and batch locations.
 * Payloads are views of their segment's buffer: once they are applied, the allocator returns one
 * large buffer to the operating system, which it would not do with thousands of small copies.
 */
import { mark } from '../../../base/pure/marks.ts'
import { StorageError } from '../../../directory/storage-error.ts'
import type { Entry, EntryId, HardState, Index } from '../../raft/types.ts'
import { BatchLocations } from './batch-locations.ts'
import {
  decodeRecord,
  type LogRecord,
  type RecordHeader,
  recordSeed,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  storageSeed,
} from './segment.ts'

export interface SegmentRead {
  /** The offset after the last record that was read. */
  readonly at: number
  readonly last: LogRecord | null
  /**
   * The highest index of any entry in the segment that a later base has not dropped; 0 for none.
   */
  readonly lastIndex: Index
}

export class Replay {
  hardState: HardState | null = null
  readonly batches = new BatchLocations()
  sequence = 0
  previous: number
  #base: EntryId = { term: 0, index: 0 }
  #entries: Entry[] = []
  /** The index of the first of `#entries`. Invariant: `#entries[i].index` is `#firstIndex + i`. */
  #firstIndex: Index = 1
  /**
   * The last entry before the oldest remaining segment; null when no segment was removed, or a base
   * has replaced the log since. Entries up to it were compacted. A remaining batch may still begin
   * at or before its index, if it replaced entries that were not yet committed at the time.
   */
  #compacted: EntryId | null = null
  #begun = false
  #baseIn: string | null = null

  constructor(storageId: string) {
    this.previous = storageSeed(storageId)
  }

  /**
   * The path of the segment that holds the newest base, or null. Everything before that base is
   * dropped.
   */
  get baseIn(): string | null {
    return this.#baseIn
  }

  /**
   * Applies the records of one segment, and stops at the first one that is incomplete or does not
   * have the next sequence number.
   */
  segment(
    path: string,
    bytes: Uint8Array,
    header: SegmentHeader,
    seed = recordSeed(header.storageId, header.number),
  ): SegmentRead {
    if (!this.#begun && header.number > 1) this.#beginAt(path, bytes, seed)
    this.#begun = true
    let at = SEGMENT_HEADER_BYTES
    let last: LogRecord | null = null
    let lastIndex = 0
    for (;;) {
      const decoded = decodeRecord(bytes, at, seed)
      const found: RecordHeader | null = decoded.ok ? decoded.record : decoded.header
      if (found?.sequence !== this.sequence + 1) break
      if (found.previous !== this.previous) {
        throw corrupt(path, at, `batch ${found.sequence} does not continue the batch before it`)
      }
      if (!decoded.ok) break
      const { record } = decoded
      this.#checkStart(path, record, last === null)
      this.#apply(path, seed, record)
      if (record.base !== null) lastIndex = 0
      lastIndex = Math.max(lastIndex, record.entries.at(-1)?.index ?? 0)
      last = record
      at = record.end
    }
    return { at, last, lastIndex }
  }

  /** Returns the contents of the log. Call it after the last segment. */
  result(lastPath: string): { base: EntryId; entries: Entry[] } {
    const compacted = this.#compacted
    if (compacted === null || this.#firstIndex > compacted.index) {
      return { base: this.#base, entries: this.#entries }
    }
    // The remaining batches rewrote the log from at or before `compacted.index`, so
    // `compacted.term` may be stale: take the base from the rewritten entry. That entry must exist,
    // because its index was committed when the earlier segments were removed.
    mark('recovery: compacted entries had been rewritten before')
    const position = compacted.index - this.#firstIndex
    const own = this.#entries[position]
    if (own === undefined) {
      throw corrupt(
        lastPath,
        0,
        `the log ends before entry ${compacted.index}, which was compacted`,
      )
    }
    const base = { term: own.term, index: own.index }
    return { base, entries: this.#entries.slice(position + 1) }
  }

  /**
   * Starts the replay at a segment whose predecessors were removed. They were removed only after
   * its first batch was durable, so that batch must be intact.
   */
  #beginAt(path: string, bytes: Uint8Array, seed: number): void {
    const at = SEGMENT_HEADER_BYTES
    const decoded = decodeRecord(bytes, at, seed)
    if (!decoded.ok || decoded.record.start === null) {
      throw corrupt(path, at, 'the log begins here, and its first batch is damaged')
    }
    const { sequence, previous, start } = decoded.record
    this.sequence = sequence - 1
    this.previous = previous
    this.#base = this.#compacted = start
    this.#firstIndex = start.index + 1
  }

  /**
   * Only the first batch of a segment has a `start`, which must name the log's last entry so far.
   * The checksum is right, so a wrong `start` is a bug of the writer, and the log is refused.
   */
  #checkStart(path: string, { start, at, sequence }: LogRecord, isWanted: boolean): void {
    if ((start !== null) !== isWanted) {
      throw corrupt(
        path,
        at,
        `batch ${sequence} ${isWanted ? 'does not say' : 'says'} where it begins`,
      )
    }
    if (start === null) return
    const own = this.#entries.at(-1) ?? this.#base
    if (start.term !== own.term || start.index !== own.index) {
      throw corrupt(
        path,
        at,
        `batch ${sequence} must follow entry ${own.index} of term ${own.term}, but follows entry ${start.index} of term ${start.term}`,
      )
    }
  }

  #apply(path: string, seed: number, record: LogRecord): void {
    if (record.base !== null) {
      mark('recovery: the log begins with a base')
      this.#base = record.base
      this.#firstIndex = record.base.index + 1
      this.#entries = []
      this.#compacted = null
      this.#baseIn = path
      this.batches.clear()
    }
    const [first] = record.entries
    if (first !== undefined) {
      if (this.#compacted !== null && first.index < this.#firstIndex) {
        this.#firstIndex = first.index
        this.#entries = []
      }
      const kept = first.index - this.#firstIndex
      if (kept < 0 || kept > this.#entries.length) {
        throw corrupt(path, record.at, `batch ${record.sequence} leaves a gap in the log`)
      }
      this.#entries.length = kept
      for (const entry of record.entries) this.#entries.push(entry)
      const { at, end, entries } = record
      const lastIndex = first.index + entries.length - 1
      this.batches.add({ path, seed, at, end, firstIndex: first.index, lastIndex })
    }
    if (record.hardState !== null) this.hardState = record.hardState
    this.sequence = record.sequence
    this.previous = record.checksum
  }
}

export function corrupt(path: string, offset: number, what: string): StorageError {
  mark('recovery: a damaged log is refused')
  return new StorageError(
    'corrupt-log',
    `The log is damaged at byte ${offset} of ${path}: ${what}. Acknowledged entries may be lost, so this node does not start.`,
    { path, offset },
  )
}
