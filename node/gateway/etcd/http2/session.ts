/**
 * The server side of one HTTP/2 connection (RFC 9113), as far as gRPC needs it: no push and no
 * priorities. `node:http2` is not used, because its stream objects alone cost more CPU time than
 * etcd needs for a whole read (docs/internals/decisions.md).
 */
import type { Socket } from 'node:net'
import { ChurnMap } from '../../../../base/churn-map.ts'
import { FrameReader } from './frame-reader.ts'
import { Http2Writer } from './frame-writer.ts'
import {
  ConnectionError,
  ERROR,
  type ErrorName,
  FLAG,
  FRAME_HEAD_BYTES,
  type Frame,
  PAYLOAD_BYTES_MAX,
  SETTING,
  TYPE,
  uint32Bytes,
  WINDOW_DEFAULT,
  WINDOW_MAX,
} from './frames.ts'
import { HEADER_LIST_BYTES_MAX, HeaderDecoder, tooManyHeaders } from './hpack.ts'
import { RequestHeaderChecker } from './request-headers.ts'
import { Http2Stream } from './stream.ts'

/**
 * The receive window of the whole connection. It is renewed as data arrives, since the windows of
 * the streams bound the memory.
 */
const CONNECTION_WINDOW_BYTES = 4 * 1024 * 1024
const PRIORITY_BYTES = 5
const PING_BYTES = 8
const SETTING_BYTES = 6
const FRAME_SIZE_SETTING_MAX = 2 ** 24 - 1
const EMPTY = Buffer.alloc(0)

export interface SessionEvents {
  /** Called for a new stream. It must set the stream's listener, or end the stream. */
  readonly opened: (stream: Http2Stream) => void
  /** The session has ended its side of the socket. */
  readonly ended: () => void
  /** Called with an unexpected error, which is a bug. The connection ends. */
  readonly failed: (error: unknown) => void
}

/** A header block whose CONTINUATION frames are still to come. */
interface OpenBlock {
  readonly first: Frame
  block: Buffer
  frameBytes: number
}

export class Http2Session {
  readonly #events: SessionEvents
  readonly #streamsMax: number
  readonly #writer: Http2Writer
  readonly #reader: FrameReader
  readonly #decoder = new HeaderDecoder()
  readonly #checker = new RequestHeaderChecker()
  readonly #streams = new ChurnMap<number, Http2Stream>()
  #openBlock: OpenBlock | null = null
  #lastStreamId = 0
  /** The DATA bytes received since the connection's window was last renewed. */
  #receivedBytes = 0
  #hasSettings = false
  #isPingDue = false
  #takenAtPing = 0
  /**
   * The highest stream id that is still served, as GOAWAY announced it. Null until GOAWAY is sent.
   */
  #finalStreamId: number | null = null
  #isOver = false

