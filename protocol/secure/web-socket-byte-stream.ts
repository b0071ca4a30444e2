/**
 * Adapts a WebSocket to the minimal byte stream that Noise needs. It avoids node:stream, which
 * costs more than half a millisecond of CPU time per message on an idle node, where a link
 * exchanges a dozen messages a second. Noise does its own framing, so message boundaries do not
 * matter here. Messages are kept small, because a receiver buffers a whole message before the
 * sender has authenticated.
 */
import { EventEmitter } from 'node:events'
import type { WebSocket } from 'ws'
import { BULK_BYTES_MIN, TurnBudget } from '../../base/turn-budget.ts'
import { BinaryFrames } from './binary-frames.ts'
import type { ByteStream } from './noise-channel.ts'

/** The size limit of one WebSocket message, in both directions. */
export const MESSAGE_BYTES_MAX = 64 * 1024
const HIGH_WATER_BYTES = 256 * 1024
/**
 * The interval for polling `bufferedAmount`, for runtimes such as Bun that report a message as sent
 * while it is still buffered.
 */
const DRAIN_POLL_MS = 5

/** Emits data (Buffer), sent, drain, end, error (Error), close. */
export class WebSocketByteStream extends EventEmitter implements ByteStream {
  readonly #socket: WebSocket
  readonly #frames: BinaryFrames | null
  /**
   * The chunks that arrived before the consumer could add its listeners. It is null once they are
   * delivered.
   */
  #early: Buffer[] | null = []
  #unsentBytes = 0
  #full = false
  #drainTimer: NodeJS.Timeout | null = null
  #destroyed = false
  /**
   * Whether the consumer has paused the stream. The socket also pauses while `#reading`, its budget
   * of bytes for one event-loop turn, is spent.
   */
  #isPaused = false
  readonly #reading = new TurnBudget(() => this.#isPaused || this.resume())
  readonly #writing = new TurnBudget(() => this.#drained())

  /** Create the stream as soon as the socket opens. */
  constructor(socket: WebSocket) {
    super()
    this.#socket = socket
    this.#frames = BinaryFrames.of(socket, { bytesMax: MESSAGE_BYTES_MAX, isByteStream: true })
    socket.on('message', (data: Buffer | ArrayBuffer | Buffer[]) => this.#received(toBuffer(data)))
    socket.on('error', (error: Error) => this.destroy(error))
    socket.on('close', () => {
      if (!this.#destroyed) this.emit('end')
      this.destroy()
    })
    setImmediate(() => this.#start())
  }

  /** Bytes that the socket has not taken yet. */
  get writableLength(): number {
    return this.#unsentBytes
  }

  /** Returns false for backpressure: wait for `drain`. */
  write(chunk: Buffer): boolean {
    if (this.#destroyed || this.#socket.readyState !== 1) {
      this.destroy(
        new Error(
          'cannot send: the WebSocket of this link is already closed. If this repeats, check the other side and the network to it',
        ),
      )
      return true
    }
    if (chunk.length >= BULK_BYTES_MIN) this.#writing.spend(chunk.length)
    if (this.#frames === null) this.#sendByWs(chunk)
    else if (!this.#frames.send(chunk, (error) => this.#sent(chunk.length, error))) {
      this.#unsentBytes += chunk.length
    } else if (!this.#writing.isSpent) return true
    this.#full = this.#writing.isSpent || this.#unsentBytes > HIGH_WATER_BYTES || this.#buffered
    if (this.#full) this.#pollDrain()
    return !this.#full
  }

  #sendByWs(chunk: Buffer): void {
    for (let at = 0; at < chunk.length; at += MESSAGE_BYTES_MAX) {
      const part =
        chunk.length <= MESSAGE_BYTES_MAX ? chunk : chunk.subarray(at, at + MESSAGE_BYTES_MAX)
      this.#unsentBytes += part.length
      this.#socket.send(part, { binary: true }, (error) => this.#sent(part.length, error))
    }
  }

  pause(): void {
    this.#isPaused = true
    this.#socket.pause?.()
  }

  resume(): void {
    this.#isPaused = false
    if (!this.#reading.isSpent && this.#socket.isPaused) this.#socket.resume?.()
  }

  end(): void {
    this.#socket.close()
  }

  /**
   * Cuts the connection without a WebSocket close, which would wait for a peer that may never
   * answer.
   */
  destroy(error?: Error | null): void {
    if (this.#destroyed) return
    this.#destroyed = true
    if (this.#drainTimer !== null) clearTimeout(this.#drainTimer)
    this.#socket.terminate()
    // As in Node's streams, the events are emitted after the call has returned.
    queueMicrotask(() => {
      if (error) this.emit('error', error)
      this.emit('close')
    })
  }

  /**
   * Whether the socket's own buffer is over the high-water mark. On Bun a message counts as sent
   * while it still waits there.
   */
  get #buffered(): boolean {
    return this.#socket.bufferedAmount > HIGH_WATER_BYTES
  }

  #start(): void {
    const early = this.#early ?? []
    this.#early = null
    for (const chunk of early) this.#received(chunk)
  }

  #received(chunk: Buffer): void {
    if (this.#destroyed || chunk.length === 0) return
    if (this.#early !== null) return void this.#early.push(chunk)
    this.#reading.spend(chunk.length)
    if (this.#reading.isSpent) this.#socket.pause?.()
    this.emit('data', chunk)
  }

  #sent(bytes: number, error?: Error | null): void {
    this.#unsentBytes -= bytes
    if (error) this.destroy(error)
    else if (!this.#destroyed) {
      this.emit('sent')
      this.#drained()
    }
  }

  #drained(): void {
    if (!this.#full || this.#destroyed || this.#writing.isSpent) return
    if (this.#unsentBytes > HIGH_WATER_BYTES / 2 || this.#buffered) return
    this.#full = false
    this.emit('drain')
  }

  #pollDrain(): void {
    if (this.#drainTimer !== null) return
    this.#drainTimer = setTimeout(() => {
      this.#drainTimer = null
      this.#drained()
      if (this.#full && !this.#destroyed) this.#pollDrain()
    }, DRAIN_POLL_MS)
  }
}

function toBuffer(data: Buffer | ArrayBuffer | Buffer[]): Buffer {
  if (Array.isArray(data)) return Buffer.concat(data)
  return data instanceof ArrayBuffer ? Buffer.from(data) : data
}
