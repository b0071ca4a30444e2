/**
 * Bounds the bytes of one link that are in flight: in the socket, in a router's queue, in a relay.
 * A heartbeat cannot overtake them, and a socket accepts megabytes, which are seconds on a
 * residential uplink. Pings acknowledge them: a pong shows that the peer has read everything before
 * its ping. The window follows the delay, as in LEDBAT: it grows while pongs come sooner than the
 * target, and shrinks when they come later. Data leaves in *pieces* of an eighth of the window,
 * with a ping after each. The byte streams between members (member-streams.ts) have a smaller
 * window within this one (stream-window.ts), so the rest is free for Raft's Appends.
 */
import { Uplink } from '../../../base/pure/base-delay.ts'
import type { Room } from './stream-turns.ts'
import { PIECE_BYTES_MIN, StreamWindow } from './stream-window.ts'

/**
 * The window of a new or idle link, whose bandwidth may have dropped meanwhile. It takes a quarter
 * of a second at 1 Mbit/s.
 */
const FIRST_BYTES = 32 * 1024
const BYTES_MIN = 16 * 1024
const BYTES_MAX = 32 * 1024 * 1024
const IDLE_MS = 1000
/**
 * The target delay is this much queueing plus two round trips, because a lost packet delays what
 * follows it by one more round trip.
 */
const QUEUE_MS = 200
/**
 * The most bytes that the window grows per acknowledged byte. So it can at most quadruple in one
 * round trip.
 */
const GROWTH_MAX = 3
const PIECES = 8
/**
 * A *sparse* stream is one that had nothing queued before its present data (stream-turns.ts). Such
 * streams may exceed the streams' window by this much, so that a short message need not wait for a
 * pong.
 */
const SPARSE_BYTES = 32 * 1024

interface Mark {
  readonly nonce: number
  readonly sentMs: number
  /** Bytes of this link that were written before the ping. */
  readonly position: number
  readonly inFlightBytes: number
  /**
   * The bytes of streams that were written between the previous ping and this one. The next field
   * counts all bytes of streams that were in flight at this ping.
   */
  readonly streamBytes: number
  readonly streamInFlightBytes: number
}

export class SendWindow {
  readonly #uplink: Uplink
  readonly #streams: StreamWindow
  #sizeBytes = FIRST_BYTES
  /** The bytes of streams that were written after the last ping, and all that are in flight. */
  #streamBytes = 0
  #streamInFlightBytes = 0
  #written = 0
  #marked = 0
  #acknowledged = 0
  /** Unanswered pings, oldest first. */
  #marks: Mark[] = []
  /**
   * When the link last finished writing a whole piece. After IDLE_MS without one, it counts as
   * idle.
   */
  #busyMs = Number.NEGATIVE_INFINITY
  /** The estimated round-trip time without queueing delay (LEDBAT's base delay). */
  #baseMs = Number.POSITIVE_INFINITY

  constructor(uplink = new Uplink()) {
    this.#uplink = uplink
    this.#streams = new StreamWindow(uplink)
  }

