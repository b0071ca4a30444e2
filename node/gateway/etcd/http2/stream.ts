/** One request of an HTTP/2 connection and its response, with the flow control of both. */

import type { Http2Writer, Sender, Taken } from './frame-writer.ts'
import { ERROR, type ErrorName, TYPE, uint32Bytes, WINDOW_DEFAULT, WINDOW_MAX } from './frames.ts'
import type { RequestHeaders } from './request-headers.ts'

export interface StreamListener {
  /** `chunk` is a view into the socket's read buffer. Copy what must be kept. */
  received(chunk: Buffer): void
  /** Called when the client has half-closed the stream (END_STREAM). */
  ended(): void
  /** Called once: the response is complete, or the stream was reset, or the connection is gone. */
  closed(): void
}

export class Http2Stream implements Sender {
  readonly id: number
  readonly headers: RequestHeaders
  listener: StreamListener | null = null
  /** How much of the response body has been put into frames. */
  sentBytes = 0
  readonly #writer: Http2Writer
  readonly #forget: (stream: Http2Stream) => void
  readonly #unsent: { bytes: Uint8Array; readonly taken: Taken }[] = []
  #trailers: Buffer | null = null
  /**
   * The send window minus the initial window size. The two are kept apart because the client may
   * change the initial size at any time.
   */
  #credit = 0
  #receiveWindow = WINDOW_DEFAULT
  #receivedBytes = 0
  #isEnded = false
  #isClosed = false

  constructor(
    id: number,
    headers: RequestHeaders,
    writer: Http2Writer,
    forget: (stream: Http2Stream) => void,
  ) {
    this.id = id
    this.headers = headers
    this.#writer = writer
    this.#forget = forget
  }

  /** Whether the client has half-closed the stream (END_STREAM). */
  get isEnded(): boolean {
    return this.#isEnded
  }

  /**
   * Raises the receive window to `bytes`, if it is smaller. Without such calls the client can send
   * 64 KiB in all.
   */
  allow(bytes: number): void {
    if (this.#isEnded || this.#isClosed || bytes <= this.#receiveWindow) return
    this.#writer.control(TYPE.windowUpdate, 0, this.id, uint32Bytes(bytes - this.#receiveWindow))
    this.#receiveWindow = bytes
  }

  /** Sends the response headers. Call it before the first `write`. */
  respond(block: Buffer): void {
    if (!this.#isClosed) this.#writer.headers(this.id, block, false)
  }

  write(bytes: Uint8Array, taken: Taken): void {
    if (this.#isClosed) return taken(bytes.length)
    this.#unsent.push({ bytes, taken })
    this.#writer.senders.set(this.id, this)
    this.#writer.schedule()
  }

  /**
   * Sends the last header block once all data has been sent: the trailers, or the whole of a
   * response without a body.
   */
  end(block: Buffer): void {
    if (this.#isClosed) return
    this.#trailers = block
    if (this.#unsent.length > 0) return
    this.#writer.headers(this.id, block, true)
    // If the client is still sending its request, RST_STREAM with NO_ERROR tells it to stop (RFC
    // 9113, section 8.1).
    if (this.#isEnded) this.close()
    else this.reset('none')
  }

  reset(error: ErrorName): void {
    if (this.#isClosed) return
    this.#writer.control(TYPE.reset, 0, this.id, uint32Bytes(ERROR[error]))
    this.close()
  }

  /**
   * Closes the stream and drops its unsent data. This method and those below are for the session
   * and its writer, not for listeners.
   */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    if (this.#unsent.length > 0) {
      this.#writer.senders.delete(this.id)
      for (const { bytes, taken } of this.#unsent.splice(0)) taken(bytes.length)
    }
    this.listener?.closed()
    this.#forget(this)
  }

  /**
   * Takes the data of one frame. `frameBytes` is its size for flow control, which includes the
   * padding.
   */
  receive(data: Buffer, frameBytes: number, isLast: boolean): void {
    if (this.#isEnded) return this.reset('streamClosed')
    if (frameBytes > this.#receiveWindow) return this.reset('flowControl')
    const window = this.#receiveWindow - data.length
    this.#receiveWindow -= frameBytes
    this.#receivedBytes += data.length
    this.#isEnded = isLast
    const length = isLast ? this.headers.get('content-length') : undefined
    if (length !== undefined && Number(length) !== this.#receivedBytes)
      return this.reset('protocol')
    this.allow(window)
    if (data.length > 0) this.listener?.received(data)
    if (isLast && !this.#isClosed) this.listener?.ended()
  }

  widen(bytes: number): void {
    if (bytes === 0) return this.reset('protocol')
    this.#credit += bytes
    if (this.#writer.streamWindow + this.#credit > WINDOW_MAX) return this.reset('flowControl')
    if (this.#unsent.length > 0) this.#writer.schedule()
  }

  sendFrame(bytesMax: number): boolean {
    const next = this.#unsent[0]
    const room = Math.min(bytesMax, this.#writer.streamWindow + this.#credit)
    if (next === undefined || room <= 0) return false
    let part = next.bytes
    if (part.length <= room) this.#unsent.shift()
    else {
      next.bytes = part.subarray(room)
      part = part.subarray(0, room)
    }
    this.#credit -= part.length
    this.sentBytes += part.length
    this.#writer.data(this.id, part, next.taken)
    if (this.#unsent.length > 0) return true
    this.#writer.senders.delete(this.id)
    if (this.#trailers !== null) this.end(this.#trailers)
    return true
  }
}
