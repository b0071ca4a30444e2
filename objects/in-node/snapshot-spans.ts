/**
 * Produces the bytes of a snapshot file, separated into *framing* and *content*. Only the content
 * is cut into segments (objects/segments/cutter.ts), and the framing is stored in their index.
 *
 * The state is written as *records*, which are packed into *pieces* of up to 64 KiB
 * (node/state/pieces.ts). A *record of items* holds a run of keys, or of the catalog's rows.
 * Framing is what depends on a position in the file: the header and the two type bytes of each
 * piece, the length and type of a record of items, and the length of any other large record. So the
 * content is the same on each member, even if the members end their records of items and their
 * pieces at different places.
 */

import { MACHINE } from '../../node/state/applied-state.ts'
import { ITEMS, OBJECTS } from '../../node/state/kv/snapshot-codec.ts'
import { cutIntoPieces, FIRST, PieceJoiner, WHOLE } from '../../node/state/pieces.ts'
import {
  encodePieceHeader,
  encodeSnapshotHeader,
  encodeSnapshotTrailer,
  SNAPSHOT_TRAILER_BYTES,
} from '../../node/storage/snapshots/snapshot-format.ts'
import type { SnapshotMeta } from '../../node/storage/snapshots/snapshots.ts'
import { ByteReader } from '../../protocol/bytes.ts'
import type { Span } from '../segments/cutter.ts'

/**
 * Only a record of at least this size has its length in the framing. With small records too, the
 * framing of each snapshot would be larger than its changed content.
 */
const LARGE_RECORD_BYTES = 4096
const LENGTH_BYTES = 4
/**
 * A piece begins with two bytes. One names the part of the state that it belongs to, and the other
 * tells whether it has whole records or a part of one (pieces.ts).
 */
const TYPE_BYTES = 2

export async function* snapshotSpans(
  meta: SnapshotMeta,
  pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  isKeyValue: boolean,
): AsyncGenerator<Span> {
  const header = encodeSnapshotHeader(meta)
  const sizeBytes = header.bytes.length + SNAPSHOT_TRAILER_BYTES
  const trailer = { pieces: 0, sizeBytes, previous: header.checksum }
  yield { content: header.bytes }
  for await (const piece of pieces) {
    const { bytes, checksum } = encodePieceHeader(piece, trailer.previous)
    trailer.pieces++
    trailer.sizeBytes += bytes.length + piece.length
    trailer.previous = checksum
    let framing: Uint8Array = Buffer.concat([bytes, piece.subarray(0, TYPE_BYTES)])
    let at = TYPE_BYTES
    for (const [start, end] of recordHeads(piece, isKeyValue && piece[0] === MACHINE)) {
      yield { framing, content: piece.subarray(at, start) }
      framing = piece.subarray(start, end)
      at = end
    }
    yield { framing, content: piece.subarray(at) }
  }
  yield { content: encodeSnapshotTrailer(trailer) }
}

/** Yields the ranges at the start of a piece's records that are framing. */
function* recordHeads(piece: Uint8Array, mayHaveItems: boolean): Generator<[number, number]> {
  // The piece with the metadata has no kind and no records: its second byte begins its JSON.
  if (piece[1] !== WHOLE && piece[1] !== FIRST) return
  for (const reader = new ByteReader(piece, TYPE_BYTES); reader.remaining > 0;) {
    const start = reader.at
    const length = reader.u32()
    if (mayHaveItems && hasItems(piece[reader.at])) yield [start, start + LENGTH_BYTES + 1]
    else if (length >= LARGE_RECORD_BYTES) yield [start, start + LENGTH_BYTES]
    reader.skip(Math.min(length, reader.remaining))
  }
}

/** Yields pieces with only the keys and the catalog of the key-value machine. */
export async function* onlyTables(
  pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const records: Uint8Array[] = []
  const joiner = new PieceJoiner((record) => void (hasItems(record[0]) && records.push(record)))
  for await (const piece of pieces) {
    if (piece[0] === MACHINE) joiner.write(piece.subarray(1))
    yield* cutIntoPieces(MACHINE, records.splice(0))
  }
}

function hasItems(recordType: number | undefined): boolean {
  return recordType === ITEMS || recordType === OBJECTS
}
