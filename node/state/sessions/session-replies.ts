/**
 * The replies of one session by sequence, in the order in which they were added. Not a Map, for the reason in
 * base/churn-map.ts: most replies are forgotten within milliseconds. Pure.
 */
import { type KeptReply, keepReply } from './kept-reply.ts'

export class SessionReplies {
  readonly #sequences: number[]
  readonly #replies: KeptReply[]
  /** Of the replies, which have left the CPU's cache by the time they are forgotten. */
  readonly #lengths: number[]
  /** No sequence above it was ever added, so that a new write needs no search. */
  #highest: number

  constructor(from?: SessionReplies) {
    this.#sequences = from === undefined ? [] : from.#sequences.slice()
    this.#replies = from === undefined ? [] : from.#replies.slice()
    this.#lengths = from === undefined ? [] : from.#lengths.slice()
    this.#highest = from === undefined ? -1 : from.#highest
  }

  get size(): number {
    return this.#sequences.length
  }

  /** Infinity when there is no reply. */
  get firstSequence(): number {
    return this.size === 0 ? Number.POSITIVE_INFINITY : (this.#sequences[0] as number)
  }

  /** Only while there is a reply. */
  get firstLength(): number {
    return this.#lengths[0] as number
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
    this.#lengths.push(reply.length)
    this.#highest = Math.max(this.#highest, sequence)
  }

  takeFirst(): KeptReply {
    this.#sequences.shift()
    this.#lengths.shift()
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
