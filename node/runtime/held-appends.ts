/**
 * Briefly delays those Appends to one follower that no write is waiting for, and merges them with
 * the next ones. Each Append costs both ends a wake-up, and the follower an fsync. To Raft this is
 * a network that delays a message. Three kinds of message are held:
 *
 * A *notice* is an Append without entries that tells of a commit. On a busy link the next Append
 * tells the same a moment later. If a client reads after each of its writes, as workerd does, the
 * notice leaves with the heartbeat of that read.
 *
 * Entries are held for a *spare* follower (one that the last commit did not need) while they arrive
 * in quick succession. Example: n1 leads, and committed entry 7 with n2 before n3 answered. n2 gets
 * entry 8 at once, and n3 gets 8 to 12 in one Append. If n2 stops, entry 8 is committed with n3 a
 * few ms later, and from then on n2 is the spare one.
 *
 * Heartbeats are held too, for a follower that the last *read round* (the heartbeats that confirm
 * linearizable reads) did not need, while rounds come in quick succession. Only the newest
 * heartbeat is sent: its answer confirms all earlier rounds.
 *
 * With a client that reads after each write, entries and read rounds alternate, so neither comes in
 * quick succession. The spare follower then gets the entries and the heartbeat together, after the
 * longest hold that WAITS_MAX allows.
 *
 * Before any other frame is sent, the held ones are sent: that frame may answer a read which needs
 * the held Append.
 */

import { mark } from '../../base/pure/marks.ts'
import type { PeerFrame } from '../frames.ts'
import type { Append, Heartbeat } from '../raft/messages.ts'

/**
 * The length of one wait (see WAITS_MAX). A link counts as busy when an Append with entries follows
 * a commit notice within this time.
 */
export const HOLD_MS = 4
/**
 * If a heartbeat followed the last notice within HOLD_MS, the next entries may come this late, and
 * the link still counts as busy.
 */
const READ_BACK_MS_MAX = 40
/**
 * An Append is held for at most this many waits. Another wait follows if the commit index still
 * rose in the second half of the last one.
 */
const WAITS_MAX = 3
/** A larger Append gains nothing from being merged, and is sent at once. */
export const HELD_BYTES_MAX = 128 * 1024

interface Timers {
  nowMs(): number
  wakeIn(delayMs: number, run: () => void): unknown
}

export class HeldAppends {
  readonly #timers: Timers
  readonly #send: (frames: readonly PeerFrame[]) => void
  #held: Append | null = null
  /** How many waits the held Append has completed. */
  #waits = 0
  #heartbeat: Heartbeat | null = null
  #heartbeatMs = Number.NEGATIVE_INFINITY
  /**
   * The timer keeps running when an Append is sent early: setting a new one for each write would
   * cost more.
   */
  #hasTimer = false
  #noticeMs = Number.NEGATIVE_INFINITY
  #entriesMs = Number.NEGATIVE_INFINITY
  /** The commit index of the last Append, and when it rose. */
  #commit = 0
  #commitMs = Number.NEGATIVE_INFINITY
  #isBusy = false
  #wasReadBack = false
  /**
   * Set while a client reads after each write: whether this peer was spare when the last entries
   * were sent. Otherwise null.
   */
  #isSpareInCycle: boolean | null = null

  constructor(timers: Timers, send: (frames: readonly PeerFrame[]) => void) {
    this.#timers = timers
    this.#send = send
  }

