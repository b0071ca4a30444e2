/**
 * Maps log indexes to byte ranges of segments, and reads entries from there while the node runs. A
 * batch that begins inside the log replaces the rest of it, but the old bytes stay in their file.
 * So an entry is in the newest batch that begins at or before its index.
 *
 * Example: batch A holds entries 1-5, and a later batch B holds 4-6. Entries 1-3 are read from A,
 * and 4-6 from B.
 */

import type { Disk, DiskReader } from '../../../directory/disk.ts'
import { StorageError } from '../../../directory/storage-error.ts'
import type { Entry, Index } from '../../raft/types.ts'
import type { EntriesRead, LogRange } from '../storage.ts'
import { decodeRecord } from './segment.ts'

/**
 * The byte range [at, end) of one batch with entries, or of several adjacent batches with
 * consecutive entries.
 */
export interface BatchLocation {
  readonly path: string
  /** The initial value of the checksums in this segment (`recordSeed`). */
  readonly seed: number
  readonly at: number
  end: number
  readonly firstIndex: Index
  /**
   * The last valid entry. The byte range may also hold later entries, which were replaced since.
   */
  lastIndex: Index
}

/**
 * Adjacent batches are merged into one location up to this size, so that one read fetches them all
 * and many small batches need few locations.
 */
const LOCATION_BYTES_MAX = 2 * 1024 * 1024

export class BatchLocations {
  /**
   * Invariant: sorted by index, without gaps or overlaps. Each `firstIndex` is the previous
   * `lastIndex` + 1.
   */
  #locations: BatchLocation[] = []

  /** Records a durable batch, and drops the locations of the entries that it replaces. */
  add(batch: BatchLocation): void {
    const locations = this.#locations
    const newest = locations.at(-1)
    if (newest !== undefined && continues(newest, batch)) {
      newest.end = batch.end
      newest.lastIndex = batch.lastIndex
      return
    }
    while ((locations.at(-1)?.firstIndex ?? 0) >= batch.firstIndex) locations.pop()
    const before = locations.at(-1)
    if (before !== undefined) before.lastIndex = batch.firstIndex - 1
    locations.push(batch)
  }

  forgetUpTo(index: Index): void {
    this.#locations = this.#locations.filter(({ lastIndex }) => lastIndex > index)
  }

  clear(): void {
    this.#locations = []
  }

  /**
   * Reads the entries from `from` on, up to `to` or the end of the location that holds `from`,
   * whichever comes first.
   */
  read(disk: Disk, { from, to }: LogRange, done: EntriesRead): void {
    const location = this.#locations.findLast(({ firstIndex }) => firstIndex <= from)
    if (location === undefined || from > Math.min(to, location.lastIndex)) {
      throw new Error(`bug: entry ${from} is not in the log`)
    }
    const range = { from, to: Math.min(to, location.lastIndex) }
    let reader: DiskReader
    try {
      reader = disk.reader(location.path)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      return disk.soon(() => done(error))
    }
    reader.read(location.at, location.end - location.at, (error, bytes) => {
      reader.close()
      done(error ?? entriesIn(bytes as Uint8Array, location, range))
    })
  }
}

function continues(location: BatchLocation, batch: BatchLocation): boolean {
  const isNext = batch.path === location.path && batch.firstIndex === location.lastIndex + 1
  return isNext && batch.end - location.at <= LOCATION_BYTES_MAX
}

function entriesIn(
  bytes: Uint8Array,
  { path, seed, at: start }: BatchLocation,
  { from, to }: LogRange,
): Entry[] | StorageError {
  const entries: Entry[] = []
  for (let at = 0; from + entries.length <= to;) {
    const decoded = decodeRecord(bytes, at, seed)
    if (!decoded.ok) {
      const offset = start + at
      const message = `The log is damaged at byte ${offset} of ${path}: ${decoded.fault}.`
      return new StorageError('corrupt-log', message, { path, offset })
    }
    for (const entry of decoded.record.entries) {
      if (entry.index >= from && entry.index <= to) entries.push(entry)
    }
    at = decoded.record.end
  }
  return entries
}
