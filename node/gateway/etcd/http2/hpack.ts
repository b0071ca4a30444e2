/**
 * Header compression (RFC 7541). Requests may use all of it. Responses use no dynamic table, so
 * that a block can be encoded once and reused.
 */
import { ConnectionError } from './frames.ts'
import { decodeHuffman } from './huffman.ts'

export type HeaderField = readonly [name: string, value: string]

/**
 * The size limit of a request's header list. Each field counts as its name and value plus
 * `FIELD_BYTES`.
 */
export const HEADER_LIST_BYTES_MAX = 16 * 1024
/**
 * The HPACK instruction that sets the dynamic table's size to 0. It is sent once: no limit that the
 * client announces later can be lower.
 */
export const NO_TABLE = Buffer.of(0x20)
const FIELD_BYTES = 32
const TABLE_BYTES_MAX = 4096
const INTEGER_BITS_MAX = 28

/** The static table of appendix A, starting at index 1. */
const STATIC_TABLE =
  `:authority;:method=GET;:method=POST;:path=/;:path=/index.html;:scheme=http;:scheme=https;
  :status=200;:status=204;:status=206;:status=304;:status=400;:status=404;:status=500;accept-charset;
  accept-encoding=gzip, deflate;accept-language;accept-ranges;accept;access-control-allow-origin;age;allow;
  authorization;cache-control;content-disposition;content-encoding;content-language;content-length;
  content-location;content-range;content-type;cookie;date;etag;expect;expires;from;host;if-match;
  if-modified-since;if-none-match;if-range;if-unmodified-since;last-modified;link;location;max-forwards;
  proxy-authenticate;proxy-authorization;range;referer;refresh;retry-after;server;set-cookie;
  strict-transport-security;transfer-encoding;user-agent;vary;via;www-authenticate`
    .split(/;\s*/)
    .map((entry): HeaderField => {
      const [name = '', value = ''] = entry.split('=')
      return [name, value]
    })

/**
 * Encodes a header block without the dynamic table or Huffman coding. Names and values must be
 * ASCII.
 */
export function encodeHeaders(fields: Readonly<Record<string, string>>): Buffer {
  const parts = Object.entries(fields).flatMap(([name, value]) => {
    const whole = STATIC_TABLE.findIndex((entry) => entry[0] === name && entry[1] === value)
    if (whole >= 0) return [Buffer.of(0x80 | (whole + 1))]
    const nameIndex = STATIC_TABLE.findIndex((entry) => entry[0] === name) + 1
    return [integerBytes(nameIndex, 4), ...(nameIndex > 0 ? [] : literal(name)), ...literal(value)]
  })
  return Buffer.concat(parts)
}

function literal(text: string): Buffer[] {
  return [integerBytes(text.length, 7), Buffer.from(text, 'latin1')]
}

function integerBytes(value: number, prefixBits: number): Buffer {
  const full = 2 ** prefixBits - 1
  if (value < full) return Buffer.of(value)
  const bytes = [full]
  let rest = value - full
  for (; rest >= 0x80; rest >>= 7) bytes.push(0x80 | (rest & 0x7f))
  return Buffer.from([...bytes, rest])
}

/** Reads the header blocks of one connection, in their order. */
export class HeaderDecoder {
  /** The dynamic table, newest field first. */
  readonly #table: HeaderField[] = []
  #tableBytes = 0
  #tableBytesMax = TABLE_BYTES_MAX
  #block: Buffer = NO_TABLE
  #at = 0

  /** Throws a ConnectionError, after which the decoder is useless. */
  decode(block: Buffer): HeaderField[] {
    const fields: HeaderField[] = []
    let listBytes = 0
    this.#block = block
    this.#at = 0
    while (this.#at < block.length) {
      const first = block[this.#at] as number
      if (first >> 5 === 1) {
        this.#resize(this.#integer(5), fields.length === 0)
        continue
      }
      const field = first >= 0x80 ? this.#entry(this.#integer(7)) : this.#literal(first >= 0x40)
      listBytes += sizeOf(field)
      if (listBytes > HEADER_LIST_BYTES_MAX) throw tooManyHeaders()
      fields.push(field)
    }
    this.#block = NO_TABLE
    return fields
  }

  #literal(isKept: boolean): HeaderField {
    const nameIndex = this.#integer(isKept ? 6 : 4)
    const name = nameIndex === 0 ? this.#string() : this.#entry(nameIndex)[0]
    const field: HeaderField = [name, this.#string()]
    if (isKept) {
      this.#table.unshift(field)
      this.#tableBytes += sizeOf(field)
      this.#evict()
    }
    return field
  }

  #entry(index: number): HeaderField {
    const field =
      index > STATIC_TABLE.length
        ? this.#table[index - STATIC_TABLE.length - 1]
        : STATIC_TABLE[index - 1]
    if (field === undefined)
      throw new ConnectionError(
        'compression',
        `the HPACK tables have no header with the index ${index}`,
      )
    return field
  }

  #resize(bytes: number, isAtStart: boolean): void {
    if (!isAtStart || bytes > TABLE_BYTES_MAX)
      throw new ConnectionError(
        'compression',
        `an HPACK table size update must start the block and be at most ${TABLE_BYTES_MAX}`,
      )
    this.#tableBytesMax = bytes
    this.#evict()
  }

  #evict(): void {
    while (this.#tableBytes > this.#tableBytesMax)
      this.#tableBytes -= sizeOf(this.#table.pop() as HeaderField)
  }

  #string(): string {
    const isCoded = (this.#block[this.#at] ?? 0) >= 0x80
    const length = this.#integer(7)
    const from = this.#skip(length)
    return isCoded
      ? decodeHuffman(this.#block.subarray(from, this.#at))
      : this.#block.toString('latin1', from, this.#at)
  }

  #integer(prefixBits: number): number {
    const full = (1 << prefixBits) - 1
    let value = (this.#block[this.#skip(1)] as number) & full
    if (value < full) return value
    for (let shift = 0; shift < INTEGER_BITS_MAX; shift += 7) {
      const byte = this.#block[this.#skip(1)] as number
      value += (byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
    throw new ConnectionError('compression', 'an HPACK integer in the headers has too many bytes')
  }

  /** Advances by `bytes`, and returns the offset at which they begin. */
  #skip(bytes: number): number {
    this.#at += bytes
    if (this.#at > this.#block.length)
      throw new ConnectionError('compression', 'the HPACK header block ends inside a field')
    return this.#at - bytes
  }
}

export function tooManyHeaders(): ConnectionError {
  return new ConnectionError(
    'enhanceYourCalm',
    `the headers may have at most ${HEADER_LIST_BYTES_MAX} bytes`,
  )
}

function sizeOf(field: HeaderField): number {
  return field[0].length + field[1].length + FIELD_BYTES
}
