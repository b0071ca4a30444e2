/**
 * Byte streams between two members over their existing link, for bulk data that does not belong in
 * the log. Each end says how far the other may write, so a slow reader costs no memory. On the link
 * the data has lower priority than heartbeats, votes and Appends (links/send-queue.ts).
 *
 * An `end` frame closes one direction, and a `reset` frame aborts the stream. A `reset` can make
 * its receiver drop unread data. So no `reset`
 * is sent once both directions have ended, or when a handler closes after its complete answer.
 */
import { Duplex } from 'node:stream'
import type { StreamFrame } from '../frames.ts'
import { type PeerId, type PeerIdentity, peerIdOf } from '../raft/types.ts'
import type { MemberPosts } from './member-posts.ts'

/** `from` is the memberId of the node that opened the stream. */
export type StreamHandler = (stream: Duplex, from: number) => void

export interface StreamsParts {
  /** Returns false when there is no link, or its queue is full. */
  readonly send: (to: PeerIdentity, frame: StreamFrame) => boolean
  readonly memberIdOf: (peer: PeerIdentity) => number | null
  /**
   * Receives the frames of *posts*, the one-way messages of member-posts.ts, and is told of lost
   * links.
   */
  readonly posts?: Pick<MemberPosts, 'receive' | 'linkDown' | 'close'>
}

interface Budget {
  readonly streamsMax: number
  readonly windowBytes: number
  /** The budget of the streams that are opened while this one is used up. */
  readonly overflow?: Budget
}

/** The flow-control window: how many bytes one end may write before the other has read them. */
export const WINDOW_BYTES = 512 * 1024
/** The most data in one frame. It is small, so that a heartbeat does not wait long behind it. */
const PIECE_BYTES = 64 * 1024
/**
 * The limit of streams that one member may have open to another. With full windows they take a
 * quarter of the queue of a link.
 */
export const STREAMS_MAX = 32
/**
 * The connections between workerd's instances are long-lived, so their streams have a limit of
 * their own. It allows more streams, with smaller windows.
 */
export const TUNNEL_PROTOCOL = 'raft-p2p/tunnel'
/**
 * The connections of the apps' visitors have their own limit too, so that they cannot crowd out
 * anything else.
 */
export const VISITOR_PROTOCOL = 'raft-p2p/visitor'
export const VISITORS_MAX = 256
/** The connections of `raft-p2p proxy`, which has a link of its own (server/proxy/tunnels.ts). */
export const PROXY_PROTOCOL = 'raft-p2p/proxy'
/** The connections to the programs of `raft-p2p run` (server/proxy/volume-routes.ts). */
export const VOLUME_PROTOCOL = 'raft-p2p/volume'
/**
 * A program may keep many idle connections, such as WebSockets. Their small windows let a link have
 * 1,024 streams of volumes for less than twice the memory of the first 128.
 */
const MORE_OF_VOLUMES: Budget = { streamsMax: 896, windowBytes: 16 * 1024 }
const BUDGETS: ReadonlyMap<string, Budget> = new Map([
  [TUNNEL_PROTOCOL, { streamsMax: 128, windowBytes: 128 * 1024 }],
  [VISITOR_PROTOCOL, { streamsMax: VISITORS_MAX, windowBytes: 64 * 1024 }],
  [VOLUME_PROTOCOL, { streamsMax: 128, windowBytes: 128 * 1024, overflow: MORE_OF_VOLUMES }],
  [PROXY_PROTOCOL, { streamsMax: 128, windowBytes: 256 * 1024 }],
])
const OTHERS: Budget = { streamsMax: STREAMS_MAX, windowBytes: WINDOW_BYTES }
const PROTOCOL_CHARS_MAX = 100
const REASON_CHARS_MAX = 200
const CONNECT_MS_MAX = 10_000

/**
 * The reason of a reset when the program has destroyed its end without an error. Peers compare the
 * text.
 */
const CLOSED = 'the member has closed the stream'

const NOTHING = new Uint8Array()

export class MemberStreams {
  readonly #parts: StreamsParts
  readonly #handlers = new Map<string, StreamHandler>()
  readonly #streams = new Map<string, MemberStream>()
  /**
   * Streams whose `reset` found the queue of the link full. The next frame of the peer is answered
   * with another `reset`.
   */
  readonly #untold = new Map<string, PeerId>()
  #lastId = 0

