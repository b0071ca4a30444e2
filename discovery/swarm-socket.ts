/**
 * Wraps a HyperDHT stream as a socket for `ws` and node:http, which hang silently if given the raw
 * stream.
 */
import { Duplex } from 'node:stream'
import type { SwarmStream } from './hyperdht-types.ts'

/**
 * The socket is destroyed above this many unread bytes. UDX, HyperDHT's transport, has no receive
 * window, so a peer can keep sending while this end does not read. Links and clients stay far below
 * the limit.
 */
const UNREAD_BYTES_MAX = 64 * 1024 * 1024
/**
 * How long a destroyed socket waits for its last bytes, such as the reason of a refusal, to be
 * acknowledged. For TCP the kernel would do that.
 */
const LINGER_MS = 1000

export class SwarmSocket extends Duplex {
  static readonly #lingering = new Set<Promise<unknown>>()
  readonly #stream: SwarmStream

  /**
   * Resolves when the sockets that are destroyed by now have sent their last bytes or timed out.
   * Await it before destroying their DHT node.
   */
  static async lingered(): Promise<void> {
    await Promise.all(SwarmSocket.#lingering)
  }

  /** `head` holds the bytes that were already read from the stream. */
  constructor(stream: SwarmStream, head?: Uint8Array) {
    super({ allowHalfOpen: false })
    this.#stream = stream
    if (head !== undefined) this.push(head)
    stream.on('data', (chunk: Uint8Array) => {
      if (this.readableLength > UNREAD_BYTES_MAX) this.destroy()
      if (!this.destroyed) this.push(chunk)
    })
    stream.on('end', () => this.push(null))
    stream.on('close', () => this.destroy())
    // Errors can be ignored, because `close` follows each one.
    this.on('error', () => {})
  }

  override _read(): void {}

  /** A WebSocket frame comes as header and payload. They leave as one encrypted message. */
  override _writev(parts: { chunk: Buffer }[], done: () => void): void {
    const chunks = parts.map(({ chunk }) => chunk)
    if (this.#stream.write(Buffer.concat(chunks))) done()
    else this.#stream.once('drain', done)
  }

  override _final(done: () => void): void {
    this.#stream.end()
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    const stream = this.#stream
    // Destroying the stream also resolves the flush.
    const timer = setTimeout(() => stream.destroy(), LINGER_MS)
    const flushed = stream.flush().then(() => {
      clearTimeout(timer)
      stream.destroy()
      SwarmSocket.#lingering.delete(flushed)
    })
    SwarmSocket.#lingering.add(flushed)
    done(error)
  }
}
