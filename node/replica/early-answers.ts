/**
 * Lets a follower answer its own clients' writes after one round trip to the leader. Pure.
 *
 * The leader tells the follower where in the log each forwarded write is, and delegates the commit
 * of that entry (rule 72). The follower then applies the entry as soon as it has synced it, and
 * takes the results from its own state machine. The leader still replies to every write, so a lost
 * frame costs only time.
 */

import { mark } from '../../base/pure/marks.ts'
import type { PeerFrame, PlacedWrite } from '../frames.ts'
import type { Raft } from '../raft/raft.ts'
import type { EntryId, Index, PeerId, Term } from '../raft/types.ts'
import type { Requester } from './answers.ts'

/**
 * Reads wait for delegated entries (rule 73). With more bytes than this in flight they would wait
 * for a slow link, and the saved round trip would be a small part of the write's time.
 */
const IN_FLIGHT_BYTES_MAX = 64 * 1024
/** A follower that applies nothing, as on a full disk, remembers at most this many entries. */
const PLACED_MAX = 1024

interface EarlyAnswersParts {
  readonly raft: Pick<Raft, 'log' | 'delegateCommit' | 'delegatedIndex'>
  readonly isDistant: (peer: PeerId) => boolean
  readonly send: (to: PeerId, frame: PeerFrame) => void
  /** Answers the forwarded write, if it still waits for a reply from `leader`. */
  readonly answer: (leader: PeerId, write: PlacedWrite, index: Index, outcome: Uint8Array) => void
  /** Whether a write that was forwarded before this one has no answer yet. */
  readonly hasEarlierWrite: (write: PlacedWrite) => boolean
  /** How long `pause` lasts. */
  readonly pauseTicks: number
}

interface Placed {
  readonly leader: PeerId
  readonly term: Term
  readonly writes: readonly PlacedWrite[]
}

export class EarlyAnswers {
  readonly #parts: EarlyAnswersParts
  readonly #placed = new Map<Index, Placed>()
  /** The answers that wait for those of earlier writes, in the order of the log. */
  readonly #held: Parameters<EarlyAnswersParts['answer']>[] = []
  #pausedTicks = 0

  constructor(parts: EarlyAnswersParts) {
    this.#parts = parts
  }

  tick(): void {
    if (this.#pausedTicks > 0) this.#pausedTicks--
  }

  /** As leader: whether a follower may have acknowledged a write that this node has not applied. */
  get mayBeAhead(): boolean {
    const { raft } = this.#parts
    return raft.log.appliedIndex < raft.delegatedIndex
  }

  /** As leader, delegates no further commits for a while, so that `mayBeAhead` becomes false. */
  pause(): void {
    this.#pausedTicks = this.#parts.pauseTicks
  }

  /** As leader, handles a new entry. `commands` are in the order of that entry. */
  proposed(
    { term, index }: EntryId,
    commands: readonly { readonly requesters: readonly Requester[] }[],
  ): void {
    const { raft, isDistant, send } = this.#parts
    if (this.#pausedTicks > 0 || raft.log.unappliedBytes > IN_FLIGHT_BYTES_MAX) return
    for (const [peer, writes] of forwardedWrites(commands)) {
      // On a LAN a round trip costs less than reads would lose by waiting for the follower's disk.
      if (!isDistant(peer) || !raft.delegateCommit(peer, index)) continue
      send(peer, { type: 'placed', term, index, writes })
    }
  }

  /** As follower, notes where the leader has put forwarded writes. */
  placed(leader: PeerId, { term, index, writes }: PeerFrame & { type: 'placed' }): void {
    if (index <= this.#parts.raft.log.appliedIndex || this.#placed.size >= PLACED_MAX) return
    this.#placed.set(index, { leader, term, writes })
  }

  /** As follower, answers the writes that this entry holds. */
  applied({ term, index }: EntryId, outcomes: readonly Uint8Array[]): void {
    if (this.#placed.size === 0) return
    const placed = this.#placed.get(index)
    // A snapshot may have replaced earlier entries, which are then never applied here.
    for (const earlier of this.#placed.keys()) if (earlier <= index) this.#placed.delete(earlier)
    // If the terms differ, another leader's entry has taken this index.
    if (placed?.term !== term) return
    for (const write of placed.writes) {
      const outcome = outcomes[write.slot]
      if (outcome === undefined || outcome.length === 0) continue
      mark('writes: a follower answers from its own state')
      this.#held.push([placed.leader, write, index, outcome])
    }
    this.release()
  }

  /**
   * Gives the answers that are next in order. Call it after each reply of the leader. An earlier
   * write may not have been delegated, and a client's writes must be answered in their order.
   */
  release(): void {
    if (this.#held.length === 0) return
    for (const answer of this.#held.splice(0)) {
      if (this.#parts.hasEarlierWrite(answer[1])) this.#held.push(answer)
      else this.#parts.answer(...answer)
    }
  }
}

function forwardedWrites(
  commands: readonly { readonly requesters: readonly Requester[] }[],
): Map<PeerId, PlacedWrite[]> {
  const byPeer = new Map<PeerId, PlacedWrite[]>()
  commands.forEach(({ requesters }, slot) => {
    for (const requester of requesters) {
      if (requester.type !== 'peer') continue
      const { peer, requestId, position } = requester
      byPeer.getOrInsert(peer, []).push({ requestId, position, slot })
    }
  })
  return byPeer
}
