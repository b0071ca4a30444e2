/**
 * An incremental hash of a set of items: the sum of the items' hashes, so that it depends on the
 * set alone and not on the order of the writes that led to it, and adding or removing an item
 * hashes only that item. Pure.
 *
 * It finds replicas that diverged by accident. It is not a cryptographic hash: a client can
 * construct two states with one hash, so it must never prove anything to an adversary. Any change
 * of the mixing needs a new HASH_VERSION: otherwise members of mixed versions seem to diverge
 * (rule 52).
 */
export const HASH_VERSION = 1

const BYTE_HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'))

/** A 64-bit hash as two *lanes*, signed 32-bit integers, which allows exact sums without BigInt. */
export interface Lanes {
  readonly a: number
  readonly b: number
}

/** The sum of the lanes of everything added and not removed, modulo 2^32 each. */
export class MultisetHash {
  #a: number
  #b: number

  constructor(from: Lanes = { a: 0, b: 0 }) {
    this.#a = from.a | 0
    this.#b = from.b | 0
  }

  get lanes(): Lanes {
    return { a: this.#a, b: this.#b }
  }

  add(item: Lanes): void {
    this.#a = (this.#a + item.a) | 0
    this.#b = (this.#b + item.b) | 0
  }

  /** Exact: removing what was added restores the hash from before. */
  remove(item: Lanes): void {
    this.#a = (this.#a - item.a) | 0
    this.#b = (this.#b - item.b) | 0
  }

  /** 16 lower-case hex digits. */
  hex(): string {
    return hex32(this.#a) + hex32(this.#b)
  }
}

/**
 * The hash of one item. Lengths are mixed in, so that the boundary between key and value counts
 * too.
 */
export function hashItem(key: Uint8Array, value: Uint8Array, revision: number): Lanes {
  const mixer = new Mixer()
  mixer.pair(key.length, value.length)
  mixer.number(revision)
  mixer.bytes(key, 0, key.length)
  mixer.bytes(value, 0, value.length)
  return mixer.finish()
}

/**
 * Hashes a small record: its kind, its owner's id, a number, and an optional string, such as the
 * reply that a session keeps.
 */
export function hashRecord(kind: number, id: number, number: number, text = ''): Lanes {
  const mixer = new Mixer()
  mixer.pair(kind, text.length)
  mixer.number(id)
  mixer.number(number)
  for (let i = 0; i < text.length; i++) mixer.pair(text.charCodeAt(i), i)
  return mixer.finish()
}

/**
 * Hashes the bytes from `from` to `to`. Their length is not mixed in, so they should be
 * self-delimiting.
 */
export function hashBytes(bytes: Uint8Array, from: number, to: number): Lanes {
  const mixer = new Mixer()
  mixer.bytes(bytes, from, to)
  return mixer.finish()
}

/**
 * Returns the same hash as `hashBytes`, three times as fast if the caller reuses one DataView for
 * many items.
 */
export function hashViewed(view: DataView, from: number, to: number): Lanes {
  const mixer = new Mixer()
  let at = from
  for (; at + 8 <= to; at += 8) mixer.pair(view.getInt32(at, true), view.getInt32(at + 4, true))
  let first = 0
  let second = 0
  for (let i = to - 1; i >= at; i--) {
    second = (second << 8) | (first >>> 24)
    first = (first << 8) | view.getUint8(i)
  }
  if (at < to) mixer.pair(first, second)
  return mixer.finish()
}

/**
 * Two lanes of 32 bits. Each step takes one word into each lane and then swaps them, so that every
 * word reaches both. Each step is invertible, so two inputs that differ in one step alone never
 * have the same hash. The constants are those of MurmurHash3.
 */
class Mixer {
  #a = 0x2f0b4c47
  #b = 0x7d1a5e93

  pair(first: number, second: number): void {
    const a = this.#a
    const b = this.#b
    this.#a = Math.imul(rotate(b ^ second, 13), 0xcc9e2d51)
    this.#b = (Math.imul(rotate(a ^ first, 17), 0x1b873593) + b) | 0
  }

  /** A non-negative integer of up to 53 bits. */
  number(value: number): void {
    this.pair(value, Math.floor(value / 0x1_0000_0000))
  }

  /** Little-endian words, the last ones padded with zeros. */
  bytes(bytes: Uint8Array, from: number, to: number): void {
    let at = from
    for (; at + 8 <= to; at += 8) this.pair(wordAt(bytes, at), wordAt(bytes, at + 4))
    if (at === to) return
    let first = 0
    let second = 0
    for (let i = to - 1; i >= at; i--) {
      second = (second << 8) | (first >>> 24)
      first = (first << 8) | (bytes[i] as number)
    }
    this.pair(first, second)
  }

  finish(): Lanes {
    const a = avalanche((this.#a + this.#b) | 0)
    return { a, b: avalanche((this.#b + a) | 0) }
  }
}

function wordAt(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at] as number) |
    ((bytes[at + 1] as number) << 8) |
    ((bytes[at + 2] as number) << 16) |
    ((bytes[at + 3] as number) << 24)
  )
}

function rotate(value: number, bits: number): number {
  return (value << bits) | (value >>> (32 - bits))
}

function avalanche(value: number): number {
  let mixed = Math.imul(value ^ (value >>> 16), 0x85ebca6b)
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35)
  return mixed ^ (mixed >>> 16)
}

/**
 * Formats byte by byte: `toString(16)` is slow above 2^31, and some callers hash after every entry.
 */
function hex32(value: number): string {
  return BYTE_HEX[value >>> 24] + hex8(value >>> 16) + hex8(value >>> 8) + hex8(value)
}

function hex8(value: number): string {
  return BYTE_HEX[value & 0xff] as string
}

/** Parses the output of `MultisetHash.hex`. Returns null for any other string. */
export function lanesOfHex(text: string): Lanes | null {
  if (text.length !== 16) return null
  const a = wordOfHex(text, 0)
  const b = wordOfHex(text, 8)
  return a === null || b === null ? null : { a, b }
}

function wordOfHex(text: string, from: number): number | null {
  let word = 0
  for (let i = from; i < from + 8; i++) {
    const code = text.charCodeAt(i)
    const isDigit = code >= 0x30 && code <= 0x39
    if (!isDigit && (code < 0x61 || code > 0x66)) return null
    word = (word << 4) | (isDigit ? code - 0x30 : code - 0x57)
  }
  return word
}
