/**
 * Noise over any byte stream. Before the other end is trusted it may cost next to nothing: its messages are small, and few.
 */
import type { EventEmitter } from 'node:events'
import SecretStream from '@hyperswarm/secret-stream'
import { type Channel, type ChannelEvents, HELLO_BYTES_MAX } from './channel.ts'

/** A handshake and a proof need less than 1 KiB; the hello may already stand behind them in one chunk. */
const UNTRUSTED_MESSAGE_BYTES_MAX = HELLO_BYTES_MAX + 1024
const UNTRUSTED_BYTES_MAX = HELLO_BYTES_MAX + 8 * 1024
/** Noise puts a length (3), a tag (1) and a MAC (16) around each message. */
const NOISE_OVERHEAD_BYTES = 20
const LENGTH_BYTES = 3
const PLAIN_AT = LENGTH_BYTES + 1
const MESSAGE_BYTES_MAX = 256 ** LENGTH_BYTES - 1
/** Smaller buffers come from Node's pool. */
const SPARE_BYTES_MIN = 4000
/** Room for a full batch of a link. */
const SPARE_BYTES = 1088 * 1024

/** All channels encrypt in this buffer, until a stream keeps it. A buffer for each large message would cause full garbage collections. */
let spare: Buffer | null = null

/** What Noise asks of the stream below it; any node:stream Duplex is one. Emits data, end, drain, error, close, and may emit sent. */
export interface ByteStream extends Pick<EventEmitter, 'on' | 'off'> {
  /** False: wait for `drain`. */
  write(chunk: Buffer): boolean
  pause(): unknown
  resume(): unknown
  end(): unknown
  destroy(error?: Error | null): unknown
  /** Bytes that were written and have not left. */
  readonly writableLength: number
  /** The last chunk that was written is not needed any more, and may change. */
  readonly hasCopied?: boolean
}

interface NoiseStream extends Pick<EventEmitter, 'on'> {
  /** The cipher behind `write`, which would run it after the turn: an Append would wait for all other work of the leader. */
  readonly _encrypt: { next(plain: Uint8Array, encrypted: Uint8Array): void }
  /** Gets each decrypted message, and queues it for `data`. Null: the end. */
  push(message: Uint8Array | null): boolean
  pause(): unknown
  resume(): unknown
  destroy(): unknown
  readonly remotePublicKey: Uint8Array
  readonly handshakeHash: Uint8Array
}

export interface KeyPair {
  readonly publicKey: Uint8Array
  readonly secretKey: Uint8Array
}

export class NoiseChannel implements Channel {
  readonly #raw: ByteStream
  readonly #noise: NoiseStream
  #events: ChannelEvents | null = null
  /** The raw stream has no room. Messages wait here, where they are counted: on Bun it would call them sent. */
  #isFull = false
  #waiting: Uint8Array[] = []
  #waitingBytes = 0
  /** What `allocate` has returned, and the Noise message around it. */
  #allocated: { readonly plain: Uint8Array; readonly message: Buffer } | null = null
  /** Messages that Noise has queued. */
  #queued = 0
  #isOpen = false
  #isPaused = false
  #closed = false
  // What an untrusted end has sent: in all, of the length now being read, and what is left of the message behind it.
  #rawBytes = 0
  receivedBytes = 0
  #lengthDigits = 0
  #length = 0
  #left = 0

