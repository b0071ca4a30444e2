/**
 * The frames of one link that wait to be written, in one queue (*lane*) per priority. Heartbeats
 * and votes leave before Appends and requests, and those before snapshots and streams. To keep
 * little data ahead of a heartbeat, a window (send-window.ts) limits these two lower priorities,
 * and a large frame leaves in parts if the peer can read them. It must never reorder the frames of
 * one lane, except that streams take turns (stream-turns.ts).
 */
import type { Uplink } from '../../../base/pure/base-delay.ts'
import { TURN_BYTES } from '../../../base/turn-budget.ts'
import type { Channel } from '../../../protocol/secure/channel.ts'
import type { StreamFrame } from '../../frames.ts'
import { URGENT_IDS } from '../../raft/types.ts'
import type { Clock } from '../clock.ts'
import { encodeBatch, FRAMES_MAX, frameBytes, type WireFrame } from './codec.ts'
import { firstPart, splitPart } from './frame-parts.ts'
import { HeartbeatEcho } from './heartbeat-echo.ts'
import { ORDERED_LANES, type OrderedLane } from './link-exit.ts'
import { SendWindow } from './send-window.ts'
import { StreamTurns } from './stream-turns.ts'

/** The memory overhead that is counted for each queued frame, besides its bytes. */
export const WAITING_FRAME_BYTES = 64
/**
 * This bit is set in the nonces of the send window's pings, to tell them from those of
 * `PeerLink.ping`, which count from 1.
 */
const WINDOW_NONCE = 0x8000_0000
/**
 * Pongs are dropped once the urgent lane holds this many frames. A peer that respects its send
 * window has far fewer unanswered pings.
 */
const URGENT_FRAMES_MAX = 1024
/** Larger replies stay behind the Appends, so that they cannot delay a heartbeat. */
const OVERTAKING_BYTES_MAX = 4096

interface Lane {
  push(frame: WireFrame): unknown
}

export interface SendQueueOptions {
  readonly clock: Clock
  readonly clusterId: () => string | null
  readonly batchBytesMax: number
  readonly uplink?: Uplink
}

export class SendQueue {
  /** When anything last left. */
  sentMs = 0
  /** The total size of all batches written. A batch is the frames of one write (codec.ts). */
  sentBytes = 0
  readonly #channel: Channel
  readonly #options: SendQueueOptions
  readonly #window: SendWindow
  readonly #echo = new HeartbeatEcho()
  readonly #urgent: WireFrame[] = []
  /** The frames of relayed links. They carry heartbeats too, and have their own flow control. */
  readonly #circuits: WireFrame[] = []
  readonly #bulk: WireFrame[] = []
  readonly #chunks = new StreamTurns()
  readonly #lanes = { circuits: this.#circuits, bulk: this.#bulk, chunks: this.#chunks }
  /**
   * The held frames of each lane, which must not overtake those still in flight on the previous
   * link.
   */
  readonly #held = new Map<Lane, WireFrame[]>()
  #waitingBytes = 0
  #bulkBytes = 0
  #blocked = false
  #pings = 0

  constructor(channel: Channel, options: SendQueueOptions) {
    this.#channel = channel
    this.#options = options
    this.#window = new SendWindow(options.uplink)
  }

  /** The bytes that are queued here or in the channel. */
  get bytes(): number {
    return this.#waitingBytes + this.#channel.pendingBytes
  }

  /**
   * Whether so little is in flight that a ping measures the network's latency, and not this link's
   * own backlog.
   */
  get isLight(): boolean {
    return this.#window.isLight
  }

  get leastRttMs(): number | null {
    return this.#window.leastRttMs
  }

  /**
   * How many more bytes the bulk lane should get. One window may wait there, which keeps the link
   * busy, and delays the next frame by about one loaded round trip.
   */
  get roomBytes(): number {
    return this.#window.sizeBytesAt(this.#options.clock.nowMs()) - this.#bulkBytes
  }