  /** The socket's next bytes are the client's preface. */
  constructor(socket: Socket, streamsMax: number, events: SessionEvents) {
    this.#events = events
    this.#streamsMax = streamsMax
    this.#writer = new Http2Writer(socket, () => this.#reader.resume())
    const settings = [
      ...[Buffer.of(0, SETTING.maxConcurrentStreams), uint32Bytes(streamsMax)],
      ...[Buffer.of(0, SETTING.maxHeaderListSize), uint32Bytes(HEADER_LIST_BYTES_MAX)],
    ]
    this.#writer.control(TYPE.settings, 0, 0, Buffer.concat(settings))
    this.#renewWindow(CONNECTION_WINDOW_BYTES - WINDOW_DEFAULT)
    this.#reader = new FrameReader(socket, {
      frame: (frame) => this.#take(frame),
      isClogged: () => this.#writer.isClogged,
      failed: (error) => this.#fail(error),
    })
    socket.on('close', () => this.#stop())
  }

  /**
   * Sends a ping. Returns false, and sends nothing, if since the previous ping the client has sent
   * no ack or WINDOW_UPDATE and the socket has taken less than 64 KiB of data. Reading counts as
   * liveness because a ping queues behind buffered data: a slow reader may see it only after
   * minutes.
   */
  ping(): boolean {
    const { takenBytes } = this.#writer
    if (this.#isPingDue && takenBytes < this.#takenAtPing + WINDOW_DEFAULT) return false
    this.#takenAtPing = takenBytes
    this.#isPingDue = true
    this.#writer.control(TYPE.ping, 0, 0, Buffer.alloc(PING_BYTES))
    return true
  }

  /** Sends GOAWAY: the session accepts no new stream, and ends with the last open one. */
  drain(): void {
    if (this.#finalStreamId !== null || this.#isOver) return
    this.#goAway('none', '')
    if (this.#streams.size === 0) this.#end()
  }

  #take(frame: Frame): void {
    const { type } = frame
    if (!this.#hasSettings && type !== TYPE.settings) throw violation('SETTINGS must come first')
    if (this.#openBlock !== null) return this.#continueBlock(frame, this.#openBlock)
    switch (type) {
      case TYPE.data:
        return this.#takeData(frame)
      case TYPE.headers:
        return this.#beginBlock(frame)
      case TYPE.priority:
        if (frame.streamId === 0) throw violation('PRIORITY without a stream')
        return requireSize(frame.payload.length === PRIORITY_BYTES)
      case TYPE.reset:
        requireSize(frame.payload.length === 4)
        return this.#streamOf(frame)?.close()
      case TYPE.settings:
        return this.#takeSettings(frame)
      case TYPE.ping:
        return this.#takePing(frame)
      case TYPE.goAway:
        return requireNoStream(frame)
      case TYPE.windowUpdate:
        return this.#takeWindowUpdate(frame)
      case TYPE.pushPromise:
      case TYPE.continuation:
        throw violation(`an unexpected frame of type ${type}`)
    }
  }

  /**
   * Returns the frame's stream, or undefined if it is closed, since frames may still have been in
   * flight. Throws if it was never opened.
   */
  #streamOf({ streamId }: Frame): Http2Stream | undefined {
    if (streamId % 2 === 0 || streamId > this.#lastStreamId)
      throw violation(`stream ${streamId} was never opened`)
    return this.#streams.get(streamId)
  }

  #takeData(frame: Frame): void {
    const stream = this.#streamOf(frame)
    const data = contentOf(frame, 0)
    this.#receivedBytes += frame.payload.length
    if (this.#receivedBytes >= CONNECTION_WINDOW_BYTES / 4) this.#renewWindow(this.#receivedBytes)
    stream?.receive(data, frame.payload.length, has(frame, FLAG.endStream))
  }

  #renewWindow(bytes: number): void {
    this.#writer.control(TYPE.windowUpdate, 0, 0, uint32Bytes(bytes))
    this.#receivedBytes = 0
  }

  #beginBlock(first: Frame): void {
    const block = contentOf(first, has(first, FLAG.priority) ? PRIORITY_BYTES : 0)
    if (has(first, FLAG.endHeaders)) this.#takeBlock(first, block)
    else this.#openBlock = { first, block, frameBytes: block.length }
  }

  #continueBlock(frame: Frame, open: OpenBlock): void {
    if (frame.type !== TYPE.continuation || frame.streamId !== open.first.streamId)
      throw violation('another frame inside a header block')
    open.frameBytes += FRAME_HEAD_BYTES + frame.payload.length
    if (open.frameBytes > 2 * HEADER_LIST_BYTES_MAX) throw tooManyHeaders()
    open.block = Buffer.concat([open.block, frame.payload])
    if (!has(frame, FLAG.endHeaders)) return
    this.#openBlock = null
    this.#takeBlock(open.first, open.block)
  }

  #takeBlock(first: Frame, block: Buffer): void {
    const { streamId } = first
    // Decode the block even for a refused or closed stream, since it changes the decoder's table.
    const fields = this.#decoder.decode(block)
    const isLast = has(first, FLAG.endStream)
    if (streamId % 2 === 0 || streamId <= this.#lastStreamId) {
      const stream = this.#streamOf(first)
      const areTrailers = isLast && !fields.some(([name]) => name.startsWith(':'))
      if (areTrailers || stream?.isEnded) return stream?.receive(EMPTY, 0, true)
      throw violation(`stream ${streamId} is not new`)
    }
    this.#lastStreamId = streamId
    if (this.#finalStreamId !== null || this.#streams.size >= this.#streamsMax)
      return this.#refuse(streamId, 'refusedStream')
    const headers = this.#checker.check(fields)
    if (headers === null) return this.#refuse(streamId, 'protocol')
    const stream = new Http2Stream(streamId, headers, this.#writer, this.#forget)
    this.#streams.set(streamId, stream)
    this.#events.opened(stream)
    if (isLast) stream.receive(EMPTY, 0, true)
  }

  #refuse(streamId: number, error: ErrorName): void {
    this.#writer.control(TYPE.reset, 0, streamId, uint32Bytes(ERROR[error]))
  }

  readonly #forget = ({ id }: Http2Stream): void => {
    this.#streams.delete(id)
    if (this.#finalStreamId !== null && this.#streams.size === 0) this.#end()
  }

  #takeSettings(frame: Frame): void {
    const { payload } = frame
    requireNoStream(frame)
    if (has(frame, FLAG.ack)) return requireSize(payload.length === 0)
    requireSize(payload.length % SETTING_BYTES === 0)
    for (let at = 0; at < payload.length; at += SETTING_BYTES) {
      const id = payload.readUInt16BE(at)
      const value = payload.readUInt32BE(at + 2)
      if (id === SETTING.initialWindowSize) this.#writer.streamWindow = requireWindow(value)
      const isWrongSize = value < PAYLOAD_BYTES_MAX || value > FRAME_SIZE_SETTING_MAX
      if (id === SETTING.maxFrameSize ? isWrongSize : id === SETTING.enablePush && value > 1)
        throw violation(`setting ${id} cannot be ${value}`)
    }
    this.#hasSettings = true
    this.#writer.control(TYPE.settings, FLAG.ack, 0, EMPTY)
  }

  #takePing(frame: Frame): void {
    requireNoStream(frame)
    requireSize(frame.payload.length === PING_BYTES)
    if (has(frame, FLAG.ack)) this.#isPingDue = false
    else this.#writer.control(TYPE.ping, FLAG.ack, 0, Buffer.from(frame.payload))
  }

  #takeWindowUpdate(frame: Frame): void {
    requireSize(frame.payload.length === 4)
    const bytes = frame.payload.readInt32BE(0) & WINDOW_MAX
    this.#isPingDue = false
    if (frame.streamId !== 0) return this.#streamOf(frame)?.widen(bytes)
    if (bytes === 0) throw violation('a WINDOW_UPDATE must have an increment above 0')
    this.#writer.window = requireWindow(this.#writer.window + bytes)
    if (this.#writer.senders.size > 0) this.#writer.schedule()
  }

  #fail(error: unknown): void {
    if (error instanceof ConnectionError) {
      const message = `the node cannot accept this HTTP/2 traffic: ${error.message}. Check the client's gRPC library, and any proxy in between`
      this.#goAway(error.code, message)
    } else {
      this.#events.failed(error)
      this.#goAway('internal', '')
    }
    this.#end()
  }

  #goAway(error: ErrorName, message: string): void {
    this.#finalStreamId ??= this.#lastStreamId
    const parts = [uint32Bytes(this.#finalStreamId), uint32Bytes(ERROR[error])]
    this.#writer.control(TYPE.goAway, 0, 0, Buffer.concat([...parts, Buffer.from(message)]))
  }

  #end(): void {
    if (this.#isOver) return
    this.#stop()
    this.#writer.end()
    this.#events.ended()
  }

  #stop(): void {
    this.#isOver = true
    this.#reader.stop()
    for (const stream of this.#streams.values()) stream.close()
  }
}

