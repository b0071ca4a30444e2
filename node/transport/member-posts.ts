/**
 * Sends bulk data to a member as one message, a *post*, which gets one receipt. Unlike a stream, a
 * post has no handshake and no window, and neither end copies it. So the sender must limit the
 * bytes that it has in flight. Posts take turns with streams on the link.
 */

import type { StreamFrame } from '../frames.ts'
import { type PeerId, type PeerIdentity, peerIdOf } from '../raft/types.ts'

export interface PostsParts {
  /** Returns false when there is no link, or its queue is full. */
  readonly send: (to: PeerIdentity, frames: readonly StreamFrame[]) => boolean
  readonly members: () => readonly (PeerIdentity & { readonly memberId: number })[]
}

type Event = 'post' | 'sequel' | 'receipt'

interface Sent {
  readonly timer: NodeJS.Timeout
  /** Ends the post with the text of a failure, or with '' for success. */
  readonly end: (failure: string) => void
}

interface Arriving {
  /** The pieces so far. They are views of received batches, which a link never uses again. */
  readonly pieces: Uint8Array[]
  leftBytes: number
  reportedMs: number
}

/** The posts on the present link to one member. */
interface Line {
  readonly peer: PeerIdentity
  readonly sent: Map<number, Sent>
  readonly arriving: Map<number, Arriving>
  /** The frames of this turn of the event loop, which share a write. */
  readonly outbox: StreamFrame[]
}

const PIECE_BYTES = 64 * 1024
export const POST_BYTES_MAX = 4 * 2 ** 20
const PIECES_MAX = 4096
const ARRIVING_MAX = 128
const REASON_CHARS_MAX = 200
/**
 * A post fails after this time without progress, so the receiver reports its progress if the link
 * is slow.
 */
const SILENCE_MS_MAX = 120_000
const PROGRESS_MS = 10_000
/** A receipt that finds the link's queue full is sent again after this time. */
const RETRY_MS = 250
/**
 * The first id of a post. Streams count from 1, and a post with a stream's id would share that
 * stream's turns.
 */
const FIRST_ID = 2 ** 31
const NOTHING = new Uint8Array(0)

export class MemberPosts {
  /**
   * Takes each post. Its first piece arrives uncut. The message of its error reaches the
   * sender.
   */
  handler: (pieces: readonly Uint8Array[], from: PeerIdentity) => Promise<unknown> = () =>
    Promise.reject(new Error('the member takes no posts'))
  readonly #parts: PostsParts
  readonly #lines = new Map<PeerId, Line>()
  #lastId = FIRST_ID

  constructor(parts: PostsParts) {
    this.#parts = parts
  }

  /**
   * Sends a post, and resolves when the member's handler has resolved. The first piece must be
   * small, and none may change any more.
   */
  post(member: number, pieces: readonly Uint8Array[]): Promise<void> {
    const peer = this.#parts.members().find(({ memberId }) => memberId === member)
    if (peer === undefined) return Promise.reject(new Error(`there is no member ${member}`))
    this.#lastId = (this.#lastId + 1) >>> 0
    const line = this.#lineTo(peer)
    const id = this.#lastId
    let leftBytes = pieces.reduce((sum, { length }) => sum + length, 0)
    let event: Event = 'post'
    for (const piece of pieces) {
      for (let at = 0; at < piece.length; at += PIECE_BYTES) {
        const body = piece.subarray(at, at + PIECE_BYTES)
        leftBytes -= body.length
        this.#say(line, id, event, leftBytes, body)
        event = 'sequel'
      }
    }
    return new Promise((resolve, reject) => {
      const end = (failure: string): void => {
        clearTimeout(timer)
        line.sent.delete(id)
        if (failure === '') resolve()
        else reject(new Error(failure))
      }
      const giveUp = (): void => end(`member ${member} has stopped answering; check its disk`)
      const timer = setTimeout(giveUp, SILENCE_MS_MAX)
      line.sent.set(id, { timer, end })
    })
  }

