/**
 * The requests of gRPC streams: cuts the bytes of a stream into messages, and bounds the memory
 * that a connection's requests take in total.
 */
import { PREFIX_BYTES } from './codec.ts'
import { Status, TOO_MANY_REQUESTS } from './status.ts'

/**
 * A message up to this size needs no reservation in the memory budget (`Intake`), because the limit
 * on streams bounds their total.
 */
const SMALL_BYTES = 4096
/**
 * The most streams that may wait for the Intake. Each buffers up to its flow-control window of 64
 * KiB.
 */
const WAITING_MAX = 512
const GROWTH = 3
const NOTHING = Buffer.alloc(0)

export class MessageReader {
  readonly #bytesMax: number
  /**
   * A copy of the received bytes, since a small view would keep the socket's whole read buffer in
   * memory.
   */
  #bytes: Buffer = NOTHING
  #from = 0
  #to = 0
  /** The length of the message that is arriving, or null while its prefix is incomplete. */
  announcedBytes: number | null = null

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get isEmpty(): boolean {
    return this.#from === this.#to
  }

  /** The number of bytes that are still missing from the current message, or from its prefix. */
  get missingBytes(): number {
    return PREFIX_BYTES + (this.announcedBytes ?? 0) - (this.#to - this.#from)
  }

  add(chunk: Buffer): void {
    if (this.#to + chunk.length > this.#bytes.length) this.#grow(chunk.length)
    this.#bytes.set(chunk, this.#to)
    this.#to += chunk.length
  }

  /**
   * Returns the next complete message, or null when more bytes must arrive first. Throws a Status.
   */
  take(): Buffer | null {
    if (this.missingBytes > 0) return null
    this.announcedBytes ??= this.#announced()
    if (this.missingBytes > 0) return null
    const from = this.#from + PREFIX_BYTES
    this.#from = from + this.announcedBytes
    this.announcedBytes = null
    const message = this.#bytes.subarray(from, this.#from)
    if (this.isEmpty) {
      this.#bytes = NOTHING
      this.#from = this.#to = 0
    }
    return message
  }

  /**
   * Grows the buffer in proportion to what has arrived, so that announcing a large message
   * allocates nothing.
   */
  #grow(neededBytes: number): void {
    const kept = this.#to - this.#from
    const { missingBytes } = this
    const wished = missingBytes >= neededBytes ? Math.min(missingBytes, GROWTH * kept) : kept
    const bytes = Buffer.allocUnsafe(kept + Math.max(neededBytes, wished))
    if (kept > 0) this.#bytes.copy(bytes, 0, this.#from, this.#to)
    this.#bytes = bytes
    this.#from = 0
    this.#to = kept
  }

  #announced(): number {
    if (this.#bytes[this.#from] !== 0)
      throw new Status('unimplemented', 'grpc: compression is not supported')
    const bytes = this.#bytes.readUInt32BE(this.#from + 1)
    if (bytes <= this.#bytesMax) return bytes
    const message = `grpc: received message larger than max (${bytes} vs. ${this.#bytesMax})`
    throw new Status('resourceExhausted', message)
  }
}

/**
 * The memory budget for the large unary requests of one connection. A request reserves its
 * announced size, and keeps it until its stream closes. While it waits for room, its flow-control
 * window is not refilled.
 */
export class Intake {
  #freeBytes: number
  readonly #waiting = new Set<{ readonly bytes: number; readonly begin: () => void }>()

  constructor(bytesMax: number) {
    this.#freeBytes = bytesMax
  }

  static isNeededFor(bytes: number): boolean {
    return bytes > SMALL_BYTES
  }

  /**
   * Calls `begin` when there is room, now or later. The returned function gives the room back; call
   * it once. Throws if too many wait.
   */
  reserve(bytes: number, begin: () => void): () => void {
    if (this.#waiting.size >= WAITING_MAX) throw TOO_MANY_REQUESTS
    const wish = { bytes, begin }
    this.#waiting.add(wish)
    this.#serve()
    return () => {
      if (!this.#waiting.delete(wish)) this.#freeBytes += bytes
      this.#serve()
    }
  }

  #serve(): void {
    for (const wish of this.#waiting) {
      if (wish.bytes > this.#freeBytes) return
      this.#freeBytes -= wish.bytes
      this.#waiting.delete(wish)
      wish.begin()
    }
  }
}
