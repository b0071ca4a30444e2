/**
 * Collects notices from other nodes that this node was removed. Anyone who knows the topic can send
 * such a notice, so this node believes only a majority of the voters that it knows; in a joint
 * configuration, both majorities (rule 56). Pure.
 *
 * Example: n3 was away, and its newest configuration has the voters n1, n2 and n3. It stops when n1
 * and n2 both say that it was removed. If n1 was replaced while n3 was away, n3 does not stop by
 * itself, and an alarm says what to do.
 */
import { advice, joined, onMachine, onNode, type Text } from '../../base/pure/advice.ts'
import { majority, type Quorum } from '../raft/quorum.ts'
import type { PeerId } from '../raft/types.ts'

/**
 * Every member repeats its notice every 40 ticks (admission.ts); a notice expires after ten times
 * that.
 */
const VALID_TICKS = 400
/** After the first notice, a majority has this long to confirm it before an alarm is raised. */
const ALARM_TICKS = 100
/** The most nodes whose notices are kept: twice the 64 members that a cluster can have. */
const CLAIMS_MAX = 128

export class RemovalClaims {
  /** The tick of each node's latest notice. */
  readonly #claims = new Map<PeerId, number>()
  #sinceTick = 0

  hear(peer: PeerId, tick: number): void {
    if (this.#claims.size === 0) this.#sinceTick = tick
    if (this.#claims.size < CLAIMS_MAX || this.#claims.has(peer)) this.#claims.set(peer, tick)
  }

  tick(tick: number): void {
    for (const [peer, heard] of this.#claims) {
      if (tick - heard >= VALID_TICKS) this.#claims.delete(peer)
    }
  }

  isBelieved(quorum: Quorum, self: PeerId): boolean {
    return isConfirmed(quorum, self, (voter) => this.#claims.has(voter))
  }

  /** Returns the alarm text when notices have gone unconfirmed for ALARM_TICKS, or null. */
  alarm({ incoming }: Quorum, self: PeerId, tick: number): Text | null {
    if (this.#claims.size === 0 || tick - this.#sinceTick < ALARM_TICKS) return null
    return joined([
      `${this.#claims.size} nodes say that this node was removed from the cluster, but only ${this.#confirmed(incoming)} of the `,
      advice`${Math.max(1, needed(incoming, self))} voters that would have to confirm it. Look at \`${onMachine('another member', 'members')}\` on another `,
      advice`machine. If this node is not listed there, run \`${onNode('rejoin')}\` here, and it enters as a new member.`,
    ])
  }

  #confirmed(voters: readonly PeerId[]): number {
    return voters.filter((voter) => this.#claims.has(voter)).length
  }
}

/**
 * Whether `confirms` holds for enough voters (see `needed`), and for at least one. In a joint
 * configuration, both voter sets need enough.
 */
export function isConfirmed(
  { incoming, outgoing }: Quorum,
  self: PeerId,
  confirms: (voter: PeerId) => boolean,
): boolean {
  const halves = [incoming, outgoing].filter((half) => half.length > 0)
  return (
    halves.some((half) => half.some(confirms)) &&
    halves.every((half) => half.filter(confirms).length >= needed(half, self))
  )
}

/**
 * Returns how many confirmations are needed: a majority, but at most all other voters. With two
 * voters, the other one is enough.
 */
function needed(voters: readonly PeerId[], self: PeerId): number {
  return Math.min(majority(voters.length), voters.filter((voter) => voter !== self).length)
}
