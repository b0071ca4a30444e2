/**
 * Encodes and decodes a log segment: its header and its records (docs/internals/wal.md draws them).
 * It does no I/O. The decoder accepts arbitrary bytes: it checks magic, version, lengths and
 * checksums one by one, and bounds every allocation.
 */

import { crc32 } from 'node:zlib'
import { viewOf } from '../../../base/pure/data-view.ts'
import { StorageError } from '../../../directory/storage-error.ts'
import {
  entryBytes,
  readEntry,
  readU64,
  writeEntry,
  writeEntryHeader,
  writeU64,
} from '../../raft/entry-codec.ts'
import type { Entry, EntryId, HardState } from '../../raft/types.ts'
import type { Save } from '../storage.ts'

/**
 * This must never be 2: the preview, an earlier version (node/preview/), wrote that number, with
 * other checksums and other commands.
 */
export const FORMAT_VERSION = 1
const NEXT_VERSION = 3
/**
 * The header fills a disk block of its own and is never rewritten while the segment has its name,
 * so a torn record cannot damage it.
 */
export const SEGMENT_HEADER_BYTES = 4096
export const RECORD_HEADER_BYTES = 32
export const RECORD_TRAILER_BYTES = 8
/** No real batch comes near this limit. It keeps every length well within a u32. */
export const RECORD_BODY_BYTES_MAX = 1 << 30

const SEGMENT_MAGIC = 0x52503257_414c0d0an // "RP2WAL\r\n"
const RECORD_MAGIC = 0x52503242 // "RP2B"
const END_MAGIC = 0x52503245 // "RP2E"
const KIND_BATCH = 1
const FLAG_HARD_STATE = 1
const FLAG_START = 2
const FLAG_BASE = 4
const FLAGS = FLAG_HARD_STATE | FLAG_START | FLAG_BASE
const REUSED_AT = 48
const HEADER_CHECKED_BYTES = 60
const VOTE_CHARS_MAX = 255
const HARD_STATE_FIXED_BYTES = 8 + 8 + 1
const ID_BYTES = 8 + 8
/** A smaller payload is copied, which costs less than a checksum call and a buffer of its own. */
const UNCOPIED_BYTES_MIN = 32 * 1024

export type SegmentHeader = Readonly<Exclude<ReturnType<typeof decodeSegmentHeader>, string>>
export type RecordHeader = Readonly<Exclude<ReturnType<typeof decodeRecordHeader>, string>>

/** A decoded record. `at` is its offset, and `end` the offset after it. */
export type LogRecord = RecordHeader &
  Readonly<NonNullable<ReturnType<typeof decodeBody>>> & {
    readonly at: number
    readonly end: number
    readonly checksum: number
  }

export type RecordFault =
  | 'zeros'
  | 'no magic'
  | 'bad header checksum'
  | 'unknown kind'
  | 'bad length'
  | 'bad checksum'
  | 'bad body'

export type Decoded =
  | { readonly ok: true; readonly record: LogRecord }
  | { readonly ok: false; readonly fault: RecordFault; readonly header: RecordHeader | null }

export function segmentName(number: number): string {
  return `${String(number).padStart(10, '0')}.wal`
}

/** Returns null when it is not the name of a segment. */
export function segmentNumber(name: string): number | null {
  return /^\d{10}\.wal$/.test(name) ? Number(name.slice(0, 10)) : null
}

/** Returns the value that the first record of a log stores as the checksum of its predecessor. */
export function storageSeed(storageId: string): number {
  return crc32(Uint8Array.fromHex(storageId))
}

/**
 * Returns the initial CRC value for the records of one segment. The same bytes have different
 * checksums under different seeds, so a reader never mistakes foreign bytes for records: neither
 * another node's log inside a value, nor stale records in a reused file.
 */
export function recordSeed(storageId: string, segmentNumber: number): number {
  return (storageSeed(storageId) ^ (segmentNumber - 1)) >>> 0
}

export function encodeSegmentHeader(header: SegmentHeader): Uint8Array {
  const bytes = new Uint8Array(SEGMENT_HEADER_BYTES)
  const view = new DataView(bytes.buffer)
  view.setBigUint64(0, SEGMENT_MAGIC)
  view.setUint16(8, header.version)
  bytes.set(Uint8Array.fromHex(header.storageId), 16)
  writeU64(view, 32, header.number)
  writeU64(view, 40, header.sizeBytes)
  view.setUint8(REUSED_AT, Number(header.isReused))
  view.setUint32(HEADER_CHECKED_BYTES, crc32(bytes.subarray(0, HEADER_CHECKED_BYTES)))
  return bytes
}

