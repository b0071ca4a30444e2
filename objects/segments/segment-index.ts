/**
 * The index that lists the segments of a snapshot (cutter.ts). It is a stored format, and its
 * integers are big-endian:
 *
 *   index     u32 unit, 12 bytes seed, and then an entry for each segment
 *   entry     12 bytes id, 32 bytes SHA-256 of the content, u32 size of the content,
 *             u32 length of the framing, framing
 *   framing   repeated: u32 offset in the segment's content, u8 length, the bytes to insert there
 *
 * The segments in their order, each with its framing inserted, are a snapshot file with all its
 * checksums. objects/in-node/snapshot-spans.ts says which bytes are framing.
 *
 * In a backup each segment is a file of its own with a random id. So the values that only a removed
 * backup had are deleted with it, and nothing is ever repacked. In a restore point each segment is
 * a blob of one chunk.
 */
import { ByteReader, ByteWriter, MalformedError } from '../../protocol/bytes.ts'
import { ID_DIGITS } from '../../protocol/object-names.ts'
import type { Cutting } from '../../protocol/points.ts'

const HASH_BYTES = 32
/** Segments are small, so this many are transferred at a time to hide the round trips. */
export const PARALLEL_SEGMENTS = 16

export interface Segment {
  readonly id: string
  /** The SHA-256 and the size of its content. */
  readonly hash: string
  readonly size: number
  /** The bytes that the snapshot has between those of the content, with their offsets. */
  readonly framing: Uint8Array
}

export interface SegmentIndex {
  readonly cutting: Cutting
  readonly segments: readonly Segment[]
}

export function encodeIndex({ cutting, segments }: SegmentIndex): Uint8Array {
  const writer = new ByteWriter().u32(cutting.unit).raw(Uint8Array.fromHex(cutting.seed))
  for (const { id, hash, size, framing } of segments)
    writer.raw(Uint8Array.fromHex(id)).raw(Uint8Array.fromHex(hash)).u32(size).bytes(framing)
  return writer.finish()
}

/** Throws MalformedError. */
export function decodeIndex(bytes: Uint8Array): SegmentIndex {
  const reader = new ByteReader(bytes)
  const cutting = { unit: reader.u32(), seed: reader.raw(ID_DIGITS / 2).toHex() }
  const segments: Segment[] = []
  while (reader.remaining > 0) {
    const id = reader.raw(ID_DIGITS / 2).toHex()
    const hash = reader.raw(HASH_BYTES).toHex()
    segments.push({ id, hash, size: reader.u32(), framing: reader.bytes() })
  }
  return { cutting, segments }
}

export function writeFraming(writer: ByteWriter, offset: number, bytes: Uint8Array): void {
  writer.u32(offset).u8(bytes.length).raw(bytes)
}

/** Returns the segment's part of the snapshot. Padding after the content is ignored. */
export function framed(segment: Segment, content: Uint8Array): Uint8Array {
  const reader = new ByteReader(content)
  const writer = new ByteWriter(framedSize([segment]))
  for (const [offset, bytes] of insertsOf(segment))
    writer.raw(reader.raw(offset - reader.at)).raw(bytes)
  return writer.raw(reader.raw(segment.size - reader.at)).finish()
}

export function framedSize(segments: readonly Segment[]): number {
  let size = 0
  for (const segment of segments) {
    size += segment.size
    for (const [, bytes] of insertsOf(segment)) size += bytes.length
  }
  return size
}

export function* insertsOf({
  framing,
  size,
}: Pick<Segment, 'framing' | 'size'>): Generator<[offset: number, bytes: Uint8Array]> {
  let last = 0
  for (const reader = new ByteReader(framing); reader.remaining > 0;) {
    const offset = reader.u32()
    if (offset < last || offset > size)
      throw new MalformedError(
        `framing must have an offset of ${last} to ${size}, but has ${offset}`,
      )
    last = offset
    yield [offset, reader.raw(reader.u8())]
  }
}
