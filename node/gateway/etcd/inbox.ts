/** The requests of gRPC streams: cuts the bytes of a stream into messages, and bounds what the streams of a connection hold together. */
import { PREFIX_BYTES } from './codec.ts'
import { Status, TOO_MANY_REQUESTS } from './status.ts'

/** A message up to this size needs no room of its own: the number of streams bounds those. */
const SMALL_BYTES = 4096
/** Each holds up to its flow-control window of 64 KiB. */
const WAITING_MAX = 512

export class MessageReader {
  readonly #bytesMax: number
  #chunks: Buffer[] = []
  #length = 0
  /** Of the message that is arriving. Null: its prefix is incomplete. */
  announcedBytes: number | null = null

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get isEmpty(): boolean {
    return this.#length === 0
  }

  add(chunk: Buffer): void {
    this.#chunks.push(chunk)
    this.#length += chunk.length
  }

  /** Null: more must arrive first. Throws a Status. */
  take(): Buffer | null {
    if (this.#length < PREFIX_BYTES) return null
    this.announcedBytes ??= this.#announced(this.#joined())
    const end = PREFIX_BYTES + this.announcedBytes
    if (this.#length < end) {
      // Frames of a few bytes would cost a hundred times their size.
      if (this.#chunks.length > 64 + this.#length / 256) this.#joined()
      return null
    }
    const bytes = this.#joined()
    this.#chunks = end === bytes.length ? [] : [bytes.subarray(end)]
    this.#length -= end
    this.announcedBytes = null
    return bytes.subarray(PREFIX_BYTES, end)
  }

  #joined(): Buffer {
    if (this.#chunks.length > 1) this.#chunks = [Buffer.concat(this.#chunks)]
    return this.#chunks[0] as Buffer
  }

  #announced(prefix: Buffer): number {
    if (prefix[0] !== 0) throw new Status('unimplemented', 'grpc: compression is not supported')
    const bytes = prefix.readUInt32BE(1)
    if (bytes <= this.#bytesMax) return bytes
    const message = `grpc: received message larger than max (${bytes} vs. ${this.#bytesMax})`
    throw new Status('resourceExhausted', message)
  }
}

/** Room for the large requests of one connection, from their first byte to their answer. A stream without room is not read. */
export class Intake {
  #freeBytes: number
  readonly #waiting = new Set<{ readonly bytes: number; readonly begin: () => void }>()

  constructor(bytesMax: number) {
    this.#freeBytes = bytesMax
  }

  static isNeededFor(bytes: number): boolean {
    return bytes > SMALL_BYTES
  }

  /** Calls `begin` when there is room, now or later. The returned function gives the room back; call it once. Throws a Status. */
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
