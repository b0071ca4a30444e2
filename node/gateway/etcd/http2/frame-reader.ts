/**
 * Splits a client's bytes into frames. It pauses while the client does not read the replies
 * (backpressure), and limits its work per event-loop turn.
 */
import type { Socket } from 'node:net'
import { TurnBudget } from '../../../../base/turn-budget.ts'
import {
  ConnectionError,
  FRAME_HEAD_BYTES,
  type Frame,
  PAYLOAD_BYTES_MAX,
  PREFACE,
  WINDOW_MAX,
} from './frames.ts'

/** Each frame counts as this many more bytes against the turn's budget. */
const FRAME_COST_BYTES = 256
const NOTHING = Buffer.alloc(0)

export interface FrameEvents {
  readonly frame: (frame: Frame) => void
  /** Returns whether too many replies are unsent. `resume` must be called when that changes. */
  readonly isClogged: () => boolean
  /** Called with a protocol error, or with what `frame` has thrown. No frame follows. */
  readonly failed: (error: unknown) => void
}

export class FrameReader {
  readonly #socket: Socket
  readonly #events: FrameEvents
  #rest: Buffer = NOTHING
  readonly #turn = new TurnBudget(() => this.#state === 'yielding' && this.#goOn())
  #state: 'reading' | 'clogged' | 'yielding' | 'stopped' = 'reading'
  #hasPreface = false

  constructor(socket: Socket, events: FrameEvents) {
    this.#socket = socket
    this.#events = events
    socket.on('data', (chunk: Buffer) => {
      if (this.#state === 'stopped') return
      this.#rest = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
      if (this.#state === 'reading') this.#read()
    })
    socket.resume()
  }

  resume(): void {
    if (this.#state === 'clogged') this.#goOn()
  }

  /** Stops parsing. Bytes that still arrive are discarded. */
  stop(): void {
    this.#state = 'stopped'
    this.#rest = NOTHING
    this.#socket.resume()
  }

  #goOn(): void {
    this.#state = 'reading'
    this.#read()
    if (this.#state === 'reading') this.#socket.resume()
  }

  #read(): void {
    try {
      if (this.#hasPreface || this.#readPreface()) this.#readFrames()
    } catch (error) {
      this.stop()
      this.#events.failed(error)
    }
  }

  #readPreface(): boolean {
    const given = this.#rest.subarray(0, PREFACE.length)
    if (!given.equals(PREFACE.subarray(0, given.length)))
      throw new ConnectionError(
        'protocol',
        'the connection must begin with the HTTP/2 preface, but does not',
      )
    this.#hasPreface = given.length === PREFACE.length
    if (this.#hasPreface) this.#rest = this.#rest.subarray(PREFACE.length)
    return this.#hasPreface
  }

  #readFrames(): void {
    const bytes = this.#rest
    let at = 0
    while (bytes.length - at >= FRAME_HEAD_BYTES && this.#mayRead()) {
      const lengthAndType = bytes.readUInt32BE(at)
      const length = lengthAndType >>> 8
      if (length > PAYLOAD_BYTES_MAX)
        throw new ConnectionError(
          'frameSize',
          `an HTTP/2 frame may have at most ${PAYLOAD_BYTES_MAX} bytes, but has ${length}`,
        )
      const end = at + FRAME_HEAD_BYTES + length
      if (end > bytes.length) break
      this.#turn.spend(FRAME_COST_BYTES + length)
      this.#events.frame({
        type: lengthAndType & 0xff,
        flags: bytes[at + 4] as number,
        streamId: bytes.readInt32BE(at + 5) & WINDOW_MAX,
        payload: bytes.subarray(at + FRAME_HEAD_BYTES, end),
      })
      at = end
    }
    this.#rest = at === bytes.length || this.#state === 'stopped' ? NOTHING : bytes.subarray(at)
  }

  #mayRead(): boolean {
    if (this.#state === 'stopped') return false
    if (this.#events.isClogged()) this.#state = 'clogged'
    else if (this.#turn.isSpent) this.#state = 'yielding'
    else return true
    this.#socket.pause()
    return false
  }
}
