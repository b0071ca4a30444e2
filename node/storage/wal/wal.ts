/**
 * The write-ahead log: LogStorage over preallocated segments, with one write and one fdatasync per
 * batch. It is driven by callbacks alone, so that the simulator can stand in for disk and time. It
 * must never report a batch durable before its fsync, never retry a failed fsync, and never let a
 * batch that failed on a full disk replace a later one at recovery.
 */

import { invariant } from '../../../base/pure/assert.ts'
import { mark } from '../../../base/pure/marks.ts'
import type { Disk, DiskFile } from '../../../directory/disk.ts'
import type { StorageError } from '../../../directory/storage-error.ts'
import type { Entry, EntryId, HardState, Index } from '../../raft/types.ts'
import {
  checkSave,
  type EntriesRead,
  type LogRange,
  type LogStorage,
  type Recovered,
  type Save,
} from '../storage.ts'
import type { BatchLocations } from './batch-locations.ts'
import { type RecoveredLog, recoverLog, type SegmentLocation } from './recovery.ts'
import {
  type EncodedRecord,
  encodeRecord,
  encodeSegmentHeader,
  FORMAT_VERSION,
  RECORD_HEADER_BYTES,
  recordBytes,
  recordSeed,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  segmentName,
} from './segment.ts'

export const SEGMENT_BYTES_DEFAULT = 16 << 20
const SEGMENT_BYTES_MIN = 2 * SEGMENT_HEADER_BYTES
/**
 * The next segment is allocated when this fraction of the active one is used: early enough to be
 * ready, while an idle node allocates none.
 */
const PREALLOCATE_AT = 1 / 4
/**
 * Compacted segments are reused until there are this many spares (segments that are ready for
 * writing), because that costs less disk I/O than new files. The others are removed.
 */
const REUSED_MAX = 16
/** Batches up to this size share one buffer; a larger one gets its own, which is not kept. */
const KEPT_BUFFER_BYTES = 1 << 20

export interface WalOptions {
  readonly disk: Disk
  /** Holds the segments and nothing else. */
  readonly directory: string
  /** 32 lower-case hex digits, as in the identity. */
  readonly storageId: string
  /** The size of new segments: at least 8 KiB, by default 16 MiB. */
  readonly segmentBytes?: number
}

/**
 * Opens a log and recovers it; throws StorageError `corrupt-log`, `storage-lost`, `disk-full` or
 * `io`. A log without a single batch is `storage-lost` unless `create` says that the identity is
 * blank and nothing can have been saved.
 */
export function openWal(options: WalOptions & { readonly create?: boolean }): LogStorage {
  const { disk, directory, storageId } = options
  const mayBeEmpty = options.create === true
  const recovered = recoverLog(disk, directory, { storageId, mayBeEmpty })
  if (mayBeEmpty) disk.makeDirectory(directory)
  return new Wal(options, recovered)
}

/**
 * Starts an empty log and removes the files of an earlier attempt (F6). The identity must not
 * record a log yet: a founder saves the first batch, waits for `done`, and only then binds its
 * identity.
 */
export function createWal(options: WalOptions): LogStorage {
  options.disk.remove(options.directory)
  return openWal({ ...options, create: true })
}

interface Segment extends SegmentLocation {
  readonly file: DiskFile
  /** The offset for the next batch. Invariant: all batches before it are durable. */
  position: number
  lastIndex: Index
}

interface PendingSave {
  readonly batch: Save
  readonly record: EncodedRecord
  readonly seed: number
  /**
   * Whether the batch is the first of the next segment, instead of being appended to the active
   * one.
   */
  readonly startsSegment: boolean
  readonly done: (error: StorageError | null) => void
  readonly progress: () => void
}

class Wal implements LogStorage {
  readonly recovered: Recovered & { readonly entries: Entry[] }
  readonly #batches: BatchLocations
  readonly #disk: Disk
  readonly #directory: string
  readonly #storageId: string
  readonly #segmentBytes: number
  /**
   * The encoding buffer that batches share. Invariant: it does not change while a save is pending.
   */
  #kept = new Uint8Array(1 << 12)
  /** Caches the checksum seed of the segment that took the last batch. */
  #seed = { number: 0, seed: 0 }

