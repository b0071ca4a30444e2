/**
 * Splits a stream into the JSON objects that `import` reads, with their line numbers. The objects
 * may stand one to a line, span several lines, or be the elements of an array. Lines end with LF,
 * CRLF or CR. Between objects, `#` and `//` begin a comment that ends with its line.
 *
 * It only finds where an object ends. Any other text is passed on up to the end of its line, so
 * that the parser refuses it.
 */
import { MalformedError } from '../../protocol/bytes.ts'

/**
 * The size limit of one object. It fits the largest value that any node accepts, even with each
 * byte escaped as \u0001.
 */
export const RECORD_BYTES_MAX = 32 * 1024 * 1024

const [TAB, LF, CR, SPACE, QUOTE, HASH, COMMA, SLASH, BACKSLASH] = Buffer.from('\t\n\r "#,/\\')
const [OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = Buffer.from('[]{}')
/** Concatenated files may each begin with a byte order mark. */
const BOM: ReadonlySet<number> = new Set(Buffer.from('\ufeff'))

export interface SplitRecord {
  /** The line on which the record begins. */
  readonly line: number
  readonly bytes: Buffer
}

export class RecordSplitter {
  /** The line on which the present or last record begins. */
  line = 1
  #currentLine = 1
  #previous: number | undefined
  #state: 'between' | 'object' | 'string' | 'escape' | 'other' = 'between'
  #depth = 0
  /** The line of the `[` that is still open. */
  #arrayLine: number | null = null
  #parts: Uint8Array[] = []
  #sizeBytes = 0;

  /** Throws MalformedError when a record is too long. */
  *push(chunk: Uint8Array): Generator<SplitRecord> {
    let start = 0
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at] as number
      const isLineEnd = byte === LF || byte === CR
      if (this.#state === 'between') {
        if (!isLineEnd) this.#begin(byte)
        start = at
      } else if (this.#ends(byte, isLineEnd)) yield* this.#take(chunk.subarray(start, at + 1))
      if (isLineEnd && !(byte === LF && this.#previous === CR)) this.#currentLine++
      this.#previous = byte
    }
    if (this.#state === 'between') return
    this.#parts.push(chunk.subarray(start))
    this.#sizeBytes += chunk.length - start
    if (this.#sizeBytes > RECORD_BYTES_MAX) {
      throw new MalformedError(
        `a line or object may have ${RECORD_BYTES_MAX} bytes, but this has more`,
      )
    }
  }

  /** Throws MalformedError when an array is not closed. */
  *end(): Generator<SplitRecord> {
    if (this.#state !== 'between') yield* this.#take(new Uint8Array(0))
    if (this.#arrayLine === null) return
    throw new MalformedError(
      `the array of line ${this.#arrayLine} must end with "]", but the input is cut off here`,
    )
  }

  #begin(byte: number): void {
    const isInArray = this.#arrayLine !== null
    if (byte === SPACE || byte === TAB || BOM.has(byte) || (isInArray && byte === COMMA)) return
    this.line = this.#currentLine
    if (byte === (isInArray ? CLOSE_ARRAY : OPEN_ARRAY)) {
      this.#arrayLine = isInArray ? null : this.line
      return
    }
    this.#state = byte === OPEN_OBJECT ? 'object' : 'other'
    this.#depth = 1
  }

  /**
   * Whether this byte ends the record. A JSON string cannot span lines, so a line end inside one
   * ends the record, which is then invalid.
   */
  #ends(byte: number, isLineEnd: boolean): boolean {
    if (this.#state === 'object') {
      if (byte === QUOTE) this.#state = 'string'
      else if (byte === OPEN_OBJECT) this.#depth++
      return byte === CLOSE_OBJECT && --this.#depth === 0
    }
    if (this.#state === 'escape') this.#state = 'string'
    else if (this.#state === 'string' && byte === BACKSLASH) this.#state = 'escape'
    else if (this.#state === 'string' && byte === QUOTE) this.#state = 'object'
    return isLineEnd
  }

  *#take(last: Uint8Array): Generator<SplitRecord> {
    const bytes = Buffer.concat([...this.#parts, last])
    this.#state = 'between'
    this.#parts = []
    this.#sizeBytes = 0
    const isComment = bytes[0] === HASH || (bytes[0] === SLASH && bytes[1] === SLASH)
    if (!isComment) yield { line: this.line, bytes }
  }
}
