/**
 * A machine serializes its state as records of up to RECORD_BYTES_MAX. A snapshot holds pieces of a
 * bounded size: many small records in one piece, a large record over several. Joining the pieces
 * gives the same records again. Pure.
 *
 *   u8 0, then whole records: u32 length, bytes, until the end of the piece
 *   u8 1, u32 length of one large record, its first bytes
 *   u8 2, more bytes of it
 */
import { ByteReader, ByteWriter, MalformedError } from '../../protocol/bytes.ts'

/**
 * A piece is small enough to be written between two requests without delaying them, and large
 * enough to keep the overhead low. With the leading byte that names the part of the state, it has
 * 64 KiB.
 */
export const PIECE_BYTES_MAX = 64 * 1024 - 1
/**
 * The size limit of a record. It is far above the size of any entry or reply, so a record that
 * claims more is corrupt.
 */
export const RECORD_BYTES_MAX = 64 * 1024 * 1024

const NOTHING = new Uint8Array(0)
export const WHOLE = 0
export const FIRST = 1
const MORE = 2
const FIRST_HEADER_BYTES = 1 + 4

/**
 * Cuts records into pieces, each prefixed with the byte `part`, which the caller strips before it
 * joins them. Records are pulled lazily. All pieces share one buffer, so each is valid only until
 * the next: fresh arrays would create as much garbage as the state has bytes.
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
 * Joins pieces to records again. It allocates memory as bytes arrive, never for a claimed length. A
 * piece that is too large, empty or of an unexpected kind is malformed.
 */
export class PieceJoiner {
  readonly #record: (record: Uint8Array) => void
  readonly #borrows: boolean
  /** The large record that is being reassembled, and how many of its bytes are still to come. */
  #large = new ByteWriter(NOTHING)
  #missingBytes = 0

  /**
   * The callback gets a small record as a view of the piece. If it `borrows`, it keeps no record,
   * and the large ones share one buffer.
   */
  constructor(record: (record: Uint8Array) => void, borrows = false) {
    this.#record = record
    this.#borrows = borrows
  }

  /**
   * Takes the next piece, and passes each record that it completes to the callback. Throws
   * MalformedError.
   */
  write(piece: Uint8Array): void {
    if (piece.length > PIECE_BYTES_MAX) {
      throw new MalformedError(
        `a piece must have at most ${PIECE_BYTES_MAX} bytes, but has ${piece.length}`,
      )
    }
    const reader = new ByteReader(piece)
    const type = reader.u8()
    if ((type === MORE) !== this.#missingBytes > 0) {
      throw new MalformedError(
        type === MORE
          ? 'a piece continues a large record, but none has begun'
          : 'a piece must continue the unfinished large record, but begins another one',
      )
    }
    switch (type) {
      case WHOLE:
        if (reader.remaining === 0)
          throw new MalformedError('a piece must hold a record, but is empty')
        while (reader.remaining > 0) this.#record(reader.bytes())
        return
      case FIRST:
        return this.#begin(reader.u32(), reader.rest())
      case MORE:
        return this.#append(reader.rest())
      default:
        throw new MalformedError(`the kind of a piece must be ${WHOLE} to ${MORE}, but is ${type}`)
    }
  }

  /** Ends the input. Throws MalformedError if the last record is incomplete. */
  finish(): void {
    if (this.#missingBytes > 0)
      throw new MalformedError('the last record of the snapshot is cut off')
  }

  #begin(bytes: number, first: Uint8Array): void {
    if (bytes + FIRST_HEADER_BYTES <= PIECE_BYTES_MAX || bytes > RECORD_BYTES_MAX) {
      throw new MalformedError(
        `a large record must exceed one piece and have at most ${RECORD_BYTES_MAX} bytes, but claims ${bytes}`,
      )
    }
    this.#large = new ByteWriter(this.#large.room)
    this.#missingBytes = bytes
    this.#append(first)
  }

  #append(bytes: Uint8Array): void {
    if (bytes.length > this.#missingBytes || bytes.length === 0) {
      throw new MalformedError(
        `a piece must add 1 to ${this.#missingBytes} bytes to the large record, but adds ${bytes.length}`,
      )
    }
    this.#large.raw(bytes)
    this.#missingBytes -= bytes.length
    if (this.#missingBytes > 0) return
    this.#record(this.#borrows ? this.#large.since(0) : this.#large.finish())
  }
}