  /**
   * The full segments, oldest first. Invariant: the numbers of `#old`, `#active` and `#spares` are
   * consecutive in this order.
   */
  readonly #old: SegmentLocation[]
  /** The segment that holds the last durable batch. It is null only before the first batch. */
  #active: Segment | null
  /**
   * The preallocated segments, in the order of their use. Invariant: none holds a batch that was
   * reported durable.
   */
  readonly #spares: Segment[]
  /**
   * Whether a segment is being created, removed or prepared for reuse. Invariant: only one at a
   * time is, so their numbers have no gaps.
   */
  #isTending = false
  /**
   * Whether the disk was too full for the next segment. The allocation is retried only when a batch
   * needs it, not at every save.
   */
  #noRoomAhead = false
  /**
   * Whether the disk was too full to remove or rename a segment. That is retried at the next
   * compaction.
   */
  #noRoomBehind = false
  /** The number of the newest segment. Invariant: it grows by exactly 1 with each new spare. */
  #newest: number
  /** The segments up to this number are retired: they get no more batches, and are not reused. */
  #retired = 0

  /**
   * The sequence number and checksum of the last durable batch. Invariant: they and `#last` change
   * only after a successful sync.
   */
  #sequence: number
  #previous: number
  /**
   * The last durable entry, or the base (the entry after which the log starts) when no entry
   * follows it. Invariant: `#floor` <= `#last.index`.
   */
  #last: EntryId
  /**
   * Entries up to this index may be removed. Invariant: no save writes an entry at or below it
   * (`checkSave`).
   */
  #floor: Index
  /**
   * The last durable hard state. The first batch of each segment repeats it, so that the earlier
   * segments can be removed.
   */
  #hardState: HardState | null

  /** The save in flight. Invariant: there is at most one, and its `done` is called exactly once. */
  #pending: PendingSave | null = null
  /**
   * True while the pending save is being written, false while it waits for a segment. Invariant: it
   * is false when no save is pending.
   */
  #writing = false
  /**
   * Where a batch that failed on a full disk may have left bytes. Invariant: they are overwritten
   * or erased before a batch is written elsewhere.
   */
  #leftover: { readonly segment: Segment; readonly position: number } | null = null
  /**
   * The first error other than a full disk. Invariant: it is never cleared, and every later save
   * fails with it.
   */
  #fatal: StorageError | null = null
  #closing = false
  #closed = false
  readonly #closeWaiters: (() => void)[] = []

