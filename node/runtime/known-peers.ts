/**
 * Decides which peers' frames are accepted. Every link proves its node key and the topic, but a
 * stranger or a removed member may know the topic too. So a frame counts only when its sender is in
 * a configuration that this node holds, or has sent a *proof* that it knows the members' secret
 * (member-proof.ts). Until this node has a committed secret, only peers known to be removed are
 * rejected.
 *
 * Example: n4 replaced n1 while n2 was away, and leads now. n2 has never heard of n4, and must
 * accept its entries to learn of it. n4 proves the secret, which n2 has in its own log. Part of the
 * runtime; it never decides which node becomes a member.
 */

import { advice, joined, onMachine, onNode, type Text } from '../../base/pure/advice.ts'
import { mark } from '../../base/pure/marks.ts'
import type { PeerFrame } from '../frames.ts'
import { EARLIER_SECRETS_MAX } from '../raft/configuration.ts'
import {
  type AccessRecord,
  type Configuration,
  type ConfigurationRecord,
  type PeerId,
  peerIdOf,
} from '../raft/types.ts'
import { memberProofs, PROOF_BYTES, provesMember } from './member-proof.ts'

export interface KnownPeersParts {
  readonly self: PeerId
  /** Returns the replica, or null while there is none. */
  readonly core: () => {
    readonly committed: ConfigurationRecord | null
    readonly raft: {
      readonly leader: PeerId | null
      readonly tracker: { readonly configuration: Configuration }
    }
  } | null
  readonly send: (to: PeerId, frames: readonly PeerFrame[]) => void
  /**
   * A removed leader still has to transfer leadership, so a removed member's frames are accepted
   * for this many ticks.
   */
  readonly departingTicks: number
}

/**
 * A proof may be lost, so this node asks a peer again after this many ticks. It sends its own
 * proofs at least ASK_TICKS / 2 ticks apart.
 */
const ASK_TICKS = 10
/**
 * Raise an alarm after this time without a leader, while peers without a proof send frames of this
 * cluster.
 */
const ALARM_TICKS = 200
const NO_PROOF = new Uint8Array(0)

export class KnownPeers {
  readonly #parts: KnownPeersParts
  #tick = 0
  readonly #proofs = new Map<PeerId, Uint8Array>()
  /**
   * Caches whether each peer's frames are accepted. It is cleared when the configuration changes.
   */
  readonly #judged = new Map<PeerId, boolean>()
  #judgedBy: Configuration | null = null
  #members: ReadonlySet<PeerId> = new Set()
  /** Recently removed members, each with the tick at which it left. */
  readonly #departing = new Map<PeerId, number>()
  readonly #asked = new Map<PeerId, number>()
  readonly #told = new Map<PeerId, number>()
  /** The first peer whose frames were dropped since this node lost its leader, and when. */
  #alone: { readonly peer: PeerId; readonly tick: number } | null = null

  constructor(parts: KnownPeersParts) {
    this.#parts = parts
  }

  tick(): void {
    this.#tick++
    for (const [peer, tick] of this.#departing) {
      if (this.#tick - tick < this.#parts.departingTicks) continue
      this.#departing.delete(peer)
      this.#judged.delete(peer)
    }
    if (this.#alone !== null && this.#parts.core()?.raft.leader != null) this.#alone = null
  }

  /** The text of the alarm `unknown-members`, or null. */
  get alarm(): Text | null {
    if (this.#alone === null || this.#tick - this.#alone.tick < ALARM_TICKS) return null
    return joined([
      `This node hears no leader. ${this.#alone.peer.slice(0, 8)} sends messages of this cluster, but cannot prove that it is a `,
      advice`member: the members that this node knew may all have been replaced while it was away. Look at \`${onMachine('another member', 'members')}\` on `,
      advice`another machine. If that node is listed there, run \`${onNode('rejoin')}\` here, and this machine enters as a new member.`,
    ])
  }

  linkDown(peer: PeerId): void {
    for (const map of [this.#proofs, this.#judged, this.#asked, this.#told]) map.delete(peer)
  }

  /** A configuration was committed and applied here. */
  configurationChanged(): void {
    this.#judged.clear()
    const members = new Set(this.#parts.core()?.committed?.configuration.members.map(peerIdOf))
    for (const peer of this.#members) {
      if (!members.has(peer)) this.#departing.set(peer, this.#tick)
    }
    this.#members = members
  }

  /**
   * Stores the peer's proofs, unless there are too many. An empty `proofs` is a request, and is
   * answered with this node's proofs.
   */
  hear(peer: PeerId, proofs: Uint8Array): void {
    if (proofs.length === 0) return this.tell(peer)
    if (proofs.length > (EARLIER_SECRETS_MAX + 1) * PROOF_BYTES) return
    // The bytes are copied, because a view would keep the whole received batch in memory.
    this.#proofs.set(peer, proofs.slice())
    this.#judged.delete(peer)
  }

  /**
   * Returns false when the peer's frame must be dropped. The peer is then asked for its proofs, at
   * most every ASK_TICKS.
   */
  admits(peer: PeerId): boolean {
    const core = this.#parts.core()
    if (core === null) return true
    const { configuration } = core.raft.tracker
    if (configuration !== this.#judgedBy) {
      this.#judged.clear()
      this.#judgedBy = configuration
    }
    let isKnown = this.#judged.get(peer)
    if (isKnown === undefined) {
      isKnown = this.#judge(peer, configuration, core.committed)
      this.#judged.set(peer, isKnown)
    }
    if (!isKnown) this.#ask(peer, core.raft.leader)
    return isKnown
  }

  #judge(peer: PeerId, inForce: Configuration, committed: ConfigurationRecord | null): boolean {
    // A node without a configuration cannot tell members from other nodes.
    if (committed === null || this.#departing.has(peer)) return true
    const members = [...inForce.members, ...committed.configuration.members]
    if (members.some((one) => peerIdOf(one) === peer)) return true
    const [, storageId = ''] = peer.split('.')
    const { removed, access } = committed
    if (removed?.includes(storageId) === true) return false
    if (access === undefined) return true
    const isMember = this.proves(peer, access)
    if (isMember) mark('known peers: a member that this node has not heard of')
    return isMember
  }

  /** Returns whether the peer has proved that it knows the current secret. */
  proves(peer: PeerId, access: AccessRecord): boolean {
    const proofs = this.#proofs.get(peer)
    return proofs !== undefined && provesMember(proofs, access, peer, this.#parts.self)
  }

  #ask(peer: PeerId, leader: PeerId | null): void {
    if (leader === null) this.#alone ??= { peer, tick: this.#tick }
    const asked = this.#asked.get(peer)
    if (asked !== undefined && this.#tick - asked < ASK_TICKS) return
    this.#asked.set(peer, this.#tick)
    this.#parts.send(peer, [{ type: 'memberProof', proofs: NO_PROOF }])
  }

  /** Sends a peer the proofs of this node, unless it has none or has just sent them. */
  tell(peer: PeerId): void {
    const access = this.#parts.core()?.committed?.access
    const told = this.#told.get(peer)
    if (access === undefined || (told !== undefined && this.#tick - told < ASK_TICKS / 2)) return
    this.#told.set(peer, this.#tick)
    const proofs = memberProofs(access, this.#parts.self, peer)
    this.#parts.send(peer, [{ type: 'memberProof', proofs }])
  }
}
