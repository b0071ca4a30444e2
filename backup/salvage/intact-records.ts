/**
 * Finds the intact records and items in a snapshot of which some bytes are lost.
 *
 * A snapshot consists of *pieces*, which hold *records* (node/state/pieces.ts). A record of *items*
 * has a sorted run of keys, or of the catalog's rows.
 */
import { viewOf } from '../../base/pure/data-view.ts'
import { MACHINE } from '../../node/state/applied-state.ts'
import { ITEMS, OBJECTS } from '../../node/state/kv/snapshot-codec.ts'
import { FIRST, WHOLE } from '../../node/state/pieces.ts'
import {
  PIECE_HEADER_BYTES,
  SNAPSHOT_TRAILER_BYTES,
} from '../../node/storage/snapshots/snapshot-format.ts'
import { compareBytes } from '../../protocol/bytes.ts'

/** `known` has a 1 for each byte that is intact, and a 0 for each that is lost. */
export interface PartialBytes {
  readonly bytes: Buffer
  readonly known: Buffer
}

/** Marks the place in a sequence where something is lost. */
export const LOST = null

const PIECE_MAGIC = 'RP2P'
/**
 * A piece of a snapshot begins with two bytes: the part of the state that it belongs to, and its
 * kind. A record begins with its length.
 */
const TYPE_BYTES = 2
const LENGTH_BYTES = 4
/** An item has four numbers of 8 bytes, and the lengths of its media type, key and value. */
const ITEM_HEAD_BYTES = 41

export function isKnown({ known }: PartialBytes, start = 0, end = known.length): boolean {
  return end <= known.length && !known.subarray(start, end).includes(0)
}

function partOf({ bytes, known }: PartialBytes, start: number, end?: number): PartialBytes {
  return { bytes: bytes.subarray(start, end), known: known.subarray(start, end) }
}

/** Yields the pieces of a snapshot file. The first two bytes of each are intact. */
export function* piecesIn(file: PartialBytes): Generator<PartialBytes | typeof LOST> {
  const end = file.bytes.length - SNAPSHOT_TRAILER_BYTES
  const isHeadKnown = (at: number): boolean =>
    isKnown(file, at, at + PIECE_HEADER_BYTES + TYPE_BYTES)
  const next = (at: number): number =>
    file.bytes.toString('latin1', at, at + PIECE_MAGIC.length) === PIECE_MAGIC
      ? at + PIECE_HEADER_BYTES + file.bytes.readUInt32BE(at + PIECE_MAGIC.length)
      : Number.POSITIVE_INFINITY
  // A stored value may contain the magic bytes too. A real piece is recognised by following the
  // lengths from it, which must lead to the end of the file or to lost bytes.
  const beginsChain = (start: number): boolean => {
    let at = start
    while (at < end && isHeadKnown(at)) at = next(at)
    return at > start && at <= end
  }
  for (let at = 0; at < end;) {
    let start = file.bytes.indexOf(PIECE_MAGIC, at)
    while (start >= 0 && !beginsChain(start)) start = file.bytes.indexOf(PIECE_MAGIC, start + 1)
    if (start < 0) return yield LOST
    if (at > 0 || !isKnown(file, 0, start)) yield LOST
    for (at = start; at < end && isHeadKnown(at); at = next(at))
      yield partOf(file, at + PIECE_HEADER_BYTES, next(at))
  }
}

/** Yields the records of the state machine. The first byte of each, its type, is intact. */
export function* recordsIn(
  pieces: Iterable<PartialBytes | typeof LOST>,
): Generator<PartialBytes | typeof LOST> {
  let large = [] as PartialBytes[]
  let missing = 0
  for (const piece of pieces) {
    const kind = piece?.bytes[1]
    if (piece === LOST || kind === WHOLE || kind === FIRST) missing = 0
    if (piece === LOST) yield LOST
    else if (piece.bytes[0] !== MACHINE) continue
    else if (kind === WHOLE) yield* smallRecords(partOf(piece, TYPE_BYTES))
    else {
      if (kind === FIRST && isKnown(piece, 0, TYPE_BYTES + LENGTH_BYTES + 1))
        [large, missing] = [[], piece.bytes.readUInt32BE(TYPE_BYTES)]
      if (missing === 0) yield LOST
      if (missing === 0) continue
      const part = partOf(piece, TYPE_BYTES + (kind === FIRST ? LENGTH_BYTES : 0))
      large.push(part)
      missing -= part.bytes.length
      if (missing > 0) continue
      const joined = (name: keyof PartialBytes): Buffer =>
        Buffer.concat(large.map((one) => one[name]))
      yield { bytes: joined('bytes'), known: joined('known') }
    }
  }
}

