/**
 * The replies that the cluster keeps for repeats, as they lie in memory: text with one character for each byte. A small Uint8Array takes
 * 200 bytes more than its content, a small text 20, and there are hundreds of thousands of them. Keys that are looked up in a Map are
 * packed in the same way. Pure.
 */

/** Above this a reply stays as it came: packing and hashing a text costs ten times as much a byte. */
const SMALL_REPLY_BYTES = 1024

export type KeptReply = string | Uint8Array

/** The bytes must not change any more. */
export function keepReply(bytes: Uint8Array): KeptReply {
  return bytes.length > SMALL_REPLY_BYTES ? bytes : packBytes(bytes)
}

export function bytesOfReply(kept: KeptReply): Uint8Array {
  return typeof kept === 'string' ? unpackBytes(kept) : kept
}

/**
 * The replies of one session by sequence, in the order in which they were added. Not a Map, for the reason in
 * node/replica/passing-map.ts: most replies are forgotten within milliseconds.
 */
export class SessionReplies {
  readonly #sequences: number[]
  readonly #replies: KeptReply[]
  /** No sequence above it was ever added, so that a new write needs no search. */
  #highest: number

  constructor(from?: SessionReplies) {
    this.#sequences = from === undefined ? [] : from.#sequences.slice()
    this.#replies = from === undefined ? [] : from.#replies.slice()
    this.#highest = from === undefined ? -1 : from.#highest
  }

  get size(): number {
    return this.#sequences.length
  }

  /** Infinity when there is no reply. */
  get firstSequence(): number {
    return this.size === 0 ? Number.POSITIVE_INFINITY : (this.#sequences[0] as number)
  }

  get(sequence: number): KeptReply | undefined {
    const at = sequence > this.#highest ? -1 : this.#sequences.indexOf(sequence)
    return at < 0 ? undefined : this.#replies[at]
  }

  has(sequence: number): boolean {
    return this.get(sequence) !== undefined
  }

  /** The sequence has no reply yet. */
  add(sequence: number, reply: KeptReply): void {
    this.#sequences.push(sequence)
    this.#replies.push(reply)
    this.#highest = Math.max(this.#highest, sequence)
  }

  takeFirst(): KeptReply {
    this.#sequences.shift()
    return this.#replies.shift() as KeptReply
  }

  /** Packs all replies but the first `from`, and shows each to `packed`. */
  pack(from: number, packed: (sequence: number, reply: KeptReply) => void): void {
    for (let at = from; at < this.size; at++) {
      const reply = this.#replies[at] as KeptReply
      const kept = typeof reply === 'string' ? reply : keepReply(reply)
      this.#replies[at] = kept
      packed(this.#sequences[at] as number, kept)
    }
  }

  *[Symbol.iterator](): Generator<readonly [sequence: number, reply: KeptReply]> {
    for (const [at, sequence] of this.#sequences.entries()) {
      yield [sequence, this.#replies[at] as KeptReply]
    }
  }
}

/** `String.fromCharCode` takes its characters as arguments, whose number has a limit. */
const CHUNK_BYTES = 4096

export function packBytes(bytes: Uint8Array): string {
  if (bytes.length <= CHUNK_BYTES) return textOf(bytes)
  let text = ''
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) {
    text += textOf(bytes.subarray(at, at + CHUNK_BYTES))
  }
  return text
}

export function unpackBytes(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i)
  return bytes
}

function textOf(bytes: Uint8Array): string {
  return String.fromCharCode.apply(null, bytes as unknown as number[])
}