function versionOf(bytes: Uint8Array): number | string {
  if (bytes.length < SEGMENT_HEADER_BYTES) return `the file has only ${bytes.length} bytes`
  const view = viewOf(bytes)
  if (view.getBigUint64(0) !== SEGMENT_MAGIC) return 'it does not start like a log segment'
  const checked = crc32(bytes.subarray(0, HEADER_CHECKED_BYTES))
  if (view.getUint32(HEADER_CHECKED_BYTES) !== checked) return 'its header fails the checksum'
  return view.getUint16(8)
}

/** Throws StorageError `version` if these bytes begin a segment of a later format. */
export function refuseNewerSegment(bytes: Uint8Array, path: string): void {
  const version = versionOf(bytes)
  if (typeof version === 'string' || version < NEXT_VERSION) return
  throw new StorageError(
    'version',
    `The log segment ${path} has format ${version}, and this version of raft-p2p reads format ${FORMAT_VERSION}. Use the version that wrote it, or a later one.`,
    { path },
  )
}

/**
 * Returns the header, or a sentence fragment that says why the bytes are not a header of this
 * format.
 */
export function decodeSegmentHeader(bytes: Uint8Array) {
  const version = versionOf(bytes)
  const view = viewOf(bytes)
  if (typeof version === 'string') return version
  if (version !== FORMAT_VERSION) {
    return `its format version is ${version}, this program knows ${FORMAT_VERSION}`
  }
  if (!isZero(bytes, HEADER_CHECKED_BYTES + 4, SEGMENT_HEADER_BYTES)) {
    return 'the padding of its header is not zero'
  }
  const number = readU64(view, 32)
  const sizeBytes = readU64(view, 40)
  if (number === null || sizeBytes === null) return 'its header holds an impossible number'
  return {
    version,
    storageId: bytes.subarray(16, 32).toHex(),
    number,
    /** The preallocated size of the file. A shorter file was truncated. */
    sizeBytes,
    /**
     * Whether the file was recycled from a compacted segment. Then stale records, instead of zeros,
     * follow this segment's records.
     */
    isReused: view.getUint8(REUSED_AT) === 1,
  }
}

/**
 * Returns the encoded size of a batch. `start` is non-null only for the first batch of a segment.
 */
export function recordBytes(batch: Save, start: EntryId | null): number {
  let size = RECORD_HEADER_BYTES + RECORD_TRAILER_BYTES
  if (start !== null) size += ID_BYTES
  if (batch.base !== undefined) size += ID_BYTES
  if (batch.hardState !== null) {
    size += HARD_STATE_FIXED_BYTES + (batch.hardState.vote?.length ?? 0)
  }
  for (const entry of batch.entries) size += entryBytes(entry)
  return size
}

/** What connects a record to the one before it. */
export interface Chain {
  readonly seed: number
  readonly sequence: number
  readonly previous: number
  readonly start: EntryId | null
}

export interface EncodedRecord {
  /** The bytes of the record, in order. Large payloads are among them as they are, uncopied. */
  readonly pieces: readonly Uint8Array[]
  readonly sizeBytes: number
  readonly checksum: number
}

/** `allocate` returns the memory for all but the large payloads, with any content. */
export function encodeRecord(
  batch: Save,
  chain: Chain,
  allocate = (bytes: number): Uint8Array => new Uint8Array(bytes),
): EncodedRecord {
  const sizeBytes = recordBytes(batch, chain.start)
  if (sizeBytes > RECORD_BODY_BYTES_MAX) throw new Error(`bug: a batch of ${sizeBytes} bytes`)
  let copiedBytes = sizeBytes
  for (const { payload } of batch.entries)
    if (payload.length >= UNCOPIED_BYTES_MIN) copiedBytes -= payload.length
  const into = allocate(copiedBytes)
  const view = viewOf(into)
  let at = RECORD_HEADER_BYTES
  if (chain.start !== null) at = writeId(view, at, chain.start)
  if (batch.base !== undefined) at = writeId(view, at, batch.base)
  if (batch.hardState !== null) at = writeHardState(view, at, batch.hardState)
  const pieces: Uint8Array[] = []
  let pieceAt = 0
  for (const entry of batch.entries) {
    if (entry.payload.length < UNCOPIED_BYTES_MIN) {
      at = writeEntry(view, into, at, entry)
      continue
    }
    at = writeEntryHeader(view, at, entry)
    pieces.push(into.subarray(pieceAt, at), entry.payload)
    pieceAt = at
  }
  view.setUint32(0, RECORD_MAGIC)
  view.setUint8(4, KIND_BATCH)
  view.setUint8(5, flagsOf(batch, chain.start))
  view.setUint16(6, 0)
  writeU64(view, 8, chain.sequence)
  view.setUint32(16, chain.previous)
  view.setUint32(20, sizeBytes - RECORD_HEADER_BYTES - RECORD_TRAILER_BYTES)
  view.setUint32(24, batch.entries.length)
  view.setUint32(28, crc32(into.subarray(0, 28), chain.seed))
  let checksum = chain.seed
  for (const piece of pieces) checksum = crc32(piece, checksum)
  if (pieceAt < at) checksum = crc32(into.subarray(pieceAt, at), checksum)
  view.setUint32(at, checksum)
  // The end marker is not zero, so a record whose last sectors were never written cannot look
  // complete.
  view.setUint32(at + 4, END_MAGIC)
  pieces.push(into.subarray(pieceAt, copiedBytes))
  return { pieces, sizeBytes, checksum }
}

