/**
 * Finds what is intact in a damaged log, for `recover --salvage`: the runs of batches that follow
 * each other without a gap. It must never write, and never join entries across a batch that is
 * missing.
 */

import type { Disk } from '../../../directory/disk.ts'
import type { Entry, Index } from '../../raft/types.ts'
import { nextWholeRecord } from './dump.ts'
import {
  decodeRecord,
  decodeSegmentHeader,
  type LogRecord,
  recordSeed,
  refuseNewerSegment,
  SEGMENT_HEADER_BYTES,
  segmentNumber,
} from './segment.ts'

export interface IntactLog {
  /** The unbroken sequences of entries, oldest first. The indexes within each are consecutive. */
  readonly runs: readonly (readonly Entry[])[]
  /**
   * The highest index that an intact batch mentions. Damage at the very end may hide later ones.
   */
  readonly highestIndex: Index
}

/**
 * `storageId` is null when the identity is lost. Then a segment whose header is damaged is skipped.
 */
export function readIntactRuns(disk: Disk, directory: string, storageId: string | null): IntactLog {
  const runs: Entry[][] = []
  let run: Entry[] = []
  let last: LogRecord | null = null
  let highestIndex = 0
  for (const record of wholeRecords(disk, directory, storageId)) {
    const follows =
      record.sequence === (last?.sequence ?? -1) + 1 && record.previous === last?.checksum
    const [first] = record.entries
    const kept = first === undefined ? run.length : first.index - (run[0]?.index ?? first.index)
    if (!follows || record.base !== null || kept > run.length) {
      run = []
      runs.push(run)
    } else run.length = Math.max(0, kept)
    for (const entry of record.entries) run.push(entry)
    const { hardState, base, start } = record
    const indexes = [run.at(-1)?.index, hardState?.commit, base?.index, start?.index]
    highestIndex = Math.max(highestIndex, ...indexes.map((index) => index ?? 0))
    last = record
  }
  return { runs: runs.filter(({ length }) => length > 0), highestIndex }
}

function* wholeRecords(
  disk: Disk,
  directory: string,
  storageId: string | null,
): Generator<LogRecord> {
  for (const name of disk.list(directory)) {
    const number = segmentNumber(name)
    const file = number === null ? null : disk.read(`${directory}/${name}`)
    if (number === null || file === null) continue
    // Convert to a plain Uint8Array: the state keeps slices of the payloads, and `Buffer.slice`
    // does not copy.
    const bytes = new Uint8Array(file.buffer, file.byteOffset, file.length)
    refuseNewerSegment(bytes, `${directory}/${name}`)
    const header = decodeSegmentHeader(bytes)
    const owner = storageId ?? (typeof header === 'string' ? null : header.storageId)
    if (owner === null) continue
    const seed = recordSeed(owner, number)
    let at = nextWholeRecord(bytes, SEGMENT_HEADER_BYTES, seed)
    while (at !== null) {
      const decoded = decodeRecord(bytes, at, seed)
      if (!decoded.ok) break
      yield decoded.record
      at = nextWholeRecord(bytes, decoded.record.end, seed)
    }
  }
}
