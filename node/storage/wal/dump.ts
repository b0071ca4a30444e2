/**
 * Prints a log directory for people: the headers, records and entries with their offsets, and any
 * damage. It goes on after a damaged record, but skips a segment whose header is damaged. It only
 * reads: it must never repair anything, and needs no identity (the storageId is taken from each
 * segment's own header).
 */

import type { Disk } from '../../../directory/disk.ts'
import { ENTRY_HEADER_BYTES } from '../../raft/entry-codec.ts'
import type { EntryId } from '../../raft/types.ts'
import {
  decodeRecord,
  decodeSegmentHeader,
  endOfContent,
  type LogRecord,
  RECORD_HEADER_BYTES,
  recordSeed,
  refuseNewerSegment,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  segmentNumber,
} from './segment.ts'

const PAYLOAD_SHOWN_BYTES = 64
const RECORD_MAGIC_BYTES = Uint8Array.of(0x52, 0x50, 0x32, 0x42)

export type DumpLine = ReturnType<typeof dumpLog> extends Iterable<infer Line> ? Line : never

/**
 * The parts of the segment format that differ between the releases and the preview, an earlier
 * version whose data can be imported (node/preview/).
 */
export interface SegmentFormat {
  readonly decodeHeader: (bytes: Uint8Array) => SegmentHeader | string
  readonly seedOf: (storageId: string, segmentNumber: number) => number
}
const RELEASED: SegmentFormat = { decodeHeader: decodeSegmentHeader, seedOf: recordSeed }

/** Returns the log folder. `directory` is a node's data directory, or the `wal` folder in it. */
export function logFolderOf(disk: Disk, directory: string): string {
  const inner = `${directory}/wal`
  return disk.stat(inner)?.kind === 'directory' ? inner : directory
}

/**
 * Yields one line for each segment, record, entry and damaged spot. `directory` is as for
 * `logFolderOf`.
 */
export function* dumpLog(disk: Disk, directory: string, format = RELEASED) {
  const folder = logFolderOf(disk, directory)
  const chain: Chain = { sequence: null, checksum: null }
  for (const name of disk.list(folder)) {
    if (segmentNumber(name) !== null) yield* dumpSegment(disk, `${folder}/${name}`, chain, format)
  }
}

interface Chain {
  sequence: number | null
  checksum: number | null
}

function* dumpSegment(disk: Disk, file: string, chain: Chain, format: SegmentFormat) {
  const bytes = disk.read(file)
  if (bytes === null) return
  refuseNewerSegment(bytes, file)
  const header = format.decodeHeader(bytes)
  if (typeof header === 'string') {
    yield damage(file, 0, header)
    return
  }
  const { number, version, storageId, sizeBytes } = header
  const fileBytes = bytes.length
  const head = { number, version, storageId, preallocatedBytes: sizeBytes, fileBytes }
  yield { type: 'segment', file, offset: 0, ...head } as const
  if (fileBytes < sizeBytes) {
    const fault = `the file has lost its end, ${sizeBytes} bytes are expected`
    yield damage(file, fileBytes, fault)
  }
  yield* dumpRecords(file, bytes, { ...header, seed: format.seedOf(storageId, number) }, chain)
}

function* dumpRecords(
  file: string,
  bytes: Uint8Array,
  { seed, isReused }: SegmentHeader & { readonly seed: number },
  chain: Chain,
) {
  const contentEnd = endOfContent(bytes, SEGMENT_HEADER_BYTES)
  let at = SEGMENT_HEADER_BYTES
  while (at < contentEnd) {
    const decoded = decodeRecord(bytes, at, seed)
    if (decoded.ok) {
      yield* dumpRecord(file, bytes.byteOffset, decoded.record, chain)
      at = decoded.record.end
      continue
    }
    const sequence = decoded.header?.sequence ?? null
    const next = nextWholeRecord(bytes, at + 1, seed)
    // In a reused segment, stale records of its earlier use follow the last record. They are not
    // damage.
    if (next === null && isReused && sequence === null) return
    if (next !== null || !isErased(bytes, at)) {
      yield damage(file, at, decoded.fault, sequence)
    }
    // These bytes belong to no record. They are left by a torn batch, or by damage.
    yield { type: 'rest', file, offset: at, bytes: (next ?? contentEnd) - at } as const
    at = next ?? contentEnd
  }
}

/**
 * `sequence` is the batch number in the record's header, or null when the header itself is damaged.
 */
function damage(file: string, offset: number, fault: string, sequence: number | null = null) {
  return { type: 'damage', file, offset, fault, sequence } as const
}

function* dumpRecord(
  file: string,
  /** The offset of the file's bytes in their ArrayBuffer. Payloads are views of that buffer. */
  base: number,
  record: LogRecord,
  chain: Chain,
) {
  const { sequence, hardState, entries, at, end } = record
  const expected = chain.sequence === null ? sequence : chain.sequence + 1
  const linked = chain.checksum === null || chain.checksum === record.previous
  if (sequence !== expected || !linked) {
    const fault = `does not continue batch ${chain.sequence}`
    yield damage(file, at, fault, sequence)
  }
  chain.sequence = sequence
  chain.checksum = record.checksum
  yield {
    type: 'record',
    file,
    offset: at,
    bytes: end - at,
    sequence,
    checksum: record.checksum.toString(16).padStart(8, '0'),
    term: hardState?.term ?? null,
    vote: hardState?.vote ?? null,
    commit: hardState?.commit ?? null,
    /** Set in the first batch of a segment: the last entry before the batch, as `index.term`. */
    start: shownId(record.start),
    /**
     * Set in a batch that drops all earlier entries: the entry after which the log begins, as
     * `index.term`.
     */
    base: shownId(record.base),
    entries: entries.length,
  } as const
  for (const entry of entries) {
    const { term, index, kind, payload } = entry
    const shown = payload.subarray(0, PAYLOAD_SHOWN_BYTES)
    yield {
      type: 'entry',
      file,
      offset: payload.byteOffset - base - ENTRY_HEADER_BYTES,
      term,
      index,
      kind,
      payloadBytes: payload.length,
      payloadStart: Buffer.from(shown).toString('base64'),
    } as const
  }
}

/**
 * A batch that failed on a full disk is cancelled by zeroing its header (wal.ts), so the bytes
 * after such a header are not damage.
 */
function isErased(bytes: Uint8Array, at: number): boolean {
  return bytes.subarray(at, at + RECORD_HEADER_BYTES).every((byte) => byte === 0)
}

/** The offset of the first intact record at or after `from`; null when there is none. */
export function nextWholeRecord(bytes: Uint8Array, from: number, seed: number): number | null {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  let at = text.indexOf(RECORD_MAGIC_BYTES, from)
  while (at !== -1 && !decodeRecord(bytes, at, seed).ok)
    at = text.indexOf(RECORD_MAGIC_BYTES, at + 1)
  return at === -1 ? null : at
}

function shownId(id: EntryId | null): string | null {
  return id === null ? null : `${id.index}.${id.term}`
}