function flagsOf({ hardState, base }: Save, start: EntryId | null): number {
  return (
    (hardState === null ? 0 : FLAG_HARD_STATE) |
    (start === null ? 0 : FLAG_START) |
    (base === undefined ? 0 : FLAG_BASE)
  )
}

function writeId(view: DataView, at: number, { term, index }: EntryId): number {
  writeU64(view, at, term)
  writeU64(view, at + 8, index)
  return at + ID_BYTES
}

function writeHardState(view: DataView, at: number, hardState: HardState): number {
  const vote = hardState.vote ?? ''
  if (hardState.vote === '' || vote.length > VOTE_CHARS_MAX) {
    throw new Error(`bug: a vote must have 1 to ${VOTE_CHARS_MAX} characters`)
  }
  writeU64(view, at, hardState.term)
  writeU64(view, at + 8, hardState.commit)
  view.setUint8(at + 16, vote.length)
  for (let i = 0; i < vote.length; i++) {
    const code = vote.charCodeAt(i)
    if (code > 0x7f) throw new Error('bug: a vote must be ASCII')
    view.setUint8(at + HARD_STATE_FIXED_BYTES + i, code)
  }
  return at + HARD_STATE_FIXED_BYTES + vote.length
}

/**
 * Decodes only the fields that the header's own checksum covers. A valid header proves that the
 * previous batch was durable, even if the rest of this record is damaged, because a batch is
 * written only after the fsync of the previous one.
 */
export function decodeRecordHeader(bytes: Uint8Array, at: number, seed: number) {
  if (bytes.length - at < RECORD_HEADER_BYTES) return 'no magic'
  const view = viewOf(bytes)
  const magic = view.getUint32(at)
  if (magic !== RECORD_MAGIC) return magic === 0 ? 'zeros' : 'no magic'
  if (view.getUint32(at + 28) !== crc32(bytes.subarray(at, at + 28), seed)) {
    return 'bad header checksum'
  }
  const flags = view.getUint8(at + 5)
  const sequence = readU64(view, at + 8)
  if (view.getUint8(at + 4) !== KIND_BATCH || (flags & ~FLAGS) !== 0 || sequence === null) {
    return 'unknown kind'
  }
  return {
    /** The number of the batch. It counts from 1 across all segments. */
    sequence,
    /** The checksum of the previous record. The first record has `storageSeed` here. */
    previous: view.getUint32(at + 16),
    hasHardState: (flags & FLAG_HARD_STATE) !== 0,
    hasStart: (flags & FLAG_START) !== 0,
    hasBase: (flags & FLAG_BASE) !== 0,
    bodyBytes: view.getUint32(at + 20),
    entryCount: view.getUint32(at + 24),
  }
}

export function decodeRecord(bytes: Uint8Array, at: number, seed: number): Decoded {
  const header = decodeRecordHeader(bytes, at, seed)
  if (typeof header === 'string') return { ok: false, fault: header, header: null }
  const bodyAt = at + RECORD_HEADER_BYTES
  if (header.bodyBytes > bytes.length - bodyAt - RECORD_TRAILER_BYTES) {
    return { ok: false, fault: 'bad length', header }
  }
  const bodyEnd = bodyAt + header.bodyBytes
  const view = viewOf(bytes)
  const checksum = crc32(bytes.subarray(at, bodyEnd), seed)
  if (view.getUint32(bodyEnd) !== checksum || view.getUint32(bodyEnd + 4) !== END_MAGIC) {
    return { ok: false, fault: 'bad checksum', header }
  }
  const body = decodeBody(view, bytes, bodyAt, bodyEnd, header)
  if (body === null) return { ok: false, fault: 'bad body', header }
  const end = bodyEnd + RECORD_TRAILER_BYTES
  // The fields are listed by name, because V8 gives a separate hidden class to each object that is
  // built by spreading and adding fields.
  const { sequence, previous, hasHardState, hasStart, hasBase, bodyBytes, entryCount } = header
  const { start, base, hardState, entries } = body
  return {
    ok: true,
    record: {
      sequence,
      previous,
      hasHardState,
      hasStart,
      hasBase,
      bodyBytes,
      entryCount,
      start,
      base,
      hardState,
      entries,
      at,
      end,
      checksum,
    },
  }
}

