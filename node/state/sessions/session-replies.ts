/**
 * The replies of one session by sequence, in the order in which they were added. Most are dropped within milliseconds, so they are kept in arrays: a
 * V8 Map with such churn retains deleted entries until a full garbage collection (base/churn-map.ts). Pure.
 */
import { type KeptReply, keepReply } from './kept-reply.ts'

export class SessionReplies {
  /** Invariant: the three arrays have the same length, and no sequence occurs twice. */
  readonly #sequences: number[]
  readonly #replies: KeptReply[]
  /** The lengths of the replies, stored apart because a reply has left the CPU cache by the time it is dropped. */
  readonly #lengths: number[]
  /** The highest sequence ever added. Looking up a higher one, as most new writes do, needs no search. */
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

  /** The sequence of the oldest reply, or Infinity if there is none. */
  get firstSequence(): number {
    return this.size === 0 ? Number.POSITIVE_INFINITY : (this.#sequences[0] as number)
  }

  /** The length of the oldest reply, which must exist. */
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

  /** Adds a reply. The sequence must not have one yet. */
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

  /** Converts the replies from position `from` on to their compact form (kept-reply.ts), and calls `packed` with each. */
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
