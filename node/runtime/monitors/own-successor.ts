/**
 * Stops the only voter of a cluster for good when it meets the cluster that has replaced its own
 * (rule 64). Unlike a voter of a larger cluster, it would never be stopped by a lost quorum.
 *
 * Example: n1 votes, and n2 is its stand-by. n1 loses its power, and the operator runs `recover` on
 * n2. When a service starts n1 again, both would take writes, and `rejoin` would drop those of n1.
 */

import { advice, joined, onMachine, onNode, type Text } from '../../../base/pure/advice.ts'
import { succeeds } from '../../founding/succession.ts'
import { peerIdOf } from '../../raft/types.ts'
import type { Replica } from '../../replica/replica.ts'
import type { Refusal } from '../../transport/transport.ts'
import type { RuntimeParts } from '../parts.ts'
import type { PeerBook } from '../peer-book.ts'

/** For at most this long after its start, the only voter looks for the others before it leads. */
const LOOKING_MS = 2000
/**
 * How long a *successor*, a cluster that has replaced this one, is remembered after a node has
 * shown it. That node is believed only once its old link to this one has closed (`#believes`), and
 * a dead link closes within this time.
 */
const SIGHTING_MS = 15_000
const SIGHTINGS_MAX = 128

interface Sighting {
  readonly clusterId: string
  readonly storageId: string
  judgedMs?: number
}

export interface OwnSuccessorParts {
  readonly node: Pick<RuntimeParts, 'identity' | 'fatal' | 'log' | 'nowMs'>
  readonly peers: Pick<PeerBook, 'linkTo'>
}

/**
 * The error message of a voter whose cluster was replaced, when it meets its successor and at every
 * later start.
 */
export function replacedText(successor: string): Text {
  return joined([
    `A recovery or restore has replaced the cluster of this node with ${successor}, so this node takes no writes any more. `,
    advice`\`${onNode('rejoin')}\` archives its data; its next start then enters that cluster. To go on with the data of this node instead, `,
    advice`run \`${onNode('recover')}\` here, and \`${onMachine('the others', 'rejoin')}\` on the other machines.`,
  ])
}

export class OwnSuccessor {
  readonly #parts: OwnSuccessorParts
  /** The successors that nodes have shown, by node key, and when each was first judged. */
  readonly #sightings = new Map<string, Sighting>()
  /**
   * The ids of clusters that former members have shown. They are copies and not successors: a
   * removed member has no say, even if it never heard of its removal.
   */
  readonly #copies = new Set<string>()
  #lookingSinceMs: number | null = null
  #hasLooked = false
  #isReplaced = false

  constructor(parts: OwnSuccessorParts) {
    this.#parts = parts
  }

  refused({ reason, nodeKey, clusterId, storageId = '' }: Refusal): void {
    const own = this.#parts.node.identity.record.clusterId
    if (reason !== 'wrong-cluster' || nodeKey === null || clusterId === null || own === null) return
    if (this.#sightings.size < SIGHTINGS_MAX && succeeds(clusterId, own))
      this.#sightings.set(nodeKey, { clusterId, storageId })
  }

  /** Reports that discovery has searched, and how many found addresses are still being dialled. */
  discoverySwept(pendingDials: number): void {
    this.#hasLooked ||= pendingDials === 0
  }

  /** Returns false while the replica must not tick, so that it does not elect itself. */
  tick(replica: Replica): boolean {
    if (this.#isReplaced) return false
    const { tracker, self } = replica.raft
    const { incoming, outgoing } = tracker.quorum
    const nowMs = this.#parts.node.nowMs()
    this.#lookingSinceMs ??= nowMs
    if (incoming.length !== 1 || incoming[0] !== self || outgoing.length > 0) {
      this.#sightings.clear()
      return true
    }
    const removed = replica.raft.log.configuration?.record.removed ?? []
    for (const { clusterId, storageId } of this.#sightings.values())
      if (removed.includes(storageId) && this.#copies.size < SIGHTINGS_MAX)
        this.#copies.add(clusterId)
    for (const [nodeKey, sighting] of this.#sightings) {
      sighting.judgedMs ??= nowMs
      if (this.#copies.has(sighting.clusterId)) this.#sightings.delete(nodeKey)
      else if (this.#believes(replica, nodeKey)) return this.#stop(sighting.clusterId)
      if (nowMs > sighting.judgedMs + SIGHTING_MS) this.#sightings.delete(nodeKey)
    }
    this.#hasLooked ||=
      replica.raft.role === 'leader' ||
      nowMs >= this.#lookingSinceMs + LOOKING_MS ||
      tracker.peers.every((peer) => this.#parts.peers.linkTo(peer) !== null)
    return this.#hasLooked
  }

  /**
   * Whether to believe a node that shows a successor. If it is a member that is still linked, it is
   * not believed, because then only a copy of its directory was recovered. A node that is not a
   * member is believed only in epoch 0, when the topic alone makes it an administrator (rule 56).
   */
  #believes({ raft }: Replica, nodeKey: string): boolean {
    const member = raft.tracker.configuration.members.find((one) => one.nodeKey === nodeKey)
    if (member !== undefined) return this.#parts.peers.linkTo(peerIdOf(member)) === null
    return (raft.log.configuration?.record.access?.epoch ?? 0) === 0
  }

  #stop(successor: string): false {
    const { identity, fatal, log } = this.#parts.node
    this.#isReplaced = true
    try {
      identity.update({ removed: true, leaving: false, successor })
    } catch (error) {
      log('warn', 'identity.not-updated', { reason: (error as Error).message })
    }
    fatal('removed', replacedText(successor))
    return false
  }
}