function decodeBody(
  view: DataView,
  bytes: Uint8Array,
  from: number,
  end: number,
  header: RecordHeader,
) {
  const idsEnd = from + (Number(header.hasStart) + Number(header.hasBase)) * ID_BYTES
  if (idsEnd > end) return null
  const start = header.hasStart ? readId(view, from) : null
  const base = header.hasBase ? readId(view, idsEnd - ID_BYTES) : null
  if ((header.hasStart && start === null) || (header.hasBase && base === null)) return null
  const state = header.hasHardState ? readHardState(view, bytes, idsEnd, end) : null
  if (header.hasHardState && state === null) return null
  const entries = readEntries(view, bytes, state?.next ?? idsEnd, end)
  if (entries?.length !== header.entryCount) return null
  return {
    /**
     * The last entry of the log when this batch was written, {0, 0} for none. The first batch of
     * each segment stores it together with the hard state, so that the log can be read without the
     * earlier segments.
     */
    start,
    /** When set, all earlier entries are dropped, and the log starts after this entry. */
    base,
    hardState: state?.hardState ?? null,
    /** Payloads are views of the input. */
    entries,
  }
}

function readId(view: DataView, at: number): EntryId | null {
  const term = readU64(view, at)
  const index = readU64(view, at + 8)
  return term === null || index === null ? null : { term, index }
}

function readHardState(
  view: DataView,
  bytes: Uint8Array,
  at: number,
  end: number,
): { hardState: HardState; next: number } | null {
  if (end - at < HARD_STATE_FIXED_BYTES) return null
  const voteAt = at + HARD_STATE_FIXED_BYTES
  const voteEnd = voteAt + view.getUint8(at + 16)
  const term = readU64(view, at)
  const commit = readU64(view, at + 8)
  if (voteEnd > end || term === null || commit === null) return null
  const vote = Buffer.from(bytes.buffer, bytes.byteOffset + voteAt, voteEnd - voteAt).toString(
    'latin1',
  )
  return { hardState: { term, vote: vote === '' ? null : vote, commit }, next: voteEnd }
}

function readEntries(view: DataView, bytes: Uint8Array, from: number, end: number): Entry[] | null {
  const entries: Entry[] = []
  for (let at = from; at < end;) {
    const read = readEntry(view, bytes, at, end)
    const last = entries[entries.length - 1]
    if (read === null || (last !== undefined && read.entry.index !== last.index + 1)) return null
    entries.push(read.entry)
    at = read.next
  }
  return entries
}

/**
 * Returns the offset of the first valid record header at or after `from` whose sequence is above
 * `sequence`, or null.
 */
export function findLaterRecord(
  bytes: Uint8Array,
  from: number,
  seed: number,
  sequence: number,
): number | null {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const magic = Uint8Array.of(0x52, 0x50, 0x32, 0x42)
  for (let at = text.indexOf(magic, from); at !== -1; at = text.indexOf(magic, at + 1)) {
    const header = decodeRecordHeader(bytes, at, seed)
    if (typeof header !== 'string' && header.sequence > sequence) return at
  }
  return null
}

/** Returns the offset after the last non-zero byte, but at least `from`. */
export function endOfContent(bytes: Uint8Array, from: number): number {
  let end = bytes.length
  for (let block = ZEROS.length; block >= ZEROS_MIN; block >>= 4) {
    while (end > from && isZero(bytes, Math.max(from, end - block), end)) {
      end = Math.max(from, end - block)
    }
  }
  while (end > from && bytes[end - 1] === 0) end--
  return end
}

const ZEROS = new Uint8Array(1 << 16)
/** Below this block size, checking byte by byte is just as fast. */
const ZEROS_MIN = 256

/** The range must not be longer than ZEROS. */
function isZero(bytes: Uint8Array, from: number, to: number): boolean {
  return Buffer.compare(bytes.subarray(from, to), ZEROS.subarray(0, to - from)) === 0
}
