/**
 * Recovers a log directory: replays the batches in order, truncates a torn last batch, and refuses
 * any other damage. It must never truncate a batch that another batch follows, and it changes
 * nothing on disk until it has checked every segment.
 */

import { mark } from '../../../base/pure/marks.ts'
import type { Disk } from '../../../directory/disk.ts'
import { StorageError } from '../../../directory/storage-error.ts'
import type { Entry, Index } from '../../raft/types.ts'
import type { Recovered } from '../storage.ts'
import type { BatchLocations } from './batch-locations.ts'
import { corrupt, Replay } from './replay.ts'
import {
  decodeRecordHeader,
  decodeSegmentHeader,
  endOfContent,
  findLaterRecord,
  type LogRecord,
  RECORD_HEADER_BYTES,
  recordSeed,
  refuseNewerSegment,
  type SegmentHeader,
  segmentName,
  segmentNumber,
} from './segment.ts'

export interface SegmentLocation {
  readonly path: string
  readonly number: number
  /** The file's size; more than what was preallocated when one batch was larger than a segment. */
  readonly sizeBytes: number
  /**
   * The highest index of its entries, or 0 if none is needed. The segment can go once the log is
   * compacted up to this index.
   */
  readonly lastIndex: Index
}

export interface RecoveredLog extends Recovered {
  readonly entries: Entry[]
  readonly batches: BatchLocations
  /** The number of the last batch. */
  readonly sequence: number
  /** The checksum of the last batch. */
  readonly previous: number
  /**
   * The full segments, oldest first. Each is removed or reused once all its entries are compacted.
   */
  readonly old: readonly SegmentLocation[]
  /** The segment and offset for the next batch; null when there is no batch yet. */
  readonly active: (SegmentLocation & { readonly position: number }) | null
  /** The preallocated segments after the active one. They hold no batch. */
  readonly spares: readonly SegmentLocation[]
}

interface Tail {
  readonly segment: number
  readonly at: number
  readonly last: LogRecord | null
}

/** Bytes to put over [at, at + bytes.length) of a segment before the log may be used. */
interface Repair {
  readonly path: string
  readonly at: number
  readonly bytes: Uint8Array
  /** Whether the repair erases a torn batch. Otherwise it only rewrites the last complete batch. */
  readonly cuts: boolean
}

/**
 * `mayBeEmpty` says that the identity is blank, so a log without any batch does not mean lost data.
 */
export function recoverLog(
  disk: Disk,
  directory: string,
  expected: { readonly storageId: string; readonly mayBeEmpty: boolean },
): RecoveredLog {
  const { storageId, mayBeEmpty } = expected
  const replay = new Replay(storageId)
  const read = readSegments(disk, directory, storageId, replay)
  const { segments, tail, repairs } = read
  const lastPath = segments.at(-1)?.path ?? directory
  const { base, entries } = replay.result(lastPath)
  if (replay.sequence === 0 && !mayBeEmpty) throw lost(directory)
  if (repairs.some((repair) => repair.cuts)) mark('recovery: a torn batch is cut')
  for (const repair of repairs) disk.overwrite(repair.path, repair.at, repair.bytes)
  removeUnfinished(disk, directory)
  // The process may have been killed after it renamed the newest segment, but before it synced the
  // directory.
  if (segments.length > 0) disk.syncDirectory(directory)
  const used = tail === null || replay.sequence === 0 ? -1 : tail.segment
  const active = segments[used]
  return {
    hardState: replay.hardState,
    base,
    firstIndex: base.index + 1,
    entries,
    batches: replay.batches,
    tornTailCut: repairs.some((repair) => repair.cuts),
    sequence: replay.sequence,
    previous: replay.previous,
    old: needed(segments.slice(0, Math.max(0, used)), replay),
    active: active === undefined || tail === null ? null : { position: tail.at, ...active },
    spares: segments.slice(used + 1),
  }
}

function readSegments(
  disk: Disk,
  directory: string,
  storageId: string,
  replay: Replay,
): { segments: SegmentLocation[]; tail: Tail | null; repairs: Repair[] } {
  const segments: SegmentLocation[] = []
  let tail: Tail | null = null
  let repairs: Repair[] = []
  // A *spare* segment is preallocated and holds no batch. No entry refers to its bytes, so all
  // spares are read into one buffer. There may be sixteen, and a buffer for each would be 256 MiB,
  // which a small machine does not have.
  let unused: Uint8Array | undefined
  for (const [position, { path, number }] of listSegments(disk, directory).entries()) {
    const { bytes, header } = checkSegment(disk.read(path, unused), path, number, storageId)
    const location = { path, number, sizeBytes: bytes.length }
    const read = replay.segment(path, bytes, header)
    unused = read.last === null ? bytes : undefined
    const seed = recordSeed(storageId, number)
    segments.push({ ...location, lastIndex: read.lastIndex })
    if (read.last !== null || tail === null) {
      tail = { segment: position, at: read.at, last: read.last }
      repairs = []
    }
    if (findLaterRecord(bytes, read.at, seed, replay.sequence + 1) !== null) {
      throw corrupt(
        segments[tail.segment]?.path ?? path,
        tail.at,
        `batch ${replay.sequence + 1} is damaged and later batches follow it`,
      )
    }
    // In a reused segment only the header of a torn batch needs erasing: the stale bytes after it
    // fail every record checksum.
    const end = header.isReused ? endOfHeader(bytes, read.at, seed) : endOfContent(bytes, read.at)
    const repair = repairOf(path, bytes, {
      last: tail.segment === position ? tail.last : null,
      at: read.at,
      end,
    })
    if (repair !== null) repairs.push(repair)
  }
  return { segments, tail, repairs }
}

