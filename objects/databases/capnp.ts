/**
 * Reads and writes the few kinds of Cap'n Proto value that workerd's database files use
 * (https://capnproto.org/encoding.html). Damaged input throws RangeError.
 */

const WORD = 8
const KINDS = { struct: 0, list: 1, far: 2 }
const ELEMENTS = { byte: 2, composite: 7 }

interface Place {
  readonly segments: readonly Buffer[]
  readonly segment: Buffer
  readonly at: number
}

/** Returns the size of a message's table of segments, from its first four bytes. */
export function tableBytesOf(start: Buffer): number {
  return WORD * Math.ceil((start.readUInt32LE(0) + 2) / 2)
}

export function segmentSizesOf(table: Buffer): number[] {
  const count = table.readUInt32LE(0) + 1
  part(table, 4, 4 * count)
  return Array.from({ length: count }, (_, at) => WORD * table.readUInt32LE(4 + 4 * at))
}

export function rootOf(segments: readonly Buffer[]): Struct {
  return new Struct(...follow(placeIn(segments, 0, 0), KINDS.struct))
}

/**
 * Encodes a struct that points to a list of structs, each of which points to bytes. The data of a
 * struct is given as an even count of 32-bit numbers.
 */
export function messageOf(
  data: readonly number[],
  list: readonly (readonly [data: readonly number[], bytes: Uint8Array])[],
): Buffer {
  const sizeOf = ({ length }: readonly number[]): number => 0x1_0000 + length / 2
  const [[element = []] = []] = list
  const listWords = list.length * (element.length / 2 + 1)
  const halves = [0, 0, KINDS.struct, sizeOf(data), ...data]
  halves.push(KINDS.list, 8 * listWords + ELEMENTS.composite, 4 * list.length, sizeOf(element))
  let words = halves.length / 2 + listWords
  const starts = list.map(([own, { length }]) => {
    const start = words
    const offset = start - halves.push(...own) / 2 - 1
    halves.push(4 * offset + KINDS.list, 8 * length + ELEMENTS.byte)
    words += Math.ceil(length / WORD)
    return WORD * start
  })
  // The first word is the segment table, which has the length of the only segment.
  halves[1] = words - 1
  const message = Buffer.alloc(WORD * words)
  for (const [at, half] of halves.entries()) message.writeUInt32LE(half, 4 * at)
  for (const [at, [, bytes]] of list.entries()) message.set(bytes, starts[at])
  return message
}

export class Struct {
  /** The fields that are no pointers. */
  readonly data: Buffer
  /** Each struct of these files has one pointer. */
  readonly #pointer: Place

  constructor(place: Place, size: number) {
    this.data = part(place.segment, place.at, WORD * (size & 0xffff))
    this.#pointer = { ...place, at: place.at + this.data.length }
  }

  struct(): Struct {
    return new Struct(...follow(this.#pointer, KINDS.struct))
  }

  bytes(): Buffer {
    const [{ segment, at }, count] = this.#list(ELEMENTS.byte)
    return part(segment, at, count)
  }

  text(): string {
    return `${this.bytes().subarray(0, -1)}`
  }

  structs(): Struct[] {
    const [place, words] = this.#list(ELEMENTS.composite)
    const list = part(place.segment, place.at, WORD * (words + 1))
    const count = list.readUInt32LE(0) >>> 2
    const size = list.readUInt32LE(4)
    if (count > words) throw new RangeError(`a list of ${words} words has ${count} elements`)
    const step = WORD * ((size & 0xffff) + (size >>> 16))
    return Array.from(
      { length: count },
      (_, at) => new Struct({ ...place, at: place.at + WORD + at * step }, size),
    )
  }

  #list(element: number): [Place, count: number] {
    const [place, size] = follow(this.#pointer, KINDS.list)
    if ((size & 7) === element) return [place, size >>> 3]
    throw new RangeError(`a list must have the element type ${element}, but has ${size & 7}`)
  }
}

/**
 * Follows a pointer. workerd builds each value in place, so a far pointer always leads to an
 * ordinary one, and double-far pointers do not occur.
 */
function follow(from: Place, kind: number): [Place, size: number] {
  const first = from.segment.readUInt32LE(from.at)
  const second = from.segment.readUInt32LE(from.at + 4)
  const place = (first & 7) === KINDS.far ? placeIn(from.segments, second, first >>> 3) : from
  const low = place.segment.readInt32LE(place.at)
  if ((low & 3) !== kind)
    throw new RangeError(`a pointer must have the kind ${kind}, but has ${low & 3}`)
  const at = place.at + WORD * (1 + (low >> 2))
  return [{ ...place, at }, place.segment.readUInt32LE(place.at + 4)]
}

function placeIn(segments: readonly Buffer[], index: number, words: number): Place {
  return { segments, segment: segments[index] ?? Buffer.alloc(0), at: WORD * words }
}

function part(bytes: Buffer, at: number, length: number): Buffer {
  if (at >= 0 && at + length <= bytes.length) return bytes.subarray(at, at + length)
  throw new RangeError(`${length} bytes at ${at} must lie within a segment of ${bytes.length}`)
}