function* smallRecords(piece: PartialBytes): Generator<PartialBytes | typeof LOST> {
  const { bytes, known } = piece
  const endOf = (at: number): number => at + LENGTH_BYTES + bytes.readUInt32BE(at)
  const hasHead = (at: number): boolean => isKnown(piece, at, at + LENGTH_BYTES + 1)
  // After lost bytes, resume at the next known head of a record of items. The backup's index stores
  // those heads, so they survive the loss of their segment.
  const resumes = (at: number): boolean =>
    known[at - 1] === 0 &&
    hasHead(at) &&
    [ITEMS, OBJECTS].includes(Number(bytes[at + LENGTH_BYTES])) &&
    endOf(at) <= bytes.length
  for (let at = 0; at < bytes.length; at = endOf(at)) {
    if (!hasHead(at)) yield LOST
    if (!hasHead(at)) while (at < bytes.length && !resumes(at)) at++
    if (at === bytes.length) return
    yield partOf(piece, at + LENGTH_BYTES, endOf(at))
  }
}

export interface EncodedItem {
  readonly key: Uint8Array
  readonly bytes: Uint8Array
}

/**
 * Yields the items of a record, whose keys are all greater than `after`. Nothing marks the start of
 * an item. So after lost bytes, it resumes at the first offset from which a chain of items with
 * ascending keys leads exactly to the end of the record, or to the next lost bytes.
 */
export function* itemsIn(
  record: PartialBytes,
  after: Uint8Array,
): Generator<EncodedItem | typeof LOST> {
  const { bytes } = record
  const view = viewOf(record.bytes)
  /** Returns the end of a plausible item, or null. */
  const endOf = (at: number): number | null => {
    if (!isKnown(record, at, at + ITEM_HEAD_BYTES)) return null
    const numberAt = (field: number): bigint => view.getBigUint64(at + 8 * field)
    const revision = numberAt(0)
    const created = numberAt(1)
    const version = numberAt(2)
    const fits =
      bytes[0] === OBJECTS
        ? revision + created + version + numberAt(3) === 0n
        : created > 0n && created <= revision && revision < 2n ** 53n && version < 2n ** 53n
    const keyBytes = view.getUint32(at + 33)
    const end = at + ITEM_HEAD_BYTES + view.getUint8(at + 32) + keyBytes + view.getUint32(at + 37)
    return fits && keyBytes > 0 && end <= bytes.length ? end : null
  }
  const keyAt = (at: number): Buffer =>
    bytes.subarray(at + ITEM_HEAD_BYTES, at + ITEM_HEAD_BYTES + view.getUint32(at + 33))
  const chainFrom = (
    start: number,
    first: Uint8Array,
  ): { items: EncodedItem[]; end: number } | null => {
    const items: EncodedItem[] = []
    for (let at = start, last = first; ;) {
      const end = endOf(at)
      const isCut =
        end === null
          ? !isKnown(record, at, Math.min(bytes.length, at + ITEM_HEAD_BYTES))
          : !isKnown(record, at, end)
      if (at === bytes.length || isCut) return { items, end: at }
      if (end === null || compareBytes(last, keyAt(at)) >= 0) return null
      last = keyAt(at)
      items.push({ key: last, bytes: bytes.subarray(at, end) })
      at = end
    }
  }
  for (let at = 1, last = after, isLost = false; at < bytes.length;) {
    const chain = record.known[at] === 1 ? chainFrom(at, last) : null
    if (chain?.items.length) {
      yield* chain.items
      ;[at, last, isLost] = [chain.end, chain.items.at(-1)?.key ?? last, false]
      continue
    }
    if (!isLost) yield LOST
    isLost = true
    // If an item's head is intact but its rest is not, skip the whole item. Otherwise bytes of its
    // value could be mistaken for an item.
    const loss = record.known.indexOf(0, at)
    const isCut = chain !== null && loss >= 0 && loss < (endOf(at) ?? 0)
    at = isCut ? (endOf(at) ?? 0) : at + 1
  }
}