  /** Without a key pair it makes one for this connection alone. */
  constructor(raw: ByteStream, how: { readonly isInitiator: boolean; readonly keyPair?: KeyPair }) {
    this.#raw = raw
    // Before Noise's own listener, because Noise allocates what a length announces.
    raw.on('data', this.#watch)
    raw.on('data', (chunk: Uint8Array) => {
      this.receivedBytes += chunk.length
    })
    this.#noise = new SecretStream(how.isInitiator, raw, how) as NoiseStream
    this.#noise.on('open', () => {
      const { remotePublicKey, handshakeHash } = this.#noise
      if (this.#closed) return
      this.#isOpen = true
      this.#events?.open(Buffer.from(remotePublicKey).toString('hex'), handshakeHash)
    })
    this.#noise.on('data', (message: Uint8Array) => {
      this.#queued--
      this.#received(message)
    })
    this.#passByQueue()
    raw.on('drain', () => this.#drained())
    this.#noise.on('error', () => this.#ended(true))
    this.#noise.on('close', () => this.#ended(false))
    raw.on('error', (error: NodeJS.ErrnoException) => {
      if (!this.#closed && error.code?.startsWith('WS_ERR_')) this.#events?.broken(error.message)
      this.#ended(true)
    })
    raw.on('sent', () => {
      if (!this.#closed) this.#events?.sent?.()
    })
    // After a refusal the Noise stream may never report its end, so the end of the socket ends the channel.
    raw.on('close', () => this.#ended(false))
  }

  start(events: ChannelEvents): void {
    this.#events = events
  }

  get pendingBytes(): number {
    return this.#waitingBytes + this.#raw.writableLength
  }

  allocate(sizeBytes: number): Uint8Array {
    return this.#allocate(sizeBytes).plain.fill(0)
  }

  write(bytes: Uint8Array): boolean {
    if (this.#closed) return false
    if (this.#isFull) {
      this.#waiting.push(bytes)
      this.#waitingBytes += bytes.length + NOISE_OVERHEAD_BYTES
      return false
    }
    const { plain, message } =
      this.#allocated?.plain === bytes ? this.#allocated : this.#allocate(bytes.length)
    this.#allocated = null
    if (plain !== bytes) plain.set(bytes)
    const length = message.length - LENGTH_BYTES
    if (length > MESSAGE_BYTES_MAX) {
      this.#isFull = true
      this.#raw.destroy(new Error(`Noise carries no message of ${length} bytes`))
      return false
    }
    message.writeUIntLE(length, 0, LENGTH_BYTES)
    this.#noise._encrypt.next(plain, message.subarray(LENGTH_BYTES))
    this.#isFull = !this.#raw.write(message)
    if (this.#raw.hasCopied !== true && message.buffer === spare?.buffer) spare = null
    return !this.#isFull
  }

  #allocate(sizeBytes: number): { readonly plain: Uint8Array; readonly message: Buffer } {
    const size = sizeBytes + NOISE_OVERHEAD_BYTES
    // A message that waits would keep the whole spare.
    const keepsUp = this.#raw.hasCopied === true && !this.#isFull
    let message: Buffer
    if (keepsUp && size >= SPARE_BYTES_MIN && size <= SPARE_BYTES) {
      spare ??= Buffer.allocUnsafeSlow(SPARE_BYTES)
      message = spare.subarray(0, size)
    } else message = Buffer.allocUnsafe(size)
    const plain = new Uint8Array(message.buffer, message.byteOffset + PLAIN_AT, sizeBytes)
    this.#allocated = { plain, message }
    return this.#allocated
  }

  /** The queue of Noise costs each message a tick, and stops the socket behind each large one. A message passes it unless it must wait. */
  #passByQueue(): void {
    const enqueue = this.#noise.push.bind(this.#noise)
    this.#noise.push = (message) => {
      if (message === null || this.#queued > 0 || this.#isPaused || !this.#isOpen) {
        this.#queued++
        return enqueue(message)
      }
      this.#received(message)
      return true
    }
  }

  #received({ buffer, byteOffset, byteLength }: Uint8Array): void {
    // Not as a Buffer: its `slice` does not copy, and code that keeps a payload relies on a copy.
    if (!this.#closed) this.#events?.message(new Uint8Array(buffer, byteOffset, byteLength))
  }

  #drained(): void {
    if (!this.#isFull) return
    this.#isFull = false
    const waiting = this.#waiting
    this.#waiting = []
    this.#waitingBytes = 0
    for (const bytes of waiting) this.write(bytes)
    if (!this.#isFull && !this.#closed) this.#events?.drain()
  }

  pause(): void {
    this.#isPaused = true
    this.#noise.pause()
  }

  resume(): void {
    this.#isPaused = false
    this.#noise.resume()
  }

  trust(): void {
    this.#raw.off('data', this.#watch)
  }

  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#noise.destroy()
    this.#raw.destroy()
  }

  #ended(wasReset: boolean): void {
    if (this.#closed) return
    this.close()
    this.#events?.closed(wasReset)
  }

  readonly #watch = (chunk: Uint8Array): void => {
    this.#rawBytes += chunk.length
    if (this.#rawBytes > UNTRUSTED_BYTES_MAX) {
      return this.#events?.broken('too much was sent before the proof')
    }
    let at = 0
    while (at < chunk.length) {
      if (this.#left > 0) {
        const taken = Math.min(this.#left, chunk.length - at)
        this.#left -= taken
        at += taken
        continue
      }
      // Little-endian, as in Noise's framing.
      this.#length += (chunk[at++] as number) * 256 ** this.#lengthDigits
      if (++this.#lengthDigits < LENGTH_BYTES) continue
      if (this.#length > UNTRUSTED_MESSAGE_BYTES_MAX) {
        return this.#events?.broken('a large message was announced before the proof')
      }
      this.#left = this.#length
      this.#length = 0
      this.#lengthDigits = 0
    }
  }
}
