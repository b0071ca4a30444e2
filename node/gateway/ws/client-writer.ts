/**
 * The answers to one WebSocket client: those made together leave in one frame. A client that leaves
 * too many unread is not read from, and one that takes nothing or answers no ping is cut off.
 */
import { ByteWriter } from '../../../protocol/bytes.ts'
import { type Answer, writeAnswer } from '../../../protocol/protocol.ts'
import type { Reader } from '../requests/read-scheduler.ts'

/** The initial buffer of a frame holds the answers to about 30 writes. */
const INITIAL_FRAME_BYTES = 1024
/** An allowance for the header of the next answer, added when unread bytes are counted. */
const ANSWER_OVERHEAD_BYTES = 32

/**
 * The connection of a client: a WebSocket, or the same inside a link
 * (protocol/secure/web-socket-over-channel.ts).
 */
export interface ClientSocket {
  readonly bufferedAmount: number
  on(event: 'message', listener: (frame: Buffer, isBinary: boolean) => void): unknown
  on(event: 'pong' | 'error' | 'close', listener: () => void): unknown
  /** `taken` is called when the frame has left. */
  send(frame: Uint8Array, options: { readonly binary: true }, taken: () => void): void
  ping(): void
  pause(): void
  resume(): void
  close(code: number, reason: string): void
  terminate(): void
}

export class ClientWriter {
  readonly #socket: ClientSocket
  readonly #reader: Reader
  readonly #queueBytesMax: number
  /** The answers that were not flushed yet. A microtask sends them as one frame. */
  #frameWriter: ByteWriter | null = null
  #ended = false
  #paused = false
  #answeredPing = true
  /**
   * The unread bytes at the last ping, and whether a frame has left since. A client that makes no
   * progress is disconnected.
   */
  #unreadAtPing = 0
  #tookFrame = false

  constructor(socket: ClientSocket, reader: Reader, queueBytesMax: number) {
    this.#socket = socket
    this.#reader = reader
    this.#queueBytesMax = queueBytesMax
    socket.on('pong', () => {
      this.#answeredPing = true
    })
  }

  /** Stops sending, and drops the answers that were not flushed. */
  end(): void {
    this.#ended = true
    this.#frameWriter = null
  }

  send(answer: Answer): void {
    if (this.#ended) return
    if (this.#frameWriter === null) {
      this.#frameWriter = new ByteWriter(INITIAL_FRAME_BYTES)
      queueMicrotask(() => this.flush())
    }
    const before = this.#frameWriter.length
    writeAnswer(this.#frameWriter, answer)
    this.#reader.sent(this.#frameWriter.length - before)
    // Large answers were delayed or refused before this point, so only a flood of small unread
    // answers reaches this limit.
    if (this.unreadBytes() > 2 * this.#queueBytesMax) this.#reader.cutOff()
  }

  ping(): void {
    const unread = this.#socket.bufferedAmount
    const stuck = this.#unreadAtPing > 0 && unread >= this.#unreadAtPing && !this.#tookFrame
    // A missing pong counts only if nothing was queued ahead of the ping: a client that is still
    // reading earlier answers has not seen the ping.
    if (stuck || (!this.#answeredPing && this.#unreadAtPing === 0)) {
      this.#reader.cutOff()
      return
    }
    this.#unreadAtPing = unread
    this.#tookFrame = false
    this.#answeredPing = false
    this.#socket.ping()
  }

  unreadBytes(): number {
    return this.#socket.bufferedAmount + (this.#frameWriter?.length ?? 0) + ANSWER_OVERHEAD_BYTES
  }

  flush(): void {
    const frameWriter = this.#frameWriter
    this.#frameWriter = null
    if (frameWriter === null || this.#ended) return
    const frame = frameWriter.finishBriefly()
    this.#socket.send(frame, { binary: true }, () => this.#taken(frame.length))
    if (!this.#paused && this.#socket.bufferedAmount > this.#queueBytesMax / 2) {
      this.#paused = true
      this.#socket.pause()
    }
  }

  #taken(bytes: number): void {
    this.#reader.taken(bytes)
    this.#tookFrame = true
    if (!this.#paused || this.#ended) return
    if (this.#socket.bufferedAmount > this.#queueBytesMax / 4) return
    this.#paused = false
    this.#socket.resume()
  }
}
