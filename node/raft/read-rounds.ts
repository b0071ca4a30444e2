/**
 * ReadIndex on the leader (thesis 6.4). Note the commit index, send one round of heartbeats *after*
 * the reads arrived, and answer when a quorum has answered the round. One round is under way at a
 * time. Reads that arrive during a round share the next one, so that a late answer to an old round
 * never confirms a newer read (rule 26).
 *
 * A follower with a delegated commit may have acknowledged entries above the commit index, so a
 * round also waits until those are committed here (rule 73).
 */
import { invariant } from '../../base/pure/assert.ts'
import { mark } from '../../base/pure/marks.ts'
import type { Index, PeerId, Term } from './types.ts'

export interface ReadReady {
  readonly requestId: number
  /** The read may be served once this index is applied. */
  readonly index: Index
}

/** The node that asks for a read index, and its term when it sent the request. */
export interface Asker {
  readonly peer: PeerId
  readonly term: Term
}

export class ReadRounds {
  #round = 0
  #waiting: number[] = []
  #current: {
    readonly round: number
    readonly index: Index
    readonly requestIds: number[]
    /** The highest index that each follower can have committed when the round began. */
    readonly delegated: Map<PeerId, Index> | null
  } | null = null

  /** The newest round, carried by every heartbeat; 0 before the first. */
  get round(): number {
    return this.#round
  }

  get underWay(): boolean {
    return this.#current !== null
  }

  get waitingCount(): number {
    return this.#waiting.length
  }

  /** The commit index that the reads of the round under way must see. */
  get index(): Index {
    const { index = 0, delegated } = this.#current ?? {}
    return delegated ? Math.max(index, ...delegated.values()) : index
  }

  /** The followers whose delegated commits make the round under way wait. */
  awaited(commitIndex: Index): PeerId[] {
    const delegated = [...(this.#current?.delegated ?? [])]
    return delegated.filter(([, index]) => index > commitIndex).map(([peer]) => peer)
  }

  /**
   * Notes how far a follower had synced its log after `round` began. It cannot have committed more
   * than that by a delegation.
   */
  heardStable(peer: PeerId, round: number, stableIndex: Index): void {
    const delegated = this.#current?.round === round ? this.#current.delegated : null
    if (!delegated || stableIndex >= (delegated.get(peer) ?? 0)) return
    mark('reads: a follower has not synced a delegated entry')
    delegated.set(peer, stableIndex)
  }

  add(requestId: number): void {
    if (this.#current !== null) mark('reads: a read waits for the next round')
    this.#waiting.push(requestId)
  }

  /**
   * Starts a round for all waiting reads. `commitIndex`: the leader's present one, after an entry
   * of its term was committed.
   */
  start(commitIndex: Index, delegated: Map<PeerId, Index> | null = null): number {
    invariant(this.#current === null, 'a read round is already under way')
    this.#round++
    this.#current = { round: this.#round, index: commitIndex, requestIds: this.#waiting, delegated }
    this.#waiting = []
    return this.#round
  }

  /** A quorum has answered the round under way. Returns its reads. */
  confirm(): ReadReady[] {
    invariant(this.#current !== null, 'no read round is under way')
    const { index } = this
    const { requestIds } = this.#current
    this.#current = null
    return requestIds.map((requestId) => ({ requestId, index }))
  }

  /** The leadership ended. Returns the reads that get no answer from this node (rule 28). */
  abandon(): number[] {
    const lost = [...(this.#current?.requestIds ?? []), ...this.#waiting]
    if (lost.length > 0) mark('reads: the leadership ends before a read is served')
    this.#current = null
    this.#waiting = []
    return lost
  }
}