  constructor(parts: StreamsParts) {
    this.#parts = parts
  }

  /**
   * Calls `handler` for each stream that a member opens with this name. With null, such streams are
   * refused.
   */
  handle(protocol: string, handler: StreamHandler | null): void {
    if (handler === null) this.#handlers.delete(protocol)
    else this.#handlers.set(protocol, handler)
  }

  /** Rejects when the member has no handler of this name, does not answer, or cannot be reached. */
  async connect(peer: PeerIdentity, protocol: string): Promise<Duplex> {
    if (protocol.length === 0 || protocol.length > PROTOCOL_CHARS_MAX) {
      throw new RangeError(
        `the protocol name must have 1 to ${PROTOCOL_CHARS_MAX} characters, but has ${protocol.length}`,
      )
    }
    this.#lastId = (this.#lastId + 1) >>> 0
    const stream = this.#add(peer, this.#lastId, true, this.#budgetFor(peer, true, protocol))
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => stream.lose('the member does not answer'), CONNECT_MS_MAX)
      stream.once('error', reject)
      stream.once('close', () => clearTimeout(timer))
      stream.accepted = () => {
        clearTimeout(timer)
        resolve(stream)
      }
      stream.say('open', stream.budget.windowBytes, new TextEncoder().encode(protocol))
    })
  }

  receive(from: PeerIdentity, frame: StreamFrame): void {
    if (this.#parts.posts?.receive(from, frame)) return
    const { streamId, isOpener, event } = frame
    const key = keyOf(from, streamId, !isOpener)
    const stream = this.#streams.get(key)
    if (stream !== undefined) return stream.receive(frame)
    if (event === 'open') return this.#opened(from, frame)
    // A `more` (a window update) or an `end` may have crossed the last frame of this node. Its
    // sender may still be reading, so it gets no `reset`.
    const isLost = event === 'data' || event === 'accept' || this.#untold.has(key)
    if (isLost && event !== 'reset') this.#refuse(from, frame, 'this stream has ended')
  }

  /** Ends all streams to this peer, because the frames in flight are lost. */
  linkDown(peer: PeerIdentity): void {
    this.#parts.posts?.linkDown(peer)
    const id = peerIdOf(peer)
    for (const stream of [...this.#streams.values()]) {
      if (stream.peer === id) stream.lose('the link to the member was lost')
    }
    for (const [key, to] of this.#untold) if (to === id) this.#untold.delete(key)
  }

  close(): void {
    this.#parts.posts?.close()
    for (const stream of [...this.#streams.values()]) stream.lose('this node stops')
  }

  #opened(from: PeerIdentity, frame: StreamFrame): void {
    const memberId = this.#parts.memberIdOf(from)
    const protocol = new TextDecoder().decode(frame.body)
    const handler = this.#handlers.get(protocol)
    if (memberId === null) return this.#refuse(from, frame, 'only members may open streams')
    if (handler === undefined) {
      return this.#refuse(from, frame, `the member has no handler for "${protocol}"`)
    }
    const budget = this.#budgetFor(from, false, protocol)
    if (this.#isUsedUp(from, false, budget)) {
      return this.#refuse(from, frame, `${budget.streamsMax} streams are open already`)
    }
    const stream = this.#add(from, frame.streamId, false, budget)
    stream.receive(frame)
    stream.say('accept', budget.windowBytes)
    // The handler runs in its own event-loop turn, so that its exceptions do not unwind through the
    // node.
    setImmediate(() => handler(stream, memberId))
  }

  #budgetFor(peer: PeerIdentity, isOpener: boolean, protocol: string): Budget {
    const budget = BUDGETS.get(protocol) ?? OTHERS
    return budget.overflow && this.#isUsedUp(peer, isOpener, budget) ? budget.overflow : budget
  }

  #isUsedUp(peer: PeerIdentity, isOpener: boolean, budget: Budget): boolean {
    const id = peerIdOf(peer)
    const open = [...this.#streams.values()].filter(
      (one) => one.budget === budget && one.isOpener === isOpener && one.peer === id,
    )
    return open.length >= budget.streamsMax
  }

  #add(peer: PeerIdentity, streamId: number, isOpener: boolean, budget: Budget): MemberStream {
    const key = keyOf(peer, streamId, isOpener)
    const send: MemberStream['send'] = (event, at, body) =>
      this.#parts.send(peer, { type: 'stream', streamId, isOpener, event, at, body })
    const release = (isTold: boolean): void => {
      this.#streams.delete(key)
      if (!isTold) this.#untold.set(key, stream.peer)
    }
    const stream = new MemberStream({ peer: peerIdOf(peer), isOpener, budget, send, release })
    this.#streams.set(key, stream)
    return stream
  }

  #refuse(peer: PeerIdentity, { streamId, isOpener }: StreamFrame, reason: string): void {
    const body = new TextEncoder().encode(reason)
    this.#parts.send(peer, {
      type: 'stream',
      streamId,
      isOpener: !isOpener,
      event: 'reset',
      at: 0,
      body,
    })
  }
}

