/**
 * The replies of one session by sequence, in the order in which they were added. Most are dropped
 * within milliseconds, so they are kept in arrays: a V8 Map with such churn retains deleted entries
 * until a full garbage collection (base/churn-map.ts). Pure.
 */
import { type KeptReply, keepReply } from './kept-reply.ts'

/**
 * Dropped replies leave the arrays this many at a time, because `shift` costs more than the rest of
 * a drop.
 */
const DROPPED_MAX = 32

export class SessionReplies {
  /** Invariant: the three arrays have the same length, and no sequence occurs twice. */
  readonly #sequences: number[]
  readonly #replies: KeptReply[]
  /**
   * The lengths of the replies, stored apart because a reply has left the CPU cache by the time it
   * is dropped.
   */
  readonly #lengths: number[]
  /**
   * The number of array elements before the oldest reply. They belong to dropped replies, and hold
   * none of their bytes.
   */
  #dropped: number
  /**
   * The highest sequence ever added. Looking up a higher one, as most new writes do, needs no
   * search.
   */
  #highest: number

  constructor(from?: SessionReplies) {
    this.#sequences = from === undefined ? [] : from.#sequences.slice()
    this.#replies = from === undefined ? [] : from.#replies.slice()
    this.#lengths = from === undefined ? [] : from.#lengths.slice()
    this.#dropped = from === undefined ? 0 : from.#dropped
    this.#highest = from === undefined ? -1 : from.#highest
  }

  get size(): number {
    return this.#sequences.length - this.#dropped
  }

  /** The sequence of the oldest reply, or Infinity if there is none. */
  get firstSequence(): number {
    return this.size === 0 ? Number.POSITIVE_INFINITY : (this.#sequences[this.#dropped] as number)
  }

  /** The length of the oldest reply, which must exist. */
  get firstLength(): number {
    return this.#lengths[this.#dropped] as number
  }

  get(sequence: number): KeptReply | undefined {
    const at = sequence > this.#highest ? -1 : this.#sequences.indexOf(sequence, this.#dropped)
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
    const reply = this.#replies[this.#dropped] as KeptReply
    this.#replies[this.#dropped++] = ''
    if (this.#dropped === DROPPED_MAX) {
      for (const array of [this.#sequences, this.#replies, this.#lengths])
        array.splice(0, DROPPED_MAX)
      this.#dropped = 0
    }
    return reply
  }

  /**
   * Converts the replies from position `from` on to their compact form (kept-reply.ts), and calls
   * `packed` with each.
   */
  pack(from: number, packed: (sequence: number, reply: KeptReply) => void): void {
    for (let at = this.#dropped + from; at < this.#replies.length; at++) {
      const reply = this.#replies[at] as KeptReply
      const kept = typeof reply === 'string' ? reply : keepReply(reply)
      this.#replies[at] = kept
      packed(this.#sequences[at] as number, kept)
    }
  }

  *[Symbol.iterator](): Generator<readonly [sequence: number, reply: KeptReply]> {
    for (let at = this.#dropped; at < this.#replies.length; at++) {
      yield [this.#sequences[at] as number, this.#replies[at] as KeptReply]
    }
  }
}