  /** How much should be written in one go. A ping is due after this many bytes. */
  get pieceBytes(): number {
    return Math.max(PIECE_BYTES_MIN, Math.floor(this.#sizeBytes / PIECES))
  }

  /** The least round trip of the last minutes, or null. */
  get leastRttMs(): number | null {
    return Number.isFinite(this.#streams.base.ms) ? this.#streams.base.ms : null
  }

  /** The window that the next write will have. */
  sizeBytesAt(nowMs: number): number {
    return this.#isIdle(nowMs) ? Math.min(this.#sizeBytes, FIRST_BYTES) : this.#sizeBytes
  }

  #isIdle(nowMs: number): boolean {
    return this.#marks.length === 0 && nowMs - this.#busyMs >= IDLE_MS
  }

  /** Like `pieceBytes`, for the data of streams. */
  streamPieceBytes(nowMs: number): number {
    const bytes = Math.floor(this.#streams.sizeBytes(nowMs) / PIECES)
    return Math.min(this.pieceBytes, Math.max(PIECE_BYTES_MIN, bytes))
  }

  streamRoom(nowMs: number): Room {
    if (this.#marks.length === 0) return 'all'
    const excess = this.#streamInFlightBytes - this.#streams.sizeBytes(nowMs)
    return excess < 0 ? 'all' : excess < SPARSE_BYTES ? 'sparse' : 'none'
  }

  get isFull(): boolean {
    return this.#marks.length > 0 && this.#written - this.#acknowledged >= this.#sizeBytes
  }

  /** Too little is in flight to delay a ping. */
  get isLight(): boolean {
    return this.#marked - this.#acknowledged <= BYTES_MIN
  }

  wantsPing(nowMs: number): boolean {
    const pieceBytes = this.#streamBytes > 0 ? this.streamPieceBytes(nowMs) : this.pieceBytes
    return this.#written - this.#marked >= pieceBytes
  }

  /** Call it before writing. If the link was idle, it shrinks the window to at most FIRST_BYTES. */
  resume(nowMs: number): void {
    if (!this.#isIdle(nowMs)) return
    this.#sizeBytes = Math.min(this.#sizeBytes, FIRST_BYTES)
    this.#streams.restart()
    this.#streamBytes = this.#streamInFlightBytes = 0
    this.#marked = this.#acknowledged = this.#written
  }

  wrote(bytes: number, isOfStream = false): void {
    this.#written += bytes
    if (!isOfStream) return
    this.#streamBytes += bytes
    this.#streamInFlightBytes += bytes
  }

  /** Records a ping that was sent after everything written so far. */
  pinged(nonce: number, nowMs: number): void {
    if (this.wantsPing(nowMs)) this.#busyMs = nowMs
    const position = this.#written
    this.#marked = position
    this.#marks.push({
      nonce,
      sentMs: nowMs,
      position,
      inFlightBytes: position - this.#acknowledged,
      streamBytes: this.#streamBytes,
      streamInFlightBytes: this.#streamInFlightBytes,
    })
    this.#streamBytes = 0
  }

  answered(nonce: number, nowMs: number): void {
    const at = this.#marks.findIndex((one) => one.nonce === nonce)
    const mark = this.#marks[at]
    if (mark === undefined) return
    for (const { streamBytes } of this.#marks.splice(0, at + 1))
      this.#streamInFlightBytes -= streamBytes
    const bytes = mark.position - this.#acknowledged
    this.#acknowledged = mark.position
    this.#uplink.bytes += bytes
    const rttMs = Math.max(1, nowMs - mark.sentMs)
    this.#streams.sample(mark.streamInFlightBytes, rttMs, nowMs)
    // Update the base delay. A delay with little in flight is not caused by this link's own data:
    // the route has changed, or the peer is busy.
    if (rttMs < this.#baseMs) this.#baseMs = rttMs
    else if (mark.inFlightBytes <= BYTES_MIN + PIECE_BYTES_MIN) {
      this.#baseMs += (rttMs - this.#baseMs) / 4
    }
    // The target delay counts two round trips. `#baseMs` may include the queue of other traffic, or
    // of the other direction, so the second one is the least round trip of the last minutes.
    // Counting `#baseMs` twice would let the two ends of a link raise each other's target.
    const ratio = (this.#baseMs + Math.min(this.#baseMs, this.#streams.base.ms) + QUEUE_MS) / rttMs
    const wanted = this.#sizeBytes + bytes * Math.min(GROWTH_MAX, ratio - 1)
    // A window that is not used must not grow beyond the throughput that was actually measured.
    const shown = Math.max(this.#sizeBytes, mark.inFlightBytes * ratio)
    this.#sizeBytes = Math.max(BYTES_MIN, Math.min(wanted, shown, BYTES_MAX))
  }
}