  /** `bytes` is the size of the frames, including WAITING_FRAME_BYTES for each. */
  push(frames: readonly WireFrame[], bytes: number): void {
    for (const frame of frames) {
      const lane = this.#laneOf(frame)
      if (frame.type === 'forwardReply' && lane === this.#urgent) this.#advanceReplies()
      const waiting = this.#held.get(lane) ?? lane
      waiting.push(frame)
      if (lane === this.#bulk) this.#bulkBytes += frameBytes(frame)
    }
    this.#waitingBytes += bytes
    this.#flush()
  }

  /** Holds back new frames of the ordered lanes, until `release` is called for their lane. */
  hold(): void {
    for (const name of ORDERED_LANES) this.#held.set(this.#lanes[name], [])
  }

  release(name: OrderedLane): void {
    const lane = this.#lanes[name]
    for (const frame of this.#held.get(lane) ?? []) lane.push(frame)
    this.#held.delete(lane)
    this.#flush()
  }

  /**
   * Queues a pong even beyond the link's queue limit: otherwise two ends with full queues would
   * deadlock, each waiting for a pong. URGENT_FRAMES_MAX limits pongs instead, so that a peer that
   * pings and never reads cannot exhaust memory.
   */
  answerPing(nonce: number): void {
    const pong = { type: 'pong', nonce } as const
    if (this.#urgent.length >= URGENT_FRAMES_MAX) return
    this.push([pong], frameBytes(pong) + WAITING_FRAME_BYTES)
  }

  pongCame(nonce: number): void {
    this.#window.answered(nonce, this.#options.clock.nowMs())
    this.#flush()
  }

  /** Called when the channel accepts writes again. */
  drained(): void {
    this.#blocked = false
    this.#flush()
  }

  clear(): void {
    this.#urgent.length = this.#circuits.length = this.#bulk.length = 0
    this.#chunks.clear()
    this.#held.clear()
    this.#waitingBytes = this.#bulkBytes = 0
  }

  /**
   * Heartbeats, votes, pings, renewals and the answers to them do not wait behind Appends, requests
   * and founding. Nor does the leader's view of the members (`leaderView`): with heartbeats alone a
   * follower would consider itself up to date while committed entries wait in the queue.
   */
  #laneOf(frame: WireFrame): Lane {
    switch (frame.type) {
      case 'ping':
      case 'pong':
      case 'goodbye':
      case 'leaderView':
      case 'report':
      case 'renewals':
      case 'renewalsReply':
        return this.#urgent
      case 'forward':
        return frame.requestId >= URGENT_IDS ? this.#urgent : this.#bulk
      case 'forwardReply': {
        // A small reply overtakes a backlog. A stand-by or a slow voter may have many seconds of
        // Appends waiting for it, and needs none of them to answer its client's write.
        const overtakes = this.roomBytes < 0 && frameBytes(frame) <= OVERTAKING_BYTES_MAX
        const isUrgent = overtakes || (frame.replies[0]?.requestId ?? 0) >= URGENT_IDS
        return isUrgent ? this.#urgent : this.#bulk
      }
      case 'raft':
        return frame.message.type === 'append' ? this.#bulk : this.#urgent
      case 'leave':
        return frame.isAnswer || frame.lane === 'done' ? this.#urgent : this.#lanes[frame.lane]
      case 'neighbours':
      case 'toRelay':
      case 'fromRelay':
        return this.#circuits
      case 'snapshotChunk':
      case 'stream':
        return this.#chunks
      default:
        return this.#bulk
    }
  }

  /** Moves the small replies out of the bulk lane, so that a later reply does not overtake them. */
  #advanceReplies(): void {
    for (const frame of this.#bulk.splice(0)) {
      const moves = frame.type === 'forwardReply' && frameBytes(frame) <= OVERTAKING_BYTES_MAX
      const lane = moves ? this.#urgent : this.#bulk
      lane.push(frame)
      if (moves) this.#bulkBytes -= frameBytes(frame)
    }
  }

  #hasDue(nowMs: number): boolean {
    if (this.#urgent.length + this.#circuits.length > 0) return true
    if (this.#window.isFull) return false
    return this.#bulk.length > 0 || this.#chunks.peek(this.#window.streamRoom(nowMs)) !== undefined
  }

  #flush(): void {
    const { clock, clusterId } = this.#options
    for (let nowMs = clock.nowMs(); !this.#blocked && this.#hasDue(nowMs); nowMs = clock.nowMs()) {
      this.sentMs = nowMs
      const waitingBytes = this.#waitingBytes
      const frames = this.#takeBatch()
      const echo = this.#echo.after(
        waitingBytes - this.#waitingBytes,
        this.#window.pieceBytes,
        this.sentMs,
      )
      if (echo !== null) frames.push(echo)
      const batch = encodeBatch(clusterId(), frames, this.#channel)
      this.sentBytes += batch.length
      this.#blocked = !this.#channel.write(batch)
    }
  }

  /**
   * Takes the frames of one write: urgent and relayed ones, then up to the window's `pieceBytes` of
   * the others, since the peer decodes only complete batches. The first frame is taken whatever its
   * size.
   */
  #takeBatch(): WireFrame[] {
    const { batchBytesMax } = this.#options
    const window = this.#window
    const taken: WireFrame[] = []
    window.resume(this.sentMs)
    let urgentBytes = this.#take(this.#urgent, taken, batchBytesMax)
    // Relayed frames may fill only half of a batch, so that space remains for this node's own
    // Appends.
    urgentBytes += this.#take(this.#circuits, taken, batchBytesMax / 2 - urgentBytes)
    for (const frame of taken) {
      if (frame.type === 'ping') window.pinged(frame.nonce, this.sentMs)
      else this.#echo.note(frame, this.sentMs)
    }
    if (window.isFull || this.#urgent.length > 0) return taken
    const pieceBytes = Math.min(window.pieceBytes, batchBytesMax)
    const bytesMax = Math.min(pieceBytes, TURN_BYTES, batchBytesMax - urgentBytes)
    const [first] = this.#bulk
    const pieces = first && this.#split(first, pieceBytes, false)
    if (pieces) {
      this.#bulk.splice(0, 1, ...pieces)
      this.#bulkBytes += frameBytes(pieces[0]) + frameBytes(pieces[1]) - frameBytes(first)
    }
    const bytes = this.#take(this.#bulk, taken, bytesMax)
    this.#bulkBytes -= bytes
    window.wrote(bytes)
    if (this.#bulk.length === 0) this.#takeChunks(taken, bytesMax - bytes, pieceBytes)
    if (window.wantsPing(this.sentMs)) {
      const nonce = (WINDOW_NONCE | this.#pings++) >>> 0
      window.pinged(nonce, this.sentMs)
      taken.push({ type: 'ping', nonce })
    }
    return taken
  }

  /**
   * Moves frames from the lane to `taken` while they fit, and returns their bytes. Leaves space for
   * the window's ping and a repeated heartbeat.
   */
  #take(lane: WireFrame[], taken: WireFrame[], bytesMax: number): number {
    let bytes = 0
    let count = 0
    for (; count < lane.length && taken.length < FRAMES_MAX - 2; count++) {
      const frame = lane[count] as WireFrame
      const size = frameBytes(frame)
      if (taken.length > 0 && bytes + size > bytesMax) break
      taken.push(frame)
      bytes += size
    }
    if (count > 0) lane.splice(0, count)
    this.#waitingBytes -= bytes + count * WAITING_FRAME_BYTES
    return bytes
  }

  /** Like `take`, for the lane in which streams take turns. */
  #takeChunks(taken: WireFrame[], bytesMax: number, pieceBytes: number): void {
    const window = this.#window
    const nowMs = this.sentMs
    for (let bytes = 0; taken.length < FRAMES_MAX - 2;) {
      const room = window.streamRoom(nowMs)
      const frame = this.#chunks.peek(room)
      if (frame === undefined) return
      const isStream = frame.type === 'stream'
      const limit = isStream ? Math.min(pieceBytes, window.streamPieceBytes(nowMs)) : pieceBytes
      if (taken.length > 0 && bytes + frameBytes(frame) > Math.min(bytesMax, limit)) return
      const [sent, rest] = this.#split(frame, limit, true) ?? [frame]
      this.#chunks.shift(room, sent, rest)
      taken.push(sent)
      const size = frameBytes(sent)
      bytes += size
      window.wrote(size, isStream)
      this.#waitingBytes -= size + WAITING_FRAME_BYTES
    }
  }

  /**
   * Cuts `pieceBytes` off a frame that is clearly larger. Returns null if it must be sent uncut.
   * The data of a stream is cut into ordinary stream frames and not into `part` frames
   * (frame-parts.ts), so other streams can come between its pieces.
   */
  #split(frame: WireFrame, pieceBytes: number, isChunk: boolean): [WireFrame, WireFrame] | null {
    const size = frameBytes(frame)
    // The 25% slack avoids copying a maximum-size value, which with its key and headers is slightly
    // larger than the largest piece.
    if (size <= pieceBytes * 1.25) return null
    if (frame.type === 'stream' && frame.event !== 'data' && frame.event !== 'sequel') return null
    const pieces: [WireFrame, WireFrame] =
      frame.type === 'stream'
        ? splitStream(frame, pieceBytes)
        : splitPart(
            frame.type === 'part' ? frame : firstPart(this.#options.clusterId(), frame, isChunk),
            pieceBytes,
          )
    this.#waitingBytes += frameBytes(pieces[0]) + frameBytes(pieces[1]) + WAITING_FRAME_BYTES - size
    return pieces
  }
}

/**
 * The offset of a stream's data counts from the start, and that of a post (one bulk message, see
 * member-posts.ts) from the end.
 */
function splitStream(frame: StreamFrame, pieceBytes: number): [StreamFrame, StreamFrame] {
  const first = frame.body.subarray(0, pieceBytes)
  const rest = frame.body.subarray(pieceBytes)
  const isPost = frame.event === 'sequel'
  return [
    { ...frame, at: frame.at + (isPost ? rest.length : 0), body: first },
    { ...frame, at: frame.at + (isPost ? 0 : pieceBytes), body: rest },
  ]
}