/** The key includes `isOpener`, because a member that connects to itself holds both ends. */
function keyOf(peer: PeerIdentity, streamId: number, isOpener: boolean): string {
  return `${peerIdOf(peer)}/${streamId}/${isOpener}`
}

interface StreamParts {
  readonly peer: PeerId
  readonly isOpener: boolean
  readonly budget: Budget
  readonly send: (event: StreamFrame['event'], at: number, body: Uint8Array) => boolean
  /**
   * Called once, when the stream is done with the link. `isTold` is false if the other end could
   * not be told, and is still waiting.
   */
  readonly release: (isTold: boolean) => void
}

/** One end of a stream. */
class MemberStream extends Duplex {
  readonly peer: PeerId
  readonly isOpener: boolean
  readonly budget: Budget
  readonly send: StreamParts['send']
  readonly #release: StreamParts['release']
  accepted = (): void => {}
  /** How far this end has written, and may write. */
  #writtenBytes = 0
  #mayWriteBytes = 0
  /**
   * The rest of the current write, which waits for the other end to extend the window, and the
   * write's callback.
   */
  #waiting: { bytes: Uint8Array; taken: () => void } | null = null
  /** How far the other end has written, and may write. */
  #receivedBytes = 0
  #mayReceiveBytes: number
  /** The other end has sent its `end`. */
  #hasEnded = false
  #hasSaidEnd = false
  /** No frame comes or leaves any more. What has arrived can still be read. */
  #isReleased = false

  constructor({ peer, isOpener, budget, send, release }: StreamParts) {
    // The window grows to the high-water mark, and Node's default exceeds a small window.
    super(budget === MORE_OF_VOLUMES ? { readableHighWaterMark: budget.windowBytes / 2 } : {})
    this.peer = peer
    this.isOpener = isOpener
    this.budget = budget
    this.#mayReceiveBytes = budget.windowBytes
    this.send = send
    this.#release = release
    // Without a listener, an error would end the program.
    this.on('error', () => {})
  }

  say(event: StreamFrame['event'], at: number, body: Uint8Array = NOTHING): void {
    if (!this.send(event, at, body)) this.lose('the member cannot be reached')
  }

  lose(reason: string): void {
    this.destroy(new Error(reason))
  }