  constructor(options: WalOptions, recovered: RecoveredLog) {
    this.#disk = options.disk
    this.#directory = options.directory
    this.#storageId = options.storageId
    this.#segmentBytes = options.segmentBytes ?? SEGMENT_BYTES_DEFAULT
    if (!Number.isSafeInteger(this.#segmentBytes) || this.#segmentBytes < SEGMENT_BYTES_MIN) {
      throw new RangeError(`segmentBytes must be an integer of at least ${SEGMENT_BYTES_MIN}`)
    }
    const { hardState, base, firstIndex, entries, tornTailCut, active, spares } = recovered
    this.recovered = { hardState, base, firstIndex, entries, tornTailCut }
    this.#batches = recovered.batches
    this.#old = [...recovered.old]
    this.#active = active === null ? null : this.#opened(active, active.position)
    this.#spares = spares.map((spare) => this.#opened(spare, SEGMENT_HEADER_BYTES))
    this.#newest = (spares.at(-1) ?? active)?.number ?? 0
    this.#sequence = recovered.sequence
    this.#previous = recovered.previous
    const last = entries.at(-1) ?? base
    this.#last = { term: last.term, index: last.index }
    this.#floor = base.index
    this.#hardState = hardState
  }

  releaseRecovered(): void {
    this.recovered.entries.length = 0
  }

  read(range: LogRange, done: EntriesRead): void {
    this.#batches.read(this.#disk, range, done)
  }

  save(batch: Save, done: (error: StorageError | null) => void, progress = () => {}): void {
    if (this.#closing) throw new Error('bug: save after close')
    if (this.#pending !== null) throw new Error('bug: a save is in flight already')
    checkSave(batch, { floor: this.#floor, lastIndex: this.#last.index })
    const active = this.#active
    const startsSegment = active === null || !this.#fits(batch, active)
    const seed = this.#seedOf((active?.number ?? 0) + Number(startsSegment))
    const record = this.#encoded(batch, startsSegment, seed)
    this.#pending = { batch, startsSegment, done, progress, record, seed }
    if (this.#fatal !== null) this.#finishSoon(this.#fatal)
    else if (isEmpty(batch)) this.#finishSoon(null)
    else this.#writeOrWait(this.#pending)
  }

  compact(to: Index): void {
    if (to > this.#last.index) throw new Error(`bug: compact to ${to} of ${this.#last.index}`)
    this.#floor = Math.max(this.#floor, to)
    this.#batches.forgetUpTo(to)
    this.#noRoomBehind = false
    this.#tend()
  }

  /**
   * See `LogStorage.retire`. The spares are retired too, including one that is being made, because
   * a spare may still have the records of an earlier segment.
   */
  retire(): () => 'save' | Index | null {
    const last = this.#newest + Number(this.#isTending)
    this.#retired = last
    return () => {
      if ((this.#active?.number ?? 0) <= last) return 'save'
      const left = this.#old.filter(({ number }) => number <= last)
      return left.length === 0 ? null : Math.max(...left.map(({ lastIndex }) => lastIndex))
    }
  }

  close(done: () => void): void {
    if (this.#closed && this.#closeWaiters.length === 0) return this.#disk.soon(done)
    this.#closeWaiters.push(done)
    this.#closing = true
    this.#closeWhenIdle()
  }

  #fits(batch: Save, active: Segment): boolean {
    if (active.number <= this.#retired) return false
    return active.position + recordBytes(batch, null) <= active.sizeBytes
  }

  #seedOf(number: number): number {
    if (this.#seed.number !== number) {
      this.#seed = { number, seed: recordSeed(this.#storageId, number) }
    }
    return this.#seed.seed
  }

  #encoded(batch: Save, startsSegment: boolean, seed: number): EncodedRecord {
    const start = startsSegment ? this.#last : null
    const hardState = batch.hardState ?? (startsSegment ? this.#hardState : null)
    const { entries, base } = batch
    const full = base === undefined ? { hardState, entries } : { hardState, entries, base }
    const chain = { seed, sequence: this.#sequence + 1, previous: this.#previous, start }
    return encodeRecord(full, chain, (bytes) => this.#buffer(bytes))
  }

  #buffer(sizeBytes: number): Uint8Array {
    if (sizeBytes > KEPT_BUFFER_BYTES) return new Uint8Array(sizeBytes)
    if (sizeBytes > this.#kept.length) this.#kept = new Uint8Array(2 * sizeBytes)
    return this.#kept
  }

  /**
   * Writes the batch to the active segment if it fits, else to the next one, which may have to be
   * created first.
   */
  #writeOrWait(pending: PendingSave): void {
    const active = this.#active
    if (active !== null && !pending.startsSegment) return this.#write(pending, active)
    const [spare] = this.#spares
    // The spare takes even a batch that is larger than a segment: its file then grows.
    if (spare !== undefined) return this.#write(pending, spare)
    // `#tended` continues the save when the segment is ready.
    mark('wal: a batch waits for its segment')
    this.#tend()
  }

  /**
   * Maintains the segment files in the background, one operation at a time: creates the next
   * segment when it is due, and reuses or removes the oldest one when its entries are compacted.
   */
  #tend(): void {
    const isWaiting = this.#pending !== null && !this.#writing
    if (this.#isTending || this.#fatal !== null || (this.#closing && !isWaiting)) return
    const [oldest] = this.#old
    const isFree = oldest !== undefined && oldest.lastIndex <= this.#floor && !this.#noRoomBehind
    if (isFree && this.#spares.length < REUSED_MAX && this.#reuse(oldest)) return
    if (this.#spares.length === 0 && (isWaiting || this.#isLate())) this.#make()
    else if (isFree) this.#remove(oldest)
  }

  #isLate(): boolean {
    if (this.#active === null || this.#noRoomAhead) return false
    const { position, sizeBytes } = this.#active
    const roomBytes = sizeBytes - SEGMENT_HEADER_BYTES
    return position - SEGMENT_HEADER_BYTES >= roomBytes * PREALLOCATE_AT
  }

  #make(): void {
    const number = this.#newest + 1
    const sizeBytes = this.#segmentBytes
    const path = this.#pathOf(number)
    const head = this.#headOf({ number, sizeBytes, isReused: false })
    const done = (error: StorageError | null, file: DiskFile | null): void => {
      if (file !== null) {
        this.#noRoomAhead = false
        this.#addSpare({ path, number, sizeBytes, lastIndex: 0 }, file)
      } else if (error?.code === 'disk-full') {
        mark('wal: the disk has no room for the next segment')
        this.#noRoomAhead = true
      }
      this.#tended(error)
    }
    this.#isTending = true
    this.#disk.allocate(path, head, sizeBytes, done, () => this.#mayFill())
  }

  /**
   * Returns whether to go on zero-filling the new segment. If a save waits for the segment, calls
   * that save's `progress` and returns false.
   */
  #mayFill(): boolean {
    const pending = this.#writing ? null : this.#pending
    pending?.progress()
    return pending === null
  }

  /**
   * Turns the oldest segment into a spare. For crash safety, the file is durably renamed to a
   * temporary name, then gets its new header, and only then its new name. Its old records stay, but
   * their checksums do not match the new number. Returns false when the file has the wrong size or
   * cannot be opened.
   */
  #reuse(oldest: SegmentLocation): boolean {
    const { sizeBytes } = oldest
    if (oldest.number <= this.#retired) return false
    if (sizeBytes < this.#segmentBytes || sizeBytes >= 2 * this.#segmentBytes) return false
    let file: DiskFile
    try {
      file = this.#disk.open(oldest.path)
    } catch {
      // For example, the process has no file descriptor left.
      return false
    }
    const number = this.#newest + 1
    const path = this.#pathOf(number)
    const unfinished = `${path}.tmp`
    /**
     * Wraps a step as the callback of the previous one. If that one failed on a full disk, the
     * temporary file is discarded.
     */
    const next = (step: () => void) => (error: StorageError | null) => {
      if (error === null) return step()
      file.close(() => {})
      if (error.code !== 'disk-full') return this.#tended(error)
      this.#noRoomBehind = true
      this.#disk.discard(unfinished, (failure) =>
        this.#tended(failure?.code === 'disk-full' ? null : failure),
      )
    }
    const named = next(() => {
      this.#addSpare({ path, number, sizeBytes, lastIndex: 0 }, file)
      this.#tended(null)
    })
    const headed = next(() => this.#disk.move(unfinished, path, named))
    const unnamed = next(() => {
      this.#old.shift()
      file.write([this.#headOf({ number, sizeBytes, isReused: true })], 0, headed)
    })
    mark('wal: a segment is used again')
    this.#isTending = true
    this.#disk.move(oldest.path, unfinished, unnamed)
    return true
  }

  /**
   * Removes segments oldest first, each durably before the next, so that a crash leaves no gap in
   * their numbers.
   */
  #remove(oldest: SegmentLocation): void {
    mark('wal: a segment is removed')
    this.#isTending = true
    this.#disk.discard(oldest.path, (error) => {
      if (error === null) this.#old.shift()
      else this.#noRoomBehind = true
      this.#tended(error?.code === 'disk-full' ? null : error)
    })
  }

  #pathOf(number: number): string {
    return `${this.#directory}/${segmentName(number)}`
  }

  #headOf(segment: Pick<SegmentHeader, 'number' | 'sizeBytes' | 'isReused'>): Uint8Array {
    return encodeSegmentHeader({
      version: FORMAT_VERSION,
      storageId: this.#storageId,
      ...segment,
    })
  }

  #addSpare(location: SegmentLocation, file: DiskFile): void {
    invariant(location.number === this.#newest + 1, 'a new segment must have the next number')
    this.#newest = location.number
    this.#spares.push({ ...location, file, position: SEGMENT_HEADER_BYTES })
  }

  /**
   * Ends a background operation on a segment. Continues the save that waited for it, or fails that
   * save on an error.
   */
  #tended(error: StorageError | null): void {
    this.#isTending = false
    if (error !== null && error.code !== 'disk-full') this.#fatal ??= error
    const pending = this.#writing ? null : this.#pending
    const failure = this.#fatal ?? error
    if (pending !== null && failure !== null) this.#finish(failure)
    else if (pending !== null) this.#writeOrWait(pending)
    this.#tend()
    if (this.#closing) this.#closeWhenIdle()
  }

  #write(pending: PendingSave, segment: Segment): void {
    this.#writing = true
    const leftover = this.#leftover
    if (
      leftover !== null &&
      (leftover.segment !== segment || leftover.position !== segment.position)
    ) {
      return this.#erase(leftover, pending, segment)
    }
    segment.file.write(pending.record.pieces, segment.position, (error) => {
      this.#writing = false
      if (error === null) {
        this.#leftover = null
        this.#advance(pending, segment)
      } else if (error.code === 'disk-full') {
        mark('wal: the disk has no room for a batch')
        this.#leftover = { segment, position: segment.position }
      } else {
        this.#fatal ??= error
      }
      this.#finish(error)
    })
  }

  /**
   * Zeroes the header of a batch that failed on a full disk, and then writes the pending batch. The
   * failed batch may still be complete on disk, and the pending one has the same sequence number.
   * If the pending one goes to another offset or segment, recovery could mistake the failed batch
   * for it.
   */
  #erase(
    leftover: { readonly segment: Segment; readonly position: number },
    pending: PendingSave,
    segment: Segment,
  ): void {
    mark('wal: the rest of a failed batch is erased')
    const zeros = new Uint8Array(RECORD_HEADER_BYTES)
    leftover.segment.file.write([zeros], leftover.position, (error) => {
      if (error === null) {
        this.#leftover = null
        return this.#write(pending, segment)
      }
      this.#writing = false
      if (error.code !== 'disk-full') this.#fatal ??= error
      this.#finish(error)
    })
  }

  #advance(pending: PendingSave, segment: Segment): void {
    invariant(pending === this.#pending, 'only the pending save may advance the log')
    const { batch, record, seed } = pending
    const { path, position: at } = segment
    segment.position += record.sizeBytes
    this.#sequence++
    this.#previous = record.checksum
    this.#hardState = batch.hardState ?? this.#hardState
    if (segment !== this.#active) this.#take(segment)
    if (batch.base !== undefined) this.#forget(batch.base, segment)
    const last = batch.entries.at(-1)
    if (last !== undefined) {
      this.#last = { term: last.term, index: last.index }
      segment.lastIndex = Math.max(segment.lastIndex, last.index)
      const firstIndex = last.index - batch.entries.length + 1
      const end = segment.position
      this.#batches.add({ path, seed, at, end, firstIndex, lastIndex: last.index })
    }
  }

  #take(segment: Segment): void {
    invariant(segment === this.#spares[0], 'only the first spare may become the active segment')
    const full = this.#active
    this.#active = segment
    this.#spares.shift()
    if (full === null) return
    mark('wal: writing goes on in the next segment')
    full.file.close(() => {})
    const { path, number, lastIndex, position } = full
    this.#old.push({ path, number, lastIndex, sizeBytes: Math.max(full.sizeBytes, position) })
  }

  /**
   * Drops the whole log before a base (the last entry of a snapshot that replaces the log), once
   * that base is durable.
   */
  #forget(base: EntryId, segment: Segment): void {
    mark('wal: a base replaces the log')
    this.#last = { ...base }
    this.#floor = base.index
    this.#batches.clear()
    segment.lastIndex = 0
    for (const [i, old] of this.#old.entries()) this.#old[i] = { ...old, lastIndex: 0 }
  }

  /** Ends a save that writes nothing. */
  #finishSoon(error: StorageError | null): void {
    this.#writing = true
    this.#disk.soon(() => {
      this.#writing = false
      this.#finish(error)
    })
  }

  #finish(error: StorageError | null): void {
    const pending = this.#pending
    if (pending === null) throw new Error('bug: a save ended twice')
    this.#pending = null
    pending.done(error)
    this.#tend()
    if (this.#closing) this.#closeWhenIdle()
  }

  #closeWhenIdle(): void {
    if (this.#pending !== null || this.#isTending || this.#closed) return
    this.#closed = true
    const files = [...this.#spares, ...(this.#active === null ? [] : [this.#active])]
    let open = files.length
    const closedOne = () => {
      if (--open > 0) return
      for (const waiter of this.#closeWaiters.splice(0)) waiter()
    }
    if (open === 0) return this.#disk.soon(closedOne)
    for (const segment of files) segment.file.close(closedOne)
  }

  #opened(location: SegmentLocation, position: number): Segment {
    const { path, number, sizeBytes, lastIndex } = location
    const file = this.#disk.open(path)
    return { path, number, sizeBytes, file, position, lastIndex }
  }
}

function isEmpty({ hardState, entries, base }: Save): boolean {
  return hardState === null && entries.length === 0 && base === undefined
}
