/**
 * Big-endian reading and writing of the client protocol. Pure: no TextEncoder, keys and values stay
 * bytes. A reader checks every length against what is there before it allocates or slices.
 */

/** Malformed input. A node answers a request that causes it with `bad-request`. */
export class MalformedError extends Error {
  override readonly name = 'MalformedError'
}

/**
 * Returns the error for a code that a decoder does not know. `what` names the field, such as
 * `type of query`.
 */
export function unknownCode(what: string, code?: number): MalformedError {
  return new MalformedError(
    `unknown ${what}${code === undefined ? '' : ` (${code})`}, possibly from a newer version`,
  )
}

/**
 * Returns the message for a binary request that a decoder has refused. The decoder's own text names
 * only the faulty field.
 */
export function invalidRequestText({ message }: MalformedError): string {
  return `the client's request is invalid: ${message}. Correct the request, or use a client that matches the cluster's version and state machine`
}

/** Runs a decoder, and returns null instead of throwing MalformedError. */
export function orNull<T>(decode: () => T): T | null {
  try {
    return decode()
  } catch (error) {
    if (error instanceof MalformedError) return null
    throw error
  }
}

const TWO_32 = 0x1_0000_0000
const NOTHING = new Uint8Array(0)
const SPARE_BYTES_MIN = 256
const SPARE_BYTES_MAX = 64 * 1024
/**
 * The most buffers in the pool. Many are needed, because the gateway has a writer open for each
 * client that it answers in one event-loop turn.
 */
const SPARES_MAX = 128
/**
 * Smaller buffers bypass the pool: V8 stores them inline on the heap, which is cheaper than copying
 * out of a pooled buffer.
 */
const OWN_BUFFER_BYTES_MIN = 64
/** Up to this length a loop copies faster than a call of `set`. */
const LOOPED_BYTES_MAX = 16

/**
 * A pool of the buffers of finished writers, because allocating a buffer costs more than filling
 * it.
 */
const spares: Uint8Array[] = []

/**
 * Appends big-endian values to a growing buffer. Throws RangeError for an integer that does not fit
 * its field.
 */
export class ByteWriter {
  // The writer uses no DataView, because creating one costs more than writing a typical small
  // message, and every command is encoded here.
  #bytes: Uint8Array
  #length = 0

  /**
   * Takes the initial capacity, or a buffer, which the writer then owns. With the exact capacity,
   * `finish` can avoid a copy.
   */
  constructor(capacityBytes: number | Uint8Array = 64) {
    if (typeof capacityBytes !== 'number') {
      this.#bytes = capacityBytes
      return
    }
    const fitsSpare = capacityBytes >= OWN_BUFFER_BYTES_MIN && capacityBytes <= SPARE_BYTES_MAX
    // A spare that is too small stays in the pool, or the next small writer would have to allocate
    // and grow its own buffer.
    const hasSpare = fitsSpare && (spares.at(-1)?.length ?? 0) >= capacityBytes
    this.#bytes = hasSpare ? (spares.pop() as Uint8Array) : new Uint8Array(capacityBytes)
  }

  get length(): number {
    return this.#length
  }

  u8(value: number): this {
    if ((value & 0xff) !== value) throw outOfRange(value, 8)
    const at = this.#reserve(1)
    this.#bytes[at] = value
    return this
  }

  u16(value: number): this {
    if ((value & 0xffff) !== value) throw outOfRange(value, 16)
    const at = this.#reserve(2)
    this.#bytes[at] = value >>> 8
    this.#bytes[at + 1] = value
    return this
  }

