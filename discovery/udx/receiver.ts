/** Puts the packets of a UDX stream in order, within a bounded buffer. Pure. */
import { FLAGS, nextSeq, type Packet, seqDistance } from './packet.ts'

/** The limit of the bytes that have arrived, but have not been read. libudx announces the same. */
export const WINDOW_BYTES = 4 * 2 ** 20
/** A packet this far ahead is dropped, so that tiny ones cannot take unbounded memory either. */
export const AHEAD_PACKETS_MAX = 4096
const SACK_RANGES_MAX = 50

export class Receiver {
  /** The next sequence number that is expected. */
  ack: number
  hasEnded = false
  /** The size of the data that `take` would return. */
  readyBytes = 0
  #ready: Buffer[] = []
  readonly #ahead = new Map<number, Pick<Packet, 'flags' | 'data'>>()
  #aheadBytes = 0

  constructor(firstSeq = 0) {
    this.ack = firstSeq
  }

  get hasGap(): boolean {
    return this.#ahead.size > 0
  }

  /** Drops a duplicate, and a packet that does not fit beside the reader's `unreadBytes`. */
  accept({ seq, flags, data }: Packet, unreadBytes: number): void {
    const distance = seqDistance(seq, this.ack)
    if (this.hasEnded || distance < 0 || distance >= AHEAD_PACKETS_MAX) return
    // The packet that closes a gap must fit even if those behind it have filled the buffer.
    const heldBytes = unreadBytes + this.readyBytes + (distance > 0 ? this.#aheadBytes : 0)
    if (heldBytes + data.length > WINDOW_BYTES || this.#ahead.has(seq)) return
    if (distance > 0) {
      // A runtime may hand out a datagram as a view of a much larger buffer.
      this.#ahead.set(seq, { flags, data: Buffer.from(data) })
      this.#aheadBytes += data.length
      return
    }
    for (let next = { flags, data } as Pick<Packet, 'flags' | 'data'> | undefined; next;) {
      if (next.data.length > 0) this.#ready.push(next.data)
      this.readyBytes += next.data.length
      this.ack = nextSeq(this.ack)
      this.hasEnded = (next.flags & FLAGS.end) !== 0
      next = this.hasEnded ? undefined : this.#ahead.get(this.ack)
      if (next && this.#ahead.delete(this.ack)) this.#aheadBytes -= next.data.length
    }
  }

  /** Returns the data that has arrived in order since the last call, or null. */
  take(): Buffer | null {
    if (this.readyBytes === 0) return null
    const data = Buffer.concat(this.#ready, this.readyBytes)
    this.#ready = []
    this.readyBytes = 0
    return data
  }

  /** Returns the start and the end of the first ranges that have arrived beyond `ack`. */
  sacks(): number[] {
    const edges: number[] = []
    for (let seq = this.ack, left = this.#ahead.size; left > 0 && !this.hasEnded;) {
      seq = nextSeq(seq)
      if (!this.#ahead.has(seq)) continue
      left--
      if (edges.at(-1) === seq) edges[edges.length - 1] = nextSeq(seq)
      else if (edges.length < 2 * SACK_RANGES_MAX) edges.push(seq, nextSeq(seq))
      else break
    }
    return edges
  }
}
