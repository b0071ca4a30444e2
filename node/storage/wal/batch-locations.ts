/**
 * Where the entries of the log lie in its segments, and reading them from there while the node runs. A batch that begins inside the log
 * replaces the rest of it, and the old bytes stay in their file: so an entry lies in the newest batch that begins at or before it.
 */

import type { Disk, DiskReader } from '../../../directory/disk.ts'
import { StorageError } from '../../../directory/storage-error.ts'
import type { Entry, Index } from '../../raft/types.ts'
import type { EntriesRead, LogRange } from '../storage.ts'
import { decodeRecord } from './segment.ts'

/** One batch with entries, or several that lie side by side and continue each other. */
export interface BatchLocation {
  readonly path: string
  /** Of the checksums in this segment. */
  readonly seed: number
  readonly at: number
  end: number
  readonly firstIndex: Index
  /** The bytes may hold later entries too, which were replaced. */
  lastIndex: Index
}

/** Batches share a place up to this size: one read fetches them all, and a log of many small batches has few places. */
const PLACE_BYTES = 2 * 1024 * 1024

export class BatchLocations {
  /** In the order of their indexes, without gaps. */
  #places: BatchLocation[] = []

  /** The batch is durable. */
  add(batch: BatchLocation): void {
    const places = this.#places
    const newest = places.at(-1)
    if (newest !== undefined && continues(newest, batch)) {
      newest.end = batch.end
      newest.lastIndex = batch.lastIndex
      return
    }
    while ((places.at(-1)?.firstIndex ?? 0) >= batch.firstIndex) places.pop()
    const before = places.at(-1)
    if (before !== undefined) before.lastIndex = batch.firstIndex - 1
    places.push(batch)
  }

  forgetUpTo(index: Index): void {
    this.#places = this.#places.filter(({ lastIndex }) => lastIndex > index)
  }

  clear(): void {
    this.#places = []
  }

  /** As LogStorage.read. */
  read(disk: Disk, { from, to }: LogRange, done: EntriesRead): void {
    const place = this.#places.findLast(({ firstIndex }) => firstIndex <= from)
    if (place === undefined || from > Math.min(to, place.lastIndex)) {
      throw new Error(`bug: entry ${from} is not in the log`)
    }
    const range = { from, to: Math.min(to, place.lastIndex) }
    let reader: DiskReader
    try {
      reader = disk.reader(place.path)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      return disk.soon(() => done(error))
    }
    reader.read(place.at, place.end - place.at, (error, bytes) => {
      reader.close()
      done(error ?? entriesIn(bytes as Uint8Array, place, range))
    })
  }
}

function continues(place: BatchLocation, batch: BatchLocation): boolean {
  const isNext = batch.path === place.path && batch.firstIndex === place.lastIndex + 1
  return isNext && batch.end - place.at <= PLACE_BYTES
}

function entriesIn(
  bytes: Uint8Array,
  { path, seed, at: start }: BatchLocation,
  { from, to }: LogRange,
): Entry[] | StorageError {
  const entries: Entry[] = []
  for (let at = 0; from + entries.length <= to; ) {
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
