/**
 * The commits that a leader has delegated in its term (rule 72). If the leader and one follower are
 * a quorum, an entry that the leader has synced is committed as soon as that follower has synced it
 * too. The leader says so in a `delegateCommit`, and the follower then commits the entry without
 * waiting for another round trip.
 *
 * A follower may therefore acknowledge a write before the leader knows that it is committed. Reads
 * must wait for such entries (rule 73), so every delegation is remembered here. It is not kept in
 * the follower's Progress, which ends when that member is removed.
 */
import type { Index, PeerId } from './types.ts'

export class Delegations {
  /** The index up to which each follower is to get a delegation, once the leader has synced it. */
  readonly #wanted = new Map<PeerId, Index>()
  readonly #sent = new Map<PeerId, Index>()
  #highest: Index = 0

  /** No follower can have committed an entry above this index ahead of the leader. */
  get highest(): Index {
    return this.#highest
  }

  want(peer: PeerId, index: Index): void {
    this.#wanted.set(peer, Math.max(index, this.#wanted.get(peer) ?? 0))
  }

  /** Calls `send` for each follower whose delegation reaches further than its last one. */
  sendDue(
    log: { readonly stableIndex: Index; readonly commitIndex: Index },
    send: (peer: PeerId, index: Index) => void,
  ): void {
    for (const [peer, wanted] of this.#wanted) {
      const index = Math.min(wanted, log.stableIndex)
      if (index === wanted || wanted <= log.commitIndex) this.#wanted.delete(peer)
      if (index <= Math.max(log.commitIndex, this.#sent.get(peer) ?? 0)) continue
      this.#sent.set(peer, index)
      this.#highest = Math.max(this.#highest, index)
      send(peer, index)
    }
  }

  /** Returns the delegations that reach above the commit index, or null if there is none. */
  above(commitIndex: Index): Map<PeerId, Index> | null {
    if (this.#highest <= commitIndex) return null
    return new Map([...this.#sent].filter(([, index]) => index > commitIndex))
  }
}
