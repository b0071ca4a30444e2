/**
 * A machine gives its state in records of any size. A snapshot holds pieces of a bounded size: many small records in one piece, a
 * large record over several. Joining the pieces gives the same records again. Pure.
 *
 *   u8 0, then whole records: u32 length, bytes, until the end of the piece
 *   u8 1, u32 length of one large record, its first bytes
 *   u8 2, more bytes of it
 */
import { ByteReader, ByteWriter, MalformedError } from '../../protocol/bytes.ts'

/**
 * Small enough to be written between two requests without a delay, large enough to cost little each. With the byte that names the
 * part of the state a piece has 64 KiB.
 */
export const PIECE_BYTES_MAX = 64 * 1024 - 1
/** Far above any entry or reply in a frame: a record that claims more is damaged. */
export const RECORD_BYTES_MAX = 64 * 1024 * 1024

const NOTHING = new Uint8Array(0)
const WHOLE = 0
const FIRST = 1
const MORE = 2
const FIRST_HEADER_BYTES = 1 + 4

/**
 * Each piece has the byte `part` in front, which is not for the joiner. Lazily: a record is asked for only when the pieces before it
 * are taken. A piece is valid until the next one: new arrays would be as much garbage as the state has bytes.
 */
export function* cutIntoPieces(part: number, records: Iterable<Uint8Array>): Generator<Uint8Array> {
  let piece = new ByteWriter(NOTHING)
  const begin = (type: number): ByteWriter => {
    piece = new ByteWriter(piece.room).u8(part).u8(type)
    return piece
  }
  const hasRoom = (bytes: number) => piece.length + 4 + bytes <= 1 + PIECE_BYTES_MAX
  begin(WHOLE)
  for (const record of records) {
    if (record.length > RECORD_BYTES_MAX) throw new Error(`bug: a record of ${record.length} bytes`)
    if (!hasRoom(record.length) && piece.length > 2) {
      yield piece.since(0)
      begin(WHOLE)
    }
    if (hasRoom(record.length)) {
      piece.bytes(record)
      continue
    }
    const first = PIECE_BYTES_MAX - FIRST_HEADER_BYTES
    yield begin(FIRST).u32(record.length).raw(record.subarray(0, first)).since(0)
    for (let at = first; at < record.length; at += PIECE_BYTES_MAX - 1) {
      yield begin(MORE)
        .raw(record.subarray(at, at + PIECE_BYTES_MAX - 1))
        .since(0)
    }
    begin(WHOLE)
  }
  if (piece.length > 2) yield piece.since(0)
}

/**
 * Joins pieces to records again. It takes memory as bytes arrive, never for a claimed length. Pieces that `cutIntoPieces` would not
 * write are malformed.
 */
export class PieceJoiner {
  readonly #record: (record: Uint8Array) => void
  /** The large record under way: its parts so far, copied. */
  #large: { readonly bytes: number; readonly parts: Uint8Array[]; missing: number } | null = null

  /** The record is a view of the piece: copy what is kept. */
  constructor(record: (record: Uint8Array) => void) {
    this.#record = record
  }

  /** Throws MalformedError. */
  write(piece: Uint8Array): void {
    if (piece.length > PIECE_BYTES_MAX) {
      throw new MalformedError(`a piece has ${piece.length} bytes`)
    }
    const reader = new ByteReader(piece)
    const type = reader.u8()
    if ((type === MORE) !== (this.#large !== null)) {
      throw new MalformedError('a piece does not follow the one before')
    }
    switch (type) {
      case WHOLE:
        if (reader.remaining === 0) throw new MalformedError('a piece is empty')
        while (reader.remaining > 0) this.#record(reader.bytes())
        return
      case FIRST:
        return this.#begin(reader.u32(), reader.rest())
      case MORE:
        return this.#append(reader.rest())
      default:
        throw new MalformedError(`unknown kind of piece ${type}`)
    }
  }

  /** Nothing more comes. Throws MalformedError when a record is not complete. */
  finish(): void {
    if (this.#large !== null) throw new MalformedError('the last record is cut off')
  }

  #begin(bytes: number, first: Uint8Array): void {
    if (bytes + FIRST_HEADER_BYTES <= PIECE_BYTES_MAX || bytes > RECORD_BYTES_MAX) {
      throw new MalformedError(`a large record claims ${bytes} bytes`)
    }
    this.#large = { bytes, parts: [], missing: bytes }
    this.#append(first)
  }

  #append(bytes: Uint8Array): void {
    const large = this.#large
    if (large === null || bytes.length > large.missing || bytes.length === 0) {
      throw new MalformedError(`${bytes.length} bytes do not fit the record`)
    }
    large.parts.push(bytes.slice())
    large.missing -= bytes.length
    if (large.missing > 0) return
    this.#large = null
    const whole = new Uint8Array(large.bytes)
    let at = 0
    for (const part of large.parts) {
      whole.set(part, at)
      at += part.length
    }
    this.#record(whole)
  }
}
