/**
 * Saves a busy link half of its messages. After each commit the leader sends an Append without entries, a *notice*, and the follower
 * answers it. When a client writes again at once, the next Append tells the same commit a moment later. So on a busy link a notice waits
 * for that Append, and is dropped when it comes. To Raft this is a network that delays or loses a message.
 *
 * A notice never waits on a quiet link, and never behind another frame: that may be the answer to a read which needs the commit.
 */
import type { Append } from '../raft/messages.ts'
import type { Clock } from './clock.ts'
import type { WireFrame } from './codec.ts'

/** The longest wait of a notice. A link is busy when the next entries followed its last notice within this time. */
export const NOTICE_WAIT_MS = 2

export class CommitNotices {
  readonly #clock: Clock
  readonly #send: (frames: readonly WireFrame[]) => boolean
  #waiting: { readonly notice: Append; readonly cancel: () => void } | null = null
  #noticeMs = Number.NEGATIVE_INFINITY
  #isBusy = false

  constructor(clock: Clock, send: (frames: readonly WireFrame[]) => boolean) {
    this.#clock = clock
    this.#send = send
  }

  /** Takes every frame of the link, in order. Returns whether they were taken. */
  send(frames: readonly WireFrame[]): boolean {
    const append = appendIn(frames[0])
    this.#release(append)
    if (append === null) return this.#send(frames)
    const nowMs = this.#clock.nowMs()
    if (append.entries.length > 0) {
      this.#isBusy = nowMs - this.#noticeMs < NOTICE_WAIT_MS
      return this.#send(frames)
    }
    this.#noticeMs = nowMs
    if (!this.#isBusy || frames.length > 1) return this.#send(frames)
    this.#isBusy = false
    const cancel = this.#clock.later(NOTICE_WAIT_MS, () => this.#release(null))
    this.#waiting = { notice: append, cancel }
    return true
  }

  /** Sends the notice that waits, unless `next` says all that it says. */
  #release(next: Append | null): void {
    if (this.#waiting === null) return
    const { notice, cancel } = this.#waiting
    this.#waiting = null
    cancel()
    const isReplaced = next?.term === notice.term && next.prevIndex === notice.prevIndex
    if (!isReplaced) this.#send([{ type: 'raft', message: notice }])
  }
}

function appendIn(frame: WireFrame | undefined): Append | null {
  return frame?.type === 'raft' && frame.message.type === 'append' ? frame.message : null
}
