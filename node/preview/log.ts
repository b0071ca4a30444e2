/**
 * Reads the write-ahead log of the preview, the version before the first release (commit d75d589).
 * Its records have the released layout. Its segments have version 2, which no release writes, are
 * never reused, and seed every checksum from the storageId alone. This file only reads: a torn last
 * batch is skipped, not repaired.
 */
import { crc32 } from 'node:zlib'
import type { Disk } from '../../directory/disk.ts'
import { readU64 } from '../raft/entry-codec.ts'
import type { Recovered } from '../storage/storage.ts'
import type { SegmentFormat } from '../storage/wal/dump.ts'
import { listSegments } from '../storage/wal/recovery.ts'
import { corrupt, Replay } from '../storage/wal/replay.ts'
import {
  findLaterRecord,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  segmentNumber,
  storageSeed,
} from '../storage/wal/segment.ts'

const MAGIC = 0x52503257_414c0d0an // "RP2WAL\r\n"
const VERSION = 2
const CHECKED_BYTES = 60

export const PREVIEW_SEGMENTS: SegmentFormat = { decodeHeader, seedOf: storageSeed }

/** Whether a segment in the folder has an intact header of the preview. */
export function isPreviewLog(disk: Disk, folder: string): boolean {
  return disk.list(folder).some((name) => {
    if (segmentNumber(name) === null) return false
    const head = disk.readPart(`${folder}/${name}`, 0, SEGMENT_HEADER_BYTES)
    return head !== null && typeof decodeHeader(head) !== 'string'
  })
}

/** Throws StorageError `corrupt-log` for any damage but a torn last batch. */
export function readPreviewLog(
  disk: Disk,
  folder: string,
  storageId: string,
): Pick<Recovered, 'base' | 'entries'> {
  const replay = new Replay(storageId)
  const seed = storageSeed(storageId)
  const segments = listSegments(disk, folder)
  for (const { path, number } of segments) {
    const file = disk.read(path) ?? new Uint8Array(0)
    // Convert to a plain Uint8Array, because `Buffer.slice` does not copy.
    const bytes = new Uint8Array(file.buffer, file.byteOffset, file.length)
    const header = decodeHeader(bytes)
    if (typeof header === 'string') throw corrupt(path, 0, header)
    if (header.storageId !== storageId || header.number !== number) {
      throw corrupt(path, 16, `it is segment ${header.number} of storage ${header.storageId}`)
    }
    if (bytes.length < header.sizeBytes) throw corrupt(path, bytes.length, 'it has lost its end')
    const { at } = replay.segment(path, bytes, header, seed)
    if (findLaterRecord(bytes, at, seed, replay.sequence + 1) !== null) {
      throw corrupt(path, at, `batch ${replay.sequence + 1} is damaged and later batches follow it`)
    }
  }
  return replay.result(segments.at(-1)?.path ?? folder)
}

/**
 * Returns the header, or a sentence fragment that says why the bytes are not a header of the
 * preview.
 */
function decodeHeader(bytes: Uint8Array): SegmentHeader | string {
  if (bytes.length < SEGMENT_HEADER_BYTES) return 'it ends in its header'
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const isIntact = view.getUint32(CHECKED_BYTES) === crc32(bytes.subarray(0, CHECKED_BYTES))
  if (!isIntact || view.getBigUint64(0) !== MAGIC) return 'its header is damaged'
  const version = view.getUint16(8)
  const number = readU64(view, 32)
  const sizeBytes = readU64(view, 40)
  if (version !== VERSION || number === null || sizeBytes === null) {
    return 'it was written by a different version than the other segments'
  }
  return { version, storageId: bytes.subarray(16, 32).toHex(), number, sizeBytes, isReused: false }
}
