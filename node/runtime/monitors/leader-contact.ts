/**
 * Finds out whether this node still learns of new changes. A waiting watch cannot tell "nothing
 * changes" from "this node is cut off". So while watches wait, the node makes linearizable reads of
 * its own. A read succeeds only through a leader with a quorum, so one test covers followers,
 * learners, deposed leaders and one-way cuts. Part of the runtime; it decides nothing about
 * consensus.
 */

import { advice } from '../../../base/pure/advice.ts'
import { mark } from '../../../base/pure/marks.ts'
import { type ErrorBody, errorBody, type WatchRefusal } from '../../../protocol/protocol.ts'
import { voteResult } from '../../raft/quorum.ts'
import type { RaftOptions } from '../../raft/raft.ts'
import type { PeerId } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import type { Service } from '../../service.ts'
import type { PeerBook } from '../peer-book.ts'

/**
 * The pause between two reads, in election timeouts. Also, watches are not refused if an entry was
 * applied within this time.
 */
const PAUSE = 0.25
/**
 * Watches are refused once reads have not succeeded for this many election timeouts. An election
 * takes up to 2, and PATIENCE + PAUSE is below 3.
 */
const PATIENCE = 2.1
const NO_QUERY = new Uint8Array(0)

const OUT_OF_TOUCH: ErrorBody = {
  ...errorBody('no-leader', 'this node is out of touch with the leader: watch at another node'),
  quorumLost: true,
}
const LEADER_LOST: ErrorBody & WatchRefusal = {
  ...errorBody('no-leader', 'this node reaches a majority, but no leader: watch at another node'),
  quorumLost: true,
  leaderLost: true,
}

export interface LeaderContactParts {
  readonly replica: Replica
  readonly service: Pick<Service, 'request'>
  readonly peers: Pick<PeerBook, 'linkTo'>
}

export class LeaderContact {
  readonly #parts: LeaderContactParts
  readonly #pauseTicks: number
  readonly #patienceTicks: number
  readonly #tickMs: number
  #appliedIndex = 0
  /** The ticks since an entry was last applied, and since a read last succeeded. */
  #idleTicks = 0
  #confirmedTicks = 0
  /**
   * For how many ticks this node has been waiting for a read to succeed, or null if it has begun
   * none since the last success.
   */
  #waitedTicks: number | null = null
  /**
   * While it waits for a read: for how many ticks in a row this node has had links to a majority,
   * and which peers sent frames in those ticks.
   */
  #linkedTicks = 0
  readonly #heard = new Set<PeerId>()
  #isReading = false

  constructor(parts: LeaderContactParts, times: Pick<RaftOptions, 'electionTicks' | 'tickMs'>) {
    this.#parts = parts
    this.#pauseTicks = Math.max(1, Math.floor(PAUSE * times.electionTicks))
    this.#patienceTicks = Math.ceil(PATIENCE * times.electionTicks)
    this.#tickMs = times.tickMs
  }

  /** Why a watch must not wait at this node; null when it may. */
  get refusal(): ErrorBody | null {
    const { raft, quorumLost } = this.#parts.replica
    if (quorumLost !== null) {
      return { ...errorBody('no-leader', advice`no majority: ${quorumLost}`), quorumLost: true }
    }
    if ((this.#waitedTicks ?? 0) < this.#patienceTicks) return null
    // Do not refuse while entries are still being applied: this node is then lagging, but not cut
    // off.
    const isApplying = this.#idleTicks < this.#pauseTicks
    if (isApplying || raft.log.appliedIndex !== this.#appliedIndex) return null
    return raft.leader === null && this.#isLeftOut ? LEADER_LOST : OUT_OF_TOUCH
  }

  /**
   * Whether the other voters could have a leader without this node: they are a quorum by
   * themselves. Also, this node must have had links to a majority for PATIENCE election timeouts,
   * and have heard from a majority in that time.
   */
  get #isLeftOut(): boolean {
    const { tracker, self } = this.#parts.replica.raft
    return (
      this.#linkedTicks >= this.#patienceTicks &&
      this.#isMajority((peer) => this.#heard.has(peer)) &&
      voteResult(tracker.quorum, (peer) => peer !== self) === 'won'
    )
  }

  /**
   * Notes a frame from the peer. An open link is no evidence, because a silently cut link looks
   * healthy for seconds.
   */
  hear(peer: PeerId): void {
    if (this.#waitedTicks !== null) this.#heard.add(peer)
  }

  tick(isWatched: boolean): void {
    const { replica, peers } = this.#parts
    const { log, leader } = replica.raft
    const isIdle = log.appliedIndex === this.#appliedIndex && !replica.isMidEntry
    this.#idleTicks = isIdle ? this.#idleTicks + 1 : 0
    this.#appliedIndex = log.appliedIndex
    this.#confirmedTicks++
    if (this.#waitedTicks === null) {
      // Without a leader, read even if nothing is watched. That costs nothing, and a watch that
      // moves here from another cut-off node is then refused without a second full wait.
      const isDue = leader === null || (isWatched && this.#confirmedTicks >= this.#pauseTicks)
      if (!isDue) return
      this.#waitedTicks = 0
    } else {
      if (++this.#waitedTicks === this.#patienceTicks) mark('watches: this node is out of touch')
      if (this.#isMajority((peer) => peers.linkTo(peer) !== null)) this.#linkedTicks++
      else this.#forgetPeers()
    }
    if (!this.#isReading) this.#read()
  }

  #read(): void {
    const { service } = this.#parts
    const query = { type: 'query', query: NO_QUERY, consistency: 'linearizable' } as const
    const timeoutMs = this.#patienceTicks * this.#tickMs
    this.#isReading = true
    // `reads: 0` keeps this read out of the metrics.
    service.request({ ...query, timeoutMs, isDeferred: true, reads: 0 }, ({ ok }) => {
      this.#isReading = false
      if (ok) this.#confirmed()
    })
  }

  #confirmed(): void {
    this.#confirmedTicks = 0
    this.#waitedTicks = null
    this.#forgetPeers()
  }

  #forgetPeers(): void {
    this.#linkedTicks = 0
    this.#heard.clear()
  }

  #isMajority(counts: (peer: PeerId) => boolean): boolean {
    const { tracker, self } = this.#parts.replica.raft
    return voteResult(tracker.quorum, (peer) => peer === self || counts(peer)) === 'won'
  }
}
