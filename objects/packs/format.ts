/**
 * The bytes of a pack file (docs/internals/packs.md).
 *
 * A *pack* holds many small chunks, each as one *record*. It consists of *blocks* of 4,096 bytes,
 * and its first blocks are an *index* of its records.
 */
import { crc32 } from 'node:zlib'
import { blobOf, type Chunk, chunkName } from '../../node/state/catalog/records.ts'
import { ID_DIGITS } from '../../protocol/object-names.ts'
import type { Pieces } from '../host.ts'

export const PACKS_FOLDER = 'packs'
export const PACKED_BYTES_MAX = 256 * 1024
export const BLOCK_BYTES = 4096
export const INDEX_BLOCKS = 4
export const BLOCKS_MAX = 4096
export const RECORDS_MAX = 800

const MAGIC = { record: 0x5250_4331, index: 0x5250_4931 }
const CHECKED_AT = 8
export const ENTRY_BYTES = 20
const ENTRIES_AT = CHECKED_AT + 4
const HEADER_BYTES = CHECKED_AT + ENTRY_BYTES + 4
const ZEROS = Buffer.alloc(BLOCK_BYTES)

export interface Entry extends Pick<Chunk, 'name' | 'size'> {
  readonly block: number
}

export interface PackedChunk extends Pick<Chunk, 'name' | 'size' | 'crc'> {
  readonly pieces: Pieces
}

/** A record as it was read. Its data has not been checked, and may be cut short. */
export interface FoundRecord extends Entry {
  readonly crc: number
  readonly bytes: Uint8Array
}

/** The blocks from `start` up to, but without, `end`. */
export interface Blocks {
  readonly start: number
  readonly end: number
}

export function blockCountOf(size: number): number {
  return Math.ceil((HEADER_BYTES + size) / BLOCK_BYTES)
}

export function blocksOf({ block, size }: Entry): Blocks {
  return { start: block, end: block + blockCountOf(size) }
}

export function zeroBlocks(count: number): Uint8Array[] {
  return Array<Uint8Array>(count).fill(ZEROS)
}

export function encodeRecord(pack: string, block: number, chunk: PackedChunk): Uint8Array[] {
  const header = Buffer.allocUnsafe(HEADER_BYTES)
  const size = chunk.size
  writeEntry(header, CHECKED_AT, { name: chunk.name, block, size })
  header.writeUInt32BE(chunk.crc, HEADER_BYTES - 4)
  const padding = ZEROS.subarray(0, blockCountOf(size) * BLOCK_BYTES - HEADER_BYTES - size)
  return [sealed(pack, MAGIC.record, header), ...chunk.pieces, padding]
}

/** Decodes the record at `block`. `from` holds the bytes of the pack from that block on. */
export function decodeRecord(pack: string, block: number, from: Uint8Array): FoundRecord | null {
  const header = unsealed(pack, MAGIC.record, from, HEADER_BYTES)
  const entry = header && readEntry(header, CHECKED_AT)
  if (header === null || entry?.block !== block) return null
  const { name, size } = entry
  const bytes = from.subarray(HEADER_BYTES, HEADER_BYTES + size)
  return { name, block, size, crc: header.readUInt32BE(HEADER_BYTES - 4), bytes }
}

export function isWhole(record: FoundRecord | null): record is FoundRecord {
  return (
    record !== null && record.bytes.length === record.size && crc32(record.bytes) === record.crc
  )
}

export function encodeIndex(pack: string, entries: readonly Entry[]): Uint8Array {
  const index = Buffer.alloc(INDEX_BLOCKS * BLOCK_BYTES)
  index.writeUInt32BE(entries.length, CHECKED_AT)
  for (const [at, entry] of entries.entries())
    writeEntry(index, ENTRIES_AT + at * ENTRY_BYTES, entry)
  return sealed(pack, MAGIC.index, index)
}

/** Returns the bytes of the index's entries, or null if it is not valid. */
export function checkedIndex(pack: string, from: Uint8Array): Buffer | null {
  const index = unsealed(pack, MAGIC.index, from, INDEX_BLOCKS * BLOCK_BYTES)
  const length = index?.readUInt32BE(CHECKED_AT) ?? 0
  if (index === null || length > RECORDS_MAX) return null
  return index.subarray(ENTRIES_AT, ENTRIES_AT + length * ENTRY_BYTES)
}

export function decodeEntries(bytes: Buffer): Entry[] {
  const length = bytes.length / ENTRY_BYTES
  return Array.from({ length }, (_, at) => readEntry(bytes, at * ENTRY_BYTES))
}

/**
 * Whether the index or the first record has the magic of a later format. Later formats end in an
 * even digit, because no checksum covers the magic, and one flipped bit can turn the present 1 into
 * 3, 5 or 9.
 */
export function isOfLaterFormat(pack: Uint8Array): boolean {
  return [0, INDEX_BLOCKS * BLOCK_BYTES].some((at) =>
    /^RP[CI][2468]$/.test(String.fromCharCode(...pack.subarray(at, at + 4))),
  )
}

/** Finds the records in the bytes of a pack, and its *debris*: other blocks that are not zeros. */
export function scanPack(
  pack: string,
  bytes: Uint8Array,
): { readonly records: FoundRecord[]; readonly debris: Blocks[] } {
  const found: ReturnType<typeof scanPack> = { records: [], debris: [] }
  for (let block = INDEX_BLOCKS; block * BLOCK_BYTES < bytes.length;) {
    const rest = bytes.subarray(block * BLOCK_BYTES)
    const record = decodeRecord(pack, block, rest)
    if (record !== null) found.records.push(record)
    else if (!ZEROS.equals(rest.subarray(0, BLOCK_BYTES)))
      found.debris.push({ start: block, end: block + 1 })
    block += record === null ? 1 : blockCountOf(record.size)
  }
  return found
}

function writeEntry(to: Buffer, at: number, { name, block, size }: Entry): void {
  to.write(blobOf(name) + name.slice(ID_DIGITS + 1), at, 'hex')
  to.writeUInt16BE(block, at + 14)
  to.writeUInt32BE(size, at + 16)
}

function readEntry(from: Buffer, at: number): Entry {
  return {
    name: chunkName(from.toString('hex', at, at + 12), from.readUInt16BE(at + 12)),
    block: from.readUInt16BE(at + 14),
    size: from.readUInt32BE(at + 16),
  }
}

function checkOf(pack: string, bytes: Buffer): number {
  return crc32(bytes.subarray(CHECKED_AT), crc32(pack))
}

function sealed(pack: string, magic: number, bytes: Buffer): Buffer {
  bytes.writeUInt32BE(magic)
  bytes.writeUInt32BE(checkOf(pack, bytes), 4)
  return bytes
}

function unsealed(pack: string, magic: number, from: Uint8Array, length: number): Buffer | null {
  if (from.length < length) return null
  const bytes = Buffer.from(from.buffer, from.byteOffset, length)
  return bytes.readUInt32BE() === magic && bytes.readUInt32BE(4) === checkOf(pack, bytes)
    ? bytes
    : null
}