  /** Returns false for a frame of a stream. */
  receive(from: PeerIdentity, frame: StreamFrame): boolean {
    const isPiece = frame.event === 'post' || frame.event === 'sequel'
    if (isPiece) this.#take(this.#lineTo(from), frame)
    if (frame.event !== 'receipt') return isPiece
    const sent = this.#lineTo(from).sent.get(frame.streamId)
    if (frame.at > 0) sent?.timer.refresh()
    else sent?.end(`${Buffer.from(frame.body.subarray(0, REASON_CHARS_MAX))}`)
    return true
  }

  linkDown(peer: PeerIdentity): void {
    for (const { end } of this.#lineTo(peer).sent.values()) end('the link to the member was lost')
    this.#lines.delete(peerIdOf(peer))
  }

  close(): void {
    for (const { peer } of this.#lines.values()) this.linkDown(peer)
  }

  #take(line: Line, { streamId: id, event, at: leftBytes, body }: StreamFrame): void {
    const answer = (failure: string): void =>
      this.#say(line, id, 'receipt', 0, Buffer.from(failure.slice(0, REASON_CHARS_MAX)))
    const size = body.length + leftBytes
    // The first piece of a post has the event `post`, and each further one `sequel`. A sequel must
    // never begin a post, because the handler would take a user's data for the first piece, which
    // is its header.
    const post = event === 'post' ? this.#begin(line, size) : line.arriving.get(id)
    line.arriving.delete(id)
    if (typeof post === 'string') return answer(post)
    if (post?.leftBytes !== size) return answer('a part of the data was lost')
    if (post.pieces.push(body) > PIECES_MAX)
      return answer(`a post may have ${PIECES_MAX} pieces, but has more`)
    post.leftBytes = leftBytes
    if (leftBytes === 0) {
      // The promise keeps the handler, and its exceptions, out of the node's call stack.
      return void Promise.resolve(post.pieces)
        .then((pieces) => this.handler(pieces, line.peer))
        .then(
          () => answer(''),
          (error: Error) => answer(error.message || 'the member has failed'),
        )
    }
    line.arriving.set(id, post)
    if (performance.now() < post.reportedMs + PROGRESS_MS) return
    post.reportedMs = performance.now()
    this.#say(line, id, 'receipt', leftBytes, NOTHING)
  }

  /** Returns a text if the post is refused. */
  #begin({ peer, arriving }: Line, size: number): Arriving | string {
    const isSender = (one: PeerIdentity): boolean =>
      one.nodeKey === peer.nodeKey && one.storageId === peer.storageId
    if (!this.#parts.members().some(isSender)) return 'only members may send posts'
    if (size > POST_BYTES_MAX) return `a post may have ${POST_BYTES_MAX} bytes, but has ${size}`
    if (arriving.size >= ARRIVING_MAX) return `${ARRIVING_MAX} posts are arriving already`
    return { pieces: [], leftBytes: size, reportedMs: performance.now() }
  }

  #say(line: Line, streamId: number, event: Event, at: number, body: Uint8Array): void {
    const frame = {
      type: 'stream',
      streamId,
      isOpener: event !== 'receipt',
      event,
      at,
      body,
    } as const
    if (line.outbox.push(frame) === 1) setImmediate(() => this.#flush(line))
  }

  #flush(line: Line): void {
    const frames = line.outbox.splice(0)
    // A member that has restarted uses its ids again, so no receipt may cross to a later link.
    if (this.#lines.get(peerIdOf(line.peer)) !== line || this.#parts.send(line.peer, frames)) return
    for (const { isOpener, streamId, at, body } of frames) {
      if (isOpener) line.sent.get(streamId)?.end('the member cannot be reached')
      else setTimeout(() => this.#say(line, streamId, 'receipt', at, body), RETRY_MS)
    }
  }

  #lineTo(peer: PeerIdentity): Line {
    const id = peerIdOf(peer)
    const line = this.#lines.get(id) ?? { peer, sent: new Map(), arriving: new Map(), outbox: [] }
    this.#lines.set(id, line)
    return line
  }
}
