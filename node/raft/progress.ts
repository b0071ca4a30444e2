/**
 * A leader's view of one follower (thesis 10.2; the states are those of etcd).
 *
 * `probe`: the leader does not know where the logs match, and sends one Append at a time.
 * `replicate`: an Append was accepted, and more follow without waiting, within a window.
 * `snapshot`: the follower needs entries that were compacted away; it is offered a snapshot, and
 * gets no Append until it answers.
 *
 * Invariant: matchIndex < nextIndex. Entries up to matchIndex are durable on the follower.
 */
import { invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import type { Index } from './types.ts'

export type ProgressState = 'probe' | 'replicate' | 'snapshot'

export interface WindowLimits {
  /** Append messages in flight to one follower. */
  readonly messagesMax: number
  /** Payload bytes in flight to one follower. */
  readonly bytesMax: number
}

interface Sent {
  readonly lastIndex: Index
  readonly bytes: number
}

/**
 * A probe that is unanswered for this long may be lost, and is repeated after the next heartbeat
 * response.
 */
const PROBE_TICKS = 2

export class Progress {
  state: ProgressState = 'probe'
  matchIndex: Index = 0
  nextIndex: Index
  /** Whether the follower has answered since the last quorum check. */
  active: boolean
  /** Ticks since the follower was last heard in this term. */
  silentTicks = 0
  /**
   * While probing or offering: a message is under way, and the next waits for an answer or a
   * heartbeat response.
   */
  probeSent = false
  /** Ticks since the last probe left. */
  probeTicks = 0
  /** The highest commit index this follower was told of. */
  commitSent: Index = 0
  /**
   * Whether the last commit was reached without this follower. It affects only how promptly Appends
   * are sent to it.
   */
  isSpare = false
  /**
   * Whether the last linearizable reads were confirmed without this follower. It affects only how
   * promptly heartbeats are sent to it.
   */
  isSpareForReads = false
  /** How often in a row the follower denied an entry that it had acknowledged in this term. */
  denials = 0
  /**
   * Forces an Append, an empty one if there are no new entries or the window is full, so that the
   * follower answers with its position.
   */
  askAgain = false
  /** matchIndex at the last heartbeat response, if the follower was behind then. */
  #matchAtLastAnswer: Index | null = null
  /**
   * The newest round of heartbeats for linearizable reads that this follower has answered in this
   * term.
   */
  readRound = 0
  readonly #window: WindowLimits
  #inflight: Sent[] = []
  #inflightBytes = 0

  constructor(options: { nextIndex: Index; active: boolean; window: WindowLimits }) {
    this.nextIndex = options.nextIndex
    this.active = options.active
    this.#window = options.window
  }

  get inflightCount(): number {
    return this.#inflight.length
  }

  /**
   * Whether sending must wait, because the window is full or a probe or snapshot offer is
   * unanswered.
   */
  get paused(): boolean {
    return this.state === 'replicate' ? this.#windowFull : this.probeSent
  }

  get #windowFull(): boolean {
    return (
      this.#inflight.length >= this.#window.messagesMax ||
      this.#inflightBytes >= this.#window.bytesMax
    )
  }

  /** Records that an Append was sent with `count` entries that end at `lastIndex`. */
  sent(append: { lastIndex: Index; count: number; bytes: number; commit: Index }): void {
    this.commitSent = append.commit
    this.askAgain = false
    if (this.state === 'probe') {
      this.probeSent = true
      this.probeTicks = 0
      return
    }
    if (append.count === 0) return
    this.nextIndex = append.lastIndex + 1
    this.#inflight.push({ lastIndex: append.lastIndex, bytes: append.bytes })
    this.#inflightBytes += append.bytes
  }

  tick(): void {
    this.silentTicks++
    this.probeTicks++
  }

  /** Returns whether matchIndex rose. A repeated or late answer does not raise it (rule 9). */
  accepted(matchIndex: Index): boolean {
    this.#release(matchIndex)
    const moved = matchIndex > this.matchIndex
    this.denials = 0
    if (moved) this.matchIndex = matchIndex
    this.nextIndex = Math.max(this.nextIndex, this.matchIndex + 1)
    if (this.state !== 'replicate' && matchIndex >= this.matchIndex) this.#becomeReplicate()
    return moved
  }

  /**
   * The follower did not match at `rejectedIndex`. `retryIndex`: the last index at which the logs
   * may match. Returns whether a new probe starts. None does for a late answer, or when the
   * follower denies an entry that it had acknowledged.
   */
  rejected(rejectedIndex: Index, retryIndex: Index): boolean {
    if (this.state === 'replicate') {
      if (rejectedIndex <= this.matchIndex) {
        mark('progress: a late rejection')
        return false
      }
      mark('progress: a follower is probed again')
      this.becomeProbe(this.matchIndex + 1)
      return true
    }
    if (this.state === 'snapshot') {
      mark('progress: a rejection from before the offer')
      return false
    }
    if (this.nextIndex - 1 !== rejectedIndex) return false
    if (rejectedIndex === this.matchIndex && retryIndex < this.matchIndex) {
      // A single denial may be an old message that was repeated on the way. A follower that lost
      // entries denies each time. Probe again after the next heartbeat, not at once.
      this.denials++
      return false
    }
    this.becomeProbe(Math.max(Math.min(rejectedIndex, retryIndex + 1), this.matchIndex + 1))
    return true
  }

  /**
   * The follower answered a heartbeat. If it was behind at the last answer too, and has not moved
   * since, a message was lost or its disk is slow: ask where its log ends, which costs one small
   * message. An answer that arrives right after a probe belongs to an earlier heartbeat, and says
   * nothing about the probe.
   */
  heartbeatAnswered(lastIndex: Index): void {
    const isBehind = this.state === 'replicate' && this.matchIndex < lastIndex
    if (isBehind) this.askAgain = this.matchIndex === this.#matchAtLastAnswer
    else if (this.state !== 'probe' || this.probeTicks >= PROBE_TICKS) this.probeSent = false
    this.#matchAtLastAnswer = isBehind ? this.matchIndex : null
  }

  becomeProbe(nextIndex: Index): void {
    invariant(nextIndex > this.matchIndex, 'a probe would start below what is known to match')
    this.state = 'probe'
    this.nextIndex = nextIndex
    this.#forgetSent()
  }

  /** The follower needs entries from before the leader's log. */
  becomeSnapshot(): void {
    this.state = 'snapshot'
    this.askAgain = false
    this.#forgetSent()
  }

  /** Records that a snapshot offer was sent. */
  offered(): void {
    this.probeSent = true
  }

  #forgetSent(): void {
    this.probeSent = false
    this.#inflight = []
    this.#inflightBytes = 0
  }

  #becomeReplicate(): void {
    this.state = 'replicate'
    this.probeSent = false
    this.nextIndex = this.matchIndex + 1
  }

  #release(matchIndex: Index): void {
    let done = 0
    for (const sent of this.#inflight) {
      if (sent.lastIndex > matchIndex) break
      this.#inflightBytes -= sent.bytes
      done++
    }
    if (done > 0) this.#inflight.splice(0, done)
  }
}
