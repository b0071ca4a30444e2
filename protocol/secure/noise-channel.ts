/**
 * An encrypted channel: the Noise protocol over any byte stream. Until `trust` is called, after the
 * other end has proved the topic, the size of incoming messages and their total bytes are tightly
 * limited.
 */
import type { EventEmitter } from 'node:events'
import SecretStream from '@hyperswarm/secret-stream'
import { type Channel, type ChannelEvents, HELLO_BYTES_MAX } from './channel.ts'

/**
 * The limits before `trust`. A handshake and a proof need less than 1 KiB, but the hello may follow
 * them in the same chunk.
 */
const UNTRUSTED_MESSAGE_BYTES_MAX = HELLO_BYTES_MAX + 1024
const UNTRUSTED_BYTES_MAX = HELLO_BYTES_MAX + 8 * 1024
/** Noise puts a length (3), a tag (1) and a MAC (16) around each message. */
const NOISE_OVERHEAD_BYTES = 20
const LENGTH_BYTES = 3

/**
 * What Noise asks of the stream below it; any node:stream Duplex is one. Emits data, end, drain,
 * error, close, and may emit sent.
 */
export interface ByteStream extends Pick<EventEmitter, 'on' | 'off'> {
  /** Returns false for backpressure: wait for `drain`. */
  write(chunk: Buffer): boolean
  pause(): unknown
  resume(): unknown
  end(): unknown
  destroy(error?: Error | null): unknown
  /** The bytes that were written and not yet handed to the kernel. */
  readonly writableLength: number
}

interface NoiseStream extends Pick<EventEmitter, 'on'> {
  /** Returns a buffer that the next `write` encrypts in place. */
  alloc(sizeBytes: number): Uint8Array
  /**
   * Queues the message, which a microtask hands to the raw stream unless that is full. Returns
   * false when the caller must wait for `drain`.
   */
  write(message: Uint8Array): boolean
  /** The total bytes of the encrypted messages that were handed to the raw stream. */
  readonly rawBytesWritten: number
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
  /** The total bytes of the messages that were given to Noise, at their encrypted size. */
  #writtenBytes = 0
  #closed = false
  // These fields track the input: the byte totals, the length prefix being read, and the bytes left
  // of the current message.
  #rawBytes = 0
  receivedBytes = 0
  #lengthDigits = 0
  #length = 0
  #left = 0

  /** Without `keyPair`, Noise generates one for this connection alone. */
  constructor(raw: ByteStream, how: { readonly isInitiator: boolean; readonly keyPair?: KeyPair }) {
    this.#raw = raw
    // This listener must run before Noise's own, because Noise allocates whatever a length prefix
    // announces.
    raw.on('data', this.#limitUntrusted)
    raw.on('data', (chunk: Uint8Array) => {
      this.receivedBytes += chunk.length
    })
    this.#noise = new SecretStream(how.isInitiator, raw, how) as NoiseStream
    this.#noise.on('open', () => {
      const { remotePublicKey, handshakeHash } = this.#noise
      if (this.#closed) return
      this.#events?.open(Buffer.from(remotePublicKey).toString('hex'), handshakeHash)
    })
    this.#noise.on('data', ({ buffer, byteOffset, byteLength }: Uint8Array) => {
      // The message is passed as a plain Uint8Array: a Buffer's `slice` does not copy, and code
      // that keeps a payload relies on a copy.
      if (!this.#closed) this.#events?.message(new Uint8Array(buffer, byteOffset, byteLength))
    })
    this.#noise.on('drain', () => {
      if (!this.#closed) this.#events?.drain()
    })
    this.#noise.on('error', () => this.#ended(true))
    this.#noise.on('close', () => this.#ended(false))
    raw.on('error', (error: NodeJS.ErrnoException) => {
      if (!this.#closed && error.code?.startsWith('WS_ERR_')) this.#events?.broken(error.message)
      this.#ended(true)
    })
    const sent = (): void => {
      if (!this.#closed) this.#events?.sent?.()
    }
    raw.on('sent', sent)
    // A drain triggers `sent` too, because Noise then flushes its queued messages, and the raw
    // stream may take them without emitting `sent`.
    raw.on('drain', () => queueMicrotask(sent))
    // After a refused connection the Noise stream may never report its end, so the end of the
    // socket ends the channel.
    raw.on('close', () => this.#ended(false))
  }

  start(events: ChannelEvents): void {
    this.#events = events
  }

  get pendingBytes(): number {
    return this.#writtenBytes - this.#noise.rawBytesWritten + this.#raw.writableLength
  }

  allocate(sizeBytes: number): Uint8Array {
    return this.#noise.alloc(sizeBytes).fill(0)
  }

  write(bytes: Uint8Array): boolean {
    if (this.#closed) return false
    this.#writtenBytes += bytes.length + NOISE_OVERHEAD_BYTES
    return this.#noise.write(bytes)
  }

  pause(): void {
    this.#noise.pause()
  }

  resume(): void {
    this.#noise.resume()
  }

  trust(): void {
    this.#raw.off('data', this.#limitUntrusted)
  }

  close(): void {
    if (this.#closed) return
    this.#closed = true
    // Destroying is deferred, so that Noise can first flush what was written in this tick, such as
    // the last frame of a link.
    queueMicrotask(() => {
      this.#noise.destroy()
      this.#raw.destroy()
    })
  }

  #ended(wasReset: boolean): void {
    if (this.#closed) return
    this.close()
    this.#events?.closed(wasReset)
  }

  readonly #limitUntrusted = (chunk: Uint8Array): void => {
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