  /**
   * Sends or holds the frames of one turn, in order. `isSpare`: the last commit (for a heartbeat,
   * the last read round) did not need this peer.
   */
  send(frames: readonly PeerFrame[], isSpare: boolean): void {
    const heartbeat = heartbeatIn(frames)
    if (heartbeat !== null) return this.#sendHeartbeat(heartbeat, isSpare)
    const next = frames.length === 1 ? appendIn(frames[0]) : null
    if (next === null) return this.#release(frames)
    const nowMs = this.#timers.nowMs()
    const isQuick = nowMs - this.#entriesMs < HOLD_MS
    const mayNoticeWait = this.#isBusy
    this.#note(next, nowMs, isSpare)
    const mayEntriesWait = isSpare && (isQuick || this.#isSpareInCycle === true)
    const append = this.#held === null ? next : joined(this.#held, next)
    if (append === null || payloadBytesOf(append) > HELD_BYTES_MAX) return this.#release(frames)
    this.#held = append
    const mayWait = append.entries.length > 0 ? mayEntriesWait : mayNoticeWait
    if (mayWait) this.#wait()
    else this.#release([])
  }

  /** Discards the held frames, as a closing link would. */
  drop(): void {
    this.#held = null
    this.#heartbeat = null
    this.#waits = 0
  }

  #sendHeartbeat(heartbeat: Heartbeat, isSpare: boolean): void {
    const nowMs = this.#timers.nowMs()
    const isReadBack = !this.#wasReadBack && nowMs - this.#noticeMs < HOLD_MS
    if (!isReadBack) this.#isSpareInCycle = null
    const mayWait = this.#isSpareInCycle ?? (isSpare && nowMs - this.#heartbeatMs < HOLD_MS)
    if (this.#heartbeat !== null) mark('heartbeats: a held one is replaced by the next')
    this.#heartbeat = heartbeat
    this.#heartbeatMs = nowMs
    this.#wasReadBack ||= isReadBack
    if (mayWait) this.#wait()
    else this.#release([])
  }

  #wait(): void {
    if (this.#hasTimer) return
    this.#hasTimer = true
    const waits = this.#isSpareInCycle ? WAITS_MAX - this.#waits : 1
    this.#timers.wakeIn(waits * HOLD_MS, () => {
      this.#hasTimer = false
      if (this.#heartbeat !== null) return this.#release([])
      if (this.#held === null) return
      this.#waits += waits
      const isCommitting = this.#timers.nowMs() - this.#commitMs < HOLD_MS / 2
      if (isCommitting && this.#waits < WAITS_MAX) this.#wait()
      else this.#release([])
    })
  }

  #note({ entries, commit }: Append, nowMs: number, isSpare: boolean): void {
    if (commit > this.#commit) this.#commitMs = nowMs
    this.#commit = commit
    this.#isBusy =
      entries.length > 0 &&
      nowMs - this.#noticeMs < (this.#wasReadBack ? READ_BACK_MS_MAX : HOLD_MS)
    if (entries.length > 0)
      this.#isSpareInCycle = this.#isBusy && this.#wasReadBack ? isSpare : null
    this.#wasReadBack = false
    if (entries.length > 0) this.#entriesMs = nowMs
    else this.#noticeMs = nowMs
  }

  #release(behind: readonly PeerFrame[]): void {
    const frames: PeerFrame[] = []
    if (this.#held !== null) frames.push({ type: 'raft', message: this.#held })
    if (this.#heartbeat !== null) frames.push({ type: 'raft', message: this.#heartbeat })
    for (const frame of behind) frames.push(frame)
    this.drop()
    this.#send(frames)
  }
}

/** Returns the heartbeat if it is the only frame, and null otherwise. */
export function heartbeatIn(frames: readonly PeerFrame[]): Heartbeat | null {
  const frame = frames.length === 1 ? frames[0] : undefined
  return frame?.type === 'raft' && frame.message.type === 'heartbeat' ? frame.message : null
}

/** Merges two Appends into one. Returns null when the second does not continue the first. */
function joined(first: Append, second: Append): Append | null {
  const { term, prevIndex, prevTerm, entries } = first
  if (second.term !== term || second.prevIndex !== prevIndex + entries.length) return null
  mark('appends: a held Append is joined with the next')
  const all = [...entries, ...second.entries]
  return { type: 'append', term, prevIndex, prevTerm, entries: all, commit: second.commit }
}

function payloadBytesOf({ entries }: Append): number {
  return entries.reduce((sum, { payload }) => sum + payload.length, 0)
}

function appendIn(frame: PeerFrame | undefined): Append | null {
  return frame?.type === 'raft' && frame.message.type === 'append' ? frame.message : null
}
