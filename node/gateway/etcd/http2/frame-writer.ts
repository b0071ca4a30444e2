/**
 * Writes the frames of an HTTP/2 connection. Frames queued together leave in one write, and streams
 * share the client's window round-robin.
 */
import type { Socket } from 'node:net'
import { ChurnMap } from '../../../../base/churn-map.ts'
import { FLAG, FRAME_HEAD_BYTES, PAYLOAD_BYTES_MAX, TYPE, WINDOW_DEFAULT } from './frames.ts'
import { NO_TABLE } from './hpack.ts'

/** No further DATA frame is made while this many bytes wait to be written to the socket. */
const UNSENT_BYTES_MAX = 256 * 1024
/**
 * Frames other than DATA cannot be held back. When more than this many of their bytes are unsent,
 * the node stops reading the client's frames.
 */
const UNSENT_CONTROL_BYTES_MAX = 64 * 1024

/** Called with the size of each part of a body that has left the process, or was dropped. */
export type Taken = (bytes: number) => void

export interface Sender {
  readonly id: number
  /**
   * Adds one DATA frame of at most this size. Returns false when the stream has no data, or no
   * window.
   */
  sendFrame(bytesMax: number): boolean
}

interface Unsent {
  readonly type: number
  readonly flags: number
  readonly streamId: number
  readonly payload: Uint8Array
  readonly taken: Taken | null
}

export class Http2Writer {
  /** The send window of the whole connection. */
  window = WINDOW_DEFAULT
  /** The initial send window of a stream. */
  streamWindow = WINDOW_DEFAULT
  /** How many bytes of response bodies the socket has taken. */
  takenBytes = 0
  /** The streams that have data to send, by their ids. The first is next. */
  readonly senders = new ChurnMap<number, Sender>()
  readonly #socket: Socket
  readonly #written: () => void
  #frames: Unsent[] = []
  #unsentBytes = 0
  #unsentControlBytes = 0
  #hasSentHeaders = false
  #isScheduled = false
  #isEnding = false

  /** `written` is called whenever the socket has taken a write. */
  constructor(socket: Socket, written: () => void) {
    this.#socket = socket
    this.#written = written
  }

  get isClogged(): boolean {
    return this.#unsentControlBytes > UNSENT_CONTROL_BYTES_MAX
  }

  control(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    this.#unsentControlBytes += FRAME_HEAD_BYTES + payload.length
    this.#add({ type, flags, streamId, payload, taken: null })
  }

  /** Queues a header block, which must fit into one frame. */
  headers(streamId: number, block: Buffer, isLast: boolean): void {
    const payload = this.#hasSentHeaders ? block : Buffer.concat([NO_TABLE, block])
    this.#hasSentHeaders = true
    this.control(TYPE.headers, FLAG.endHeaders | (isLast ? FLAG.endStream : 0), streamId, payload)
  }

  /** Queues a DATA frame. Only `Sender.sendFrame` calls this, after it has checked the windows. */
  data(streamId: number, payload: Uint8Array, taken: Taken): void {
    this.window -= payload.length
    this.#add({ type: TYPE.data, flags: 0, streamId, payload, taken })
  }

  /** Schedules a flush. Call it when a stream has new data, or a window has grown. */
  schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    process.nextTick(this.#flush)
  }

  /** Ends the socket after writing the queued frames. */
  end(): void {
    this.#isEnding = true
    this.schedule()
  }

  #add(frame: Unsent): void {
    this.#frames.push(frame)
    this.#unsentBytes += FRAME_HEAD_BYTES + frame.payload.length
    this.schedule()
  }

  readonly #flush = (): void => {
    this.#serveRoundRobin()
    const frames = this.#frames
    this.#frames = []
    this.#isScheduled = false
    if (!this.#socket.writable) return
    if (frames.length > 0) this.#socket.write(joinFrames(frames), () => this.#left(frames))
    if (this.#isEnding) this.#socket.end()
  }

  #serveRoundRobin(): void {
    let next = this.senders.values()
    while (next.length > 0) next = next.filter((sender) => this.#serve(sender))
  }

  /**
   * Lets a stream send one frame. If the stream sent one and has more data, it moves to the end of
   * the queue and the result is true.
   */
  #serve(sender: Sender): boolean {
    if (this.window <= 0 || this.#unsentBytes >= UNSENT_BYTES_MAX) return false
    const hasSent = sender.sendFrame(Math.min(this.window, PAYLOAD_BYTES_MAX))
    if (!hasSent || this.senders.get(sender.id) === undefined) return false
    this.senders.delete(sender.id)
    this.senders.set(sender.id, sender)
    return true
  }

  #left(frames: readonly Unsent[]): void {
    for (const { payload, taken } of frames) {
      this.#unsentBytes -= FRAME_HEAD_BYTES + payload.length
      if (taken === null) this.#unsentControlBytes -= FRAME_HEAD_BYTES + payload.length
      else {
        this.takenBytes += payload.length
        taken(payload.length)
      }
    }
    if (this.senders.size > 0) this.schedule()
    this.#written()
  }
}

function joinFrames(frames: readonly Unsent[]): Buffer {
  let length = 0
  for (const { payload } of frames) length += FRAME_HEAD_BYTES + payload.length
  const bytes = Buffer.allocUnsafe(length)
  let at = 0
  for (const { type, flags, streamId, payload } of frames) {
    bytes.writeUInt32BE((payload.length << 8) | type, at)
    bytes[at + 4] = flags
    bytes.writeUInt32BE(streamId, at + 5)
    bytes.set(payload, at + FRAME_HEAD_BYTES)
    at += FRAME_HEAD_BYTES + payload.length
  }
  return bytes
}