  receive({ event, at, body }: StreamFrame): void {
    if (this.destroyed) return
    switch (event) {
      case 'open':
      case 'more':
        return this.#allow(at)
      case 'accept':
        this.#allow(at)
        return this.accepted()
      case 'data':
        return this.#take(at, body)
      case 'end':
        if (at !== this.#receivedBytes) return this.lose('a part of the data was lost')
        this.#hasEnded = true
        if (this.#hasSaidEnd) this.#leaveLink()
        this.push(null)
        return
      case 'reset':
        return this.#wasReset(new TextDecoder().decode(body.subarray(0, REASON_CHARS_MAX)))
    }
  }

  #leaveLink(isTold = true): void {
    if (this.#isReleased) return
    this.#isReleased = true
    this.#release(isTold)
  }

  /**
   * Handles a `reset`. It is no error if the member wrote everything and then closed, unless this
   * end is still writing to it.
   */
  #wasReset(reason: string): void {
    this.#leaveLink()
    const isAnswering = !this.isOpener && this.#writtenBytes > 0 && this.readableLength === 0
    const isWriting = isAnswering || this.#waiting !== null
    if (!this.#hasEnded || reason !== CLOSED || isWriting) this.lose(reason)
    else if (this.readableEnded) this.destroy()
    else this.once('end', () => this.destroy())
  }

  #take(at: number, bytes: Uint8Array): void {
    const end = at + bytes.length
    if (at !== this.#receivedBytes) return this.lose('a part of the data was lost')
    if (this.#hasEnded) return this.lose('the member sent data after ending the stream')
    if (end > this.#mayReceiveBytes) return this.lose('the member sends more than it may')
    this.#receivedBytes = end
    this.push(Buffer.from(bytes))
  }

  #allow(upTo: number): void {
    this.#mayWriteBytes = Math.max(this.#mayWriteBytes, upTo)
    this.#flow()
  }

  #flow(): void {
    while (this.#waiting !== null && this.#writtenBytes < this.#mayWriteBytes && !this.destroyed) {
      const { bytes, taken } = this.#waiting
      const count = Math.min(PIECE_BYTES, this.#mayWriteBytes - this.#writtenBytes)
      // Copy the bytes, because the program may reuse its buffer before the piece is sent.
      const piece = new Uint8Array(bytes.subarray(0, count))
      const at = this.#writtenBytes
      this.#writtenBytes += piece.length
      this.#waiting = bytes.length > count ? { bytes: bytes.subarray(count), taken } : null
      this.say('data', at, piece)
      if (this.#waiting === null) taken()
    }
  }

  /**
   * Node's own iterator destroys a duplex stream at its end. This one does not, so that a program
   * that has read a whole request can still write its answer.
   */
  override async *[Symbol.asyncIterator](): AsyncGenerator<Buffer> {
    try {
      yield* this.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>
    } finally {
      if (!this.readableEnded) this.destroy()
    }
  }

  override _write(bytes: Buffer, _encoding: string, taken: () => void): void {
    if (this.#isReleased) return this.lose(CLOSED)
    this.#waiting = { bytes, taken }
    this.#flow()
  }

  override _final(done: () => void): void {
    if (!this.#isReleased) this.say('end', this.#writtenBytes)
    this.#hasSaidEnd = true
    if (this.#hasEnded) this.#leaveLink()
    done()
  }

  /**
   * Node calls this when the read buffer runs low. The window is then extended, if enough has been
   * read.
   */
  override _read(): void {
    process.nextTick(() => this.#makeRoom())
  }

  #makeRoom(): void {
    const leastBytes = this.budget.windowBytes
    // `read(n)` raises the high-water mark, and takes nothing before all n bytes are here.
    const windowBytes = Math.max(leastBytes, this.readableHighWaterMark + leastBytes / 4)
    const next = this.#receivedBytes + windowBytes - this.readableLength
    if (this.destroyed || this.#hasEnded || next - this.#mayReceiveBytes < leastBytes / 4) return
    this.#mayReceiveBytes = next
    this.say('more', next)
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (this.#isReleased || (error === null && this.#mayCloseSilently)) this.#leaveLink()
    else {
      const reason = (error?.message ?? CLOSED).slice(0, REASON_CHARS_MAX)
      const isSent = this.send('reset', 0, new TextEncoder().encode(reason))
      // Before the member has accepted the stream, a lost `reset` leaves nobody waiting.
      this.#leaveLink(isSent || this.#mayWriteBytes === 0)
    }
    done(error)
  }

  /**
   * Whether this end may close without a `reset`. The accepting end may if it has sent its `end`,
   * has no unread data, and the opener's window is not exhausted: as in TCP, the opener finds out
   * if it writes again. The opener may not, because its stream would go on counting towards
   * STREAMS_MAX at the other end.
   */
  get #mayCloseSilently(): boolean {
    const isBlocked = this.#receivedBytes === this.#mayReceiveBytes
    return !this.isOpener && this.#hasSaidEnd && this.readableLength === 0 && !isBlocked
  }
}