function has({ flags }: Frame, flag: number): boolean {
  return (flags & flag) !== 0
}

/** Returns the payload without its padding and without the first `skippedBytes`. */
function contentOf(frame: Frame, skippedBytes: number): Buffer {
  const { payload } = frame
  const isPadded = has(frame, FLAG.padded)
  if (!isPadded && skippedBytes === 0) return payload
  const from = skippedBytes + (isPadded ? 1 : 0)
  requireSize(from <= payload.length)
  const to = payload.length - (isPadded ? (payload[0] as number) : 0)
  if (to < from) throw violation('more padding than payload')
  return payload.subarray(from, to)
}

function violation(message: string): ConnectionError {
  return new ConnectionError('protocol', message)
}

function requireSize(isRight: boolean): void {
  if (!isRight)
    throw new ConnectionError(
      'frameSize',
      'an HTTP/2 frame does not have the size that its type requires',
    )
}

function requireNoStream({ type, streamId }: Frame): void {
  if (streamId !== 0)
    throw violation(`a frame of type ${type} must be on stream 0, but is on stream ${streamId}`)
}

function requireWindow(bytes: number): number {
  if (bytes > WINDOW_MAX)
    throw new ConnectionError(
      'flowControl',
      `an HTTP/2 flow-control window may have at most ${WINDOW_MAX} bytes, but would have ${bytes}`,
    )
  return bytes
}