  u32(value: number): this {
    this.patchU32(this.#reserve(4), value)
    return this
  }

  /** Writes a non-negative safe integer in 8 bytes. */
  u64(value: number): this {
    if (!Number.isSafeInteger(value) || value < 0) throw outOfRange(value, 53)
    const at = this.#reserve(8)
    setU32(this.#bytes, at, value < TWO_32 ? 0 : Math.floor(value / TWO_32))
    setU32(this.#bytes, at + 4, value)
    return this
  }

  /** Writes bytes without a length prefix. */
  raw(bytes: Uint8Array): this {
    const at = this.#reserve(bytes.length)
    const room = this.#bytes
    if (bytes.length > LOOPED_BYTES_MAX) room.set(bytes, at)
    else for (let i = 0; i < bytes.length; i++) room[at + i] = bytes[i] as number
    return this
  }

  /** Writes bytes with a u32 length prefix. */
  bytes(bytes: Uint8Array): this {
    return this.u32(bytes.length).raw(bytes)
  }

  /**
   * Reserves capacity for this many more bytes. Without it, a small field after a large one would
   * double the buffer.
   */
  expect(bytes: number): this {
    if (this.#length + bytes > this.#bytes.length) this.#grow(this.#length + bytes)
    return this
  }

  /** Overwrites an u32 written earlier, for lengths known only later. */
  patchU32(at: number, value: number): void {
    if (value >>> 0 !== value) throw outOfRange(value, 32)
    setU32(this.#bytes, at, value)
  }

  /** The underlying buffer, including its unused capacity. A write may replace it. */
  get room(): Uint8Array {
    return this.#bytes
  }

  /**
   * Returns a view of what was written from `start` on. Appending does not change it, but
   * `patchU32` may, and so may the reuse of the buffer after `finish`.
   */
  since(start: number): Uint8Array {
    return this.#bytes.subarray(start, this.#length)
  }

  /** Returns exactly the written bytes, and empties the writer. */
  finish(): Uint8Array {
    const bytes = this.#bytes
    const length = this.#length
    this.#bytes = NOTHING
    this.#length = 0
    if (length === bytes.length) return bytes
    keepSpare(bytes)
    return bytes.slice(0, length)
  }

  /**
   * Returns the written bytes for brief use, as for a frame, and empties the writer. A small result
   * is copied into the shared block of `encodeBriefly`, and a large one is a view of this writer's
   * buffer. Do not keep it: either retains more memory than its size.
   */
  finishBriefly(): Uint8Array {
    const bytes = this.#bytes
    const written = this.since(0)
    this.#bytes = NOTHING
    this.#length = 0
    if (written.length > BRIEF_BYTES_MAX) return written
    roomBytes = written.length
    const copy = encodeBriefly(writeRaw, written)
    keepSpare(bytes)
    return copy
  }

  #reserve(count: number): number {
    const at = this.#length
    const needed = at + count
    if (needed > this.#bytes.length) this.#grow(needed)
    this.#length = needed
    return at
  }

  #grow(neededBytes: number): void {
    const grown = new Uint8Array(Math.max(neededBytes, this.#bytes.length * 2))
    grown.set(this.since(0))
    this.#bytes = grown
  }
}

function keepSpare(bytes: Uint8Array): void {
  const isSpare = bytes.length >= SPARE_BYTES_MIN && bytes.length <= SPARE_BYTES_MAX
  if (isSpare && spares.length < SPARES_MAX) spares.push(bytes)
}

function writeRaw(writer: ByteWriter, bytes: Uint8Array): void {
  writer.raw(bytes)
}

/** Writes the low 32 bits of the value, big-endian. */
export function setU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24
  bytes[at + 1] = value >>> 16
  bytes[at + 2] = value >>> 8
  bytes[at + 3] = value
}

const BLOCK_BYTES = 16 * 1024
/** The least free space for an encoding in the shared block. Most requests fit into it. */
const ROOM_BYTES_MIN = 1024
/** A larger encoding would leave much of a shared block unused. */
export const BRIEF_BYTES_MAX = BLOCK_BYTES / 4
let block = new ByteWriter(BLOCK_BYTES)
/**
 * `encodeBriefly` starts a new shared block when less than this is free, because growing a block
 * would copy it. The value estimates the size of the next encoding from that of the last one.
 */
let roomBytes = ROOM_BYTES_MIN

/**
 * Encodes a small, short-lived value such as a request into a shared block, because a separate
 * array costs ten times as much as writing its bytes. Do not keep the result: it retains its whole
 * block.
 */
export function encodeBriefly<T>(
  write: (writer: ByteWriter, value: T) => void,
  value: T,
): Uint8Array {
  if (block.length + roomBytes > BLOCK_BYTES) block = new ByteWriter(BLOCK_BYTES)
  const start = block.length
  write(block, value)
  roomBytes = Math.min(Math.max(ROOM_BYTES_MIN, block.length - start), BLOCK_BYTES)
  return block.since(start)
}

function outOfRange(value: number, bits: number): RangeError {
  return new RangeError(
    `a numeric argument, such as a revision, lease or limit, must be an unsigned integer of at most ${2 ** bits - 1}, but is ${value}`,
  )
}

/**
 * Returns views of its input: copy (`slice`) what outlives the buffer. Throws MalformedError past
 * the end.
 */
export class ByteReader {
  readonly #bytes: Uint8Array
  readonly #end: number
  #at: number

  constructor(bytes: Uint8Array, from = 0, to = bytes.length) {
    this.#bytes = bytes
    this.#at = from
    this.#end = to
  }

  /** The offset of the next byte. */
  get at(): number {
    return this.#at
  }

  get remaining(): number {
    return this.#end - this.#at
  }

  u8(): number {
    return this.#bytes[this.#take(1)] as number
  }

  /** Returns the next byte without consuming it, or 0 at the end. */
  peek(): number {
    return this.#at < this.#end ? (this.#bytes[this.#at] as number) : 0
  }

  /**
   * Reads a byte that must be 0 or 1. Anything else is malformed, so that each value has only one
   * encoding.
   */
  flag(): boolean {
    const byte = this.u8()
    if (byte > 1)
      throw new MalformedError(`the input is malformed: a flag must be 0 or 1, but is ${byte}`)
    return byte === 1
  }

  u16(): number {
    const at = this.#take(2)
    return ((this.#bytes[at] as number) << 8) | (this.#bytes[at + 1] as number)
  }

  u32(): number {
    return this.#u32At(this.#take(4))
  }

  u64(): number {
    const at = this.#take(8)
    const high = this.#u32At(at)
    if (high > 0x1f_ffff)
      throw new MalformedError(
        `the input is malformed: the 64-bit field at byte ${at} is larger than 2^53 - 1`,
      )
    const low = this.#u32At(at + 4)
    // The branch keeps small values as V8 small integers (Smi). `0 * TWO_32 + low` would be a
    // double.
    return high === 0 ? low : high * TWO_32 + low
  }

  raw(count: number): Uint8Array {
    const at = this.#take(count)
    return this.#bytes.subarray(at, at + count)
  }

  bytes(): Uint8Array {
    return this.raw(this.u32())
  }

  /**
   * Returns a reader over the next length-prefixed field. It is cheaper than the view that `bytes`
   * returns.
   */
  part(): ByteReader {
    const from = this.#take(this.u32())
    return new ByteReader(this.#bytes, from, this.#at)
  }

  rest(): Uint8Array {
    return this.raw(this.remaining)
  }

  skip(count: number): void {
    this.#take(count)
  }

  /**
   * Throws MalformedError if there are trailing bytes. They are never taken for fields of a newer
   * version.
   */
  end(): void {
    if (this.remaining !== 0)
      throw new MalformedError(
        `the input has ${this.remaining} trailing bytes after its last field`,
      )
  }

  /** Reads a big-endian u32. The caller has checked the bounds. */
  #u32At(at: number): number {
    const bytes = this.#bytes
    const low =
      ((bytes[at + 1] as number) << 16) |
      ((bytes[at + 2] as number) << 8) |
      (bytes[at + 3] as number)
    return (bytes[at] as number) * 0x100_0000 + low
  }

  #take(count: number): number {
    const at = this.#at
    if (count > this.#end - at) throw tooShort(count, this)
    this.#at = at + count
    return at
  }
}

function tooShort(count: number, { remaining }: ByteReader): MalformedError {
  return new MalformedError(
    `the input is truncated: a field needs ${count} bytes, but ${remaining} are left`,
  )
}

/**
 * Compares lexicographically by bytes, so `ab` sorts before `abc`. Keys are in this order
 * everywhere.
 */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length)
  for (let i = 0; i < length; i++) {
    const difference = (a[i] as number) - (b[i] as number)
    if (difference !== 0) return difference
  }
  return a.length - b.length
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && compareBytes(a, b) === 0
}

export function startsWith(bytes: Uint8Array, prefix: Uint8Array): boolean {
  if (bytes.length < prefix.length) return false
  for (let i = 0; i < prefix.length; i++) if (bytes[i] !== prefix[i]) return false
  return true
}

/** Inverts a table of encodings into a map from code to name, for a decoder. */
export function namesByCode<Name extends string>(
  table: Readonly<Record<Name, { readonly code: number }>>,
): ReadonlyMap<number, Name> {
  return new Map((Object.keys(table) as Name[]).map((name) => [table[name].code, name]))
}