/**
 * Returns the full segments, with `lastIndex` 0 for those before the newest base (a snapshot that
 * replaced the log): none of their entries is needed.
 */
function needed(old: readonly SegmentLocation[], replay: Replay): SegmentLocation[] {
  const base = old.findIndex(({ path }) => path === replay.baseIn)
  const forgotten = base === -1 && replay.baseIn !== null ? old.length : base
  return old.map((location, position) =>
    position < forgotten ? { ...location, lastIndex: 0 } : location,
  )
}

interface Named {
  readonly path: string
  readonly number: number
}

/**
 * Lists the segments in order. Throws on a gap in their numbers: segments are added at the end and
 * removed at the beginning, one by one.
 */
export function listSegments(disk: Disk, directory: string): Named[] {
  const found: Named[] = []
  for (const name of disk.list(directory)) {
    const number = segmentNumber(name)
    if (number === null) continue
    const wanted = (found.at(-1)?.number ?? number - 1) + 1
    if (number !== wanted || number === 0) {
      throw corrupt(`${directory}/${segmentName(wanted)}`, 0, 'the segment is missing')
    }
    found.push({ path: `${directory}/${name}`, number })
  }
  return found
}

function checkSegment(
  file: Uint8Array | null,
  path: string,
  number: number,
  storageId: string,
): { bytes: Uint8Array; header: SegmentHeader } {
  if (file === null) throw corrupt(path, 0, 'the segment has vanished')
  // Convert to a plain Uint8Array, whose `slice` copies. `Buffer.slice` returns a view, so one
  // stored key would keep the whole segment in memory.
  const bytes = new Uint8Array(file.buffer, file.byteOffset, file.length)
  refuseNewerSegment(bytes, path)
  const header = decodeSegmentHeader(bytes)
  // A segment gets its name only when it is complete and durable, so nothing here can be a torn
  // write.
  if (typeof header === 'string') throw corrupt(path, 0, header)
  if (header.storageId !== storageId) {
    throw new StorageError(
      'storage-lost',
      `${path} belongs to storage ${header.storageId}, this node's identity to ${storageId}. The log of this node is lost.`,
      { path, offset: 16 },
    )
  }
  if (header.number !== number) throw corrupt(path, 32, `its header says segment ${header.number}`)
  if (bytes.length < header.sizeBytes) {
    throw corrupt(path, bytes.length, `it has lost its end, ${header.sizeBytes} bytes are expected`)
  }
  return { bytes, header }
}

function endOfHeader(bytes: Uint8Array, at: number, seed: number): number {
  const header = decodeRecordHeader(bytes, at, seed)
  return typeof header === 'string' ? at : at + RECORD_HEADER_BYTES
}

/**
 * The last batch may be in the page cache only, and after a failed fsync the page may even be
 * marked clean. So the repair writes and syncs that batch again before the log is used. It also
 * zeroes the bytes after the batch, up to `end`.
 */
function repairOf(
  path: string,
  bytes: Uint8Array,
  { last, at, end }: { last: LogRecord | null; at: number; end: number },
): Repair | null {
  const start = last?.at ?? at
  if (end === start) return null
  const repaired = Uint8Array.from(bytes.subarray(start, end))
  repaired.fill(0, at - start)
  return { path, at: start, bytes: repaired, cuts: end > at }
}

/**
 * Removes the segments that were being preallocated or prepared for reuse when the process ended.
 */
function removeUnfinished(disk: Disk, directory: string): void {
  for (const name of disk.list(directory)) {
    if (!name.endsWith('.wal.tmp')) continue
    mark('recovery: an unfinished segment is removed')
    disk.remove(`${directory}/${name}`)
  }
}

function lost(directory: string): StorageError {
  mark('recovery: a lost log is refused')
  return new StorageError(
    'storage-lost',
    `The log in ${directory} is missing or empty, but this node belongs to a cluster. It must not vote again. Bring the disk back if you can.`,
    { path: directory },
  )
}
