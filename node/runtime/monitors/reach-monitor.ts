/**
 * Finds the nodes of the topic to which no type of link can be made, and raises the alarm
 * `unreachable` with the remedy. mDNS and the DHT name the nodes, and the DHT keeps the record of a
 * killed one for 20 minutes. So a node counts as running only while it answers. Part of the
 * runtime; it decides nothing.
 */
import type { Text } from '../../../base/pure/advice.ts'
import {
  LINK_HAS_WORKED,
  offlineText,
  overdueOf,
  type Speaker,
  unreachedText,
} from '../../../diagnosis/reach.ts'
import type { NetworkStatus, UnreachedStatus } from '../../../protocol/status.ts'
import type { Member } from '../../raft/types.ts'
import type { PeerBook } from '../peer-book.ts'
import { type Alarms, KIND_OF } from './alarms.ts'

/**
 * How long a node may stay without a link before the alarm names it. Hole punching takes a few
 * seconds.
 */
const PATIENCE_MS = 8000
/**
 * An answer through the DHT counts for this long. A node that hole punching cannot reach is asked
 * again within 45 s.
 */
const ANSWER_MS_MAX = 60_000
/**
 * After a refused link a node counts as reachable for this long. The transport repeats its report
 * every 30 s while the refusals go on.
 */
const REFUSED_MS = 60_000
const LOOK_MS = 1000

interface Nat {
  readonly kind: NetworkStatus['nat']
  readonly address: string | null
}

const NO_NAT: Nat = { kind: 'unknown', address: null }

/** A node that has answered by mDNS. */
export interface HeardNode {
  readonly nodeKey: string
  readonly address: string
  readonly msAgo: number
}

export interface Surroundings {
  /**
   * Returns this node's NAT, and the other nodes that the DHT lists, each with its NAT and its last
   * answer (discovery/nat.ts).
   */
  view(): {
    readonly nat: Nat
    readonly isOffline?: boolean
    readonly seen: readonly {
      readonly nodeKey: string
      readonly nat: Nat
      readonly answeredMsAgo: number | null
    }[]
  }
  heard(): readonly HeardNode[]
  /** Whether one of the two nodes has started on a full disk, and so makes no links yet. */
  isLinkWithheld?(nodeKey: string): boolean
  /** `towards` selects the network on a machine that has several. */
  listener(towards?: string): Pick<NetworkStatus, 'port' | 'localAddress' | 'lan'>
}

export interface ReachMonitorParts {
  readonly name: string
  readonly surroundings: Surroundings
  readonly peers: Pick<PeerBook, 'identityOfKey'>
  readonly alarms: Pick<Alarms, 'show' | 'restate'>
  readonly nowMs: () => number
}

interface Unlinked {
  readonly sinceMs: number
  /** Since when the node has been answering through the DHT, or null if it does not answer. */
  answersSinceMs: number | null
  /** The same for mDNS. */
  heardSinceMs: number | null
}

export class ReachMonitor {
  readonly #parts: ReachMonitorParts
  #unlinked = new Map<string, Unlinked>()
  /** When each node was last refused, or refused this one. */
  readonly #refusedMs = new Map<string, number>()
  #unreached: readonly UnreachedStatus[] = []
  #dueMs = 0

  constructor(parts: ReachMonitorParts) {
    this.#parts = parts
  }

  get status(): NetworkStatus {
    const { surroundings } = this.#parts
    const { nat, isOffline } = surroundings.view()
    const unreached = this.#unreached.filter(({ nodeId }) => !this.#isLinked(nodeId))
    const listener = surroundings.listener(unreached.find((one) => one.lanAddress)?.lanAddress)
    return {
      nat: nat.kind,
      outsideAddress: nat.address,
      ...listener,
      unreached,
      ...(isOffline && { isOffline }),
    }
  }

  /**
   * Explains why nodes that the DHT lists cannot be reached, and what helps. It is null when no
   * node counts as unreached. For a member that merely does not answer, it does not advise opening
   * a port, because a link to a member has worked before.
   */
  get cause(): Text | null {
    if (this.#unreached.length === 0) return null
    const speaker = this.#speaker
    const overdue = overdueOf(speaker)
    const others = overdue.length > 0 ? overdue : speaker.network.unreached
    if (overdue.length === 0 && others.some(({ name }) => name !== null))
      return speaker.network.isOffline ? offlineText(speaker.name) : LINK_HAS_WORKED
    return others.length === 0 ? null : unreachedText(speaker, others)
  }

  /**
   * Notes a refused link, if its reason has an alarm (KIND_OF). It proves that the node was
   * reached, so the network is not at fault.
   */
  refused({ reason, nodeKey }: { readonly reason: string; readonly nodeKey: string | null }): void {
    if (nodeKey !== null && reason in KIND_OF) this.#refusedMs.set(nodeKey, this.#parts.nowMs())
  }

  /**
   * Updates the unreached nodes and the alarm, once a second. `members` is empty while this node is
   * in no cluster, or not admitted.
   */
  tick(members: readonly Member[]): void {
    const nowMs = this.#parts.nowMs()
    if (nowMs < this.#dueMs) return
    this.#dueMs = nowMs + LOOK_MS
    for (const [nodeKey, refusedMs] of this.#refusedMs) {
      if (nowMs - refusedMs > REFUSED_MS) this.#refusedMs.delete(nodeKey)
    }
    const before = this.#overdueKeys
    // Sorting keeps the alarm's text stable: discovery lists the nodes in a new order after each
    // lookup.
    this.#unreached = this.#look(members, nowMs).sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1))
    const overdue = this.#overdueKeys
    const detail = overdue.length > 0 ? this.cause : null
    const { alarms } = this.#parts
    // The alarm is announced again only when it names an additional node.
    if (detail !== null && overdue.every((key) => before.includes(key)))
      alarms.restate('unreachable', detail)
    else alarms.show('unreachable', detail)
  }

  get #overdueKeys(): string[] {
    return this.#unreached.filter(({ isOverdue }) => isOverdue).map(({ nodeId }) => nodeId)
  }

  #look(members: readonly Member[], nowMs: number): UnreachedStatus[] {
    const { nat: own, seen } = this.#parts.surroundings.view()
    const before = this.#unlinked
    this.#unlinked = new Map()
    const heard = this.#parts.surroundings.heard().filter(({ msAgo }) => msAgo < ANSWER_MS_MAX)
    const onlyHeard = heard
      .filter(({ nodeKey }) => !seen.some((one) => one.nodeKey === nodeKey))
      .map(({ nodeKey }) => ({ nodeKey, nat: NO_NAT, answeredMsAgo: null }))
    return [...seen, ...onlyHeard].flatMap(({ nodeKey, nat, answeredMsAgo }) => {
      if (this.#isLinked(nodeKey) || this.#refusedMs.has(nodeKey)) return []
      if (this.#parts.surroundings.isLinkWithheld?.(nodeKey)) return []
      if (members.some((one) => one.nodeKey === nodeKey && one.isOftenAway)) return []
      const known = before.get(nodeKey) ?? {
        sinceMs: nowMs,
        answersSinceMs: null,
        heardSinceMs: null,
      }
      this.#unlinked.set(nodeKey, known)
      const forMs = nowMs - known.sinceMs
      // An answer from before the link was lost proves nothing.
      const answers = answeredMsAgo !== null && answeredMsAgo < Math.min(forMs, ANSWER_MS_MAX)
      known.answersSinceMs = answers ? (known.answersSinceMs ?? nowMs) : null
      const near = heard.find((one) => one.nodeKey === nodeKey && one.msAgo < forMs)
      const heardMs = nowMs - (near?.msAgo ?? 0)
      known.heardSinceMs = near ? (known.heardSinceMs ?? heardMs) : null
      // A node counts as running only after PATIENCE_MS of answers, because one that has just come
      // back answers a moment before its link is up.
      const isRunning =
        nowMs - (known.answersSinceMs ?? nowMs) >= PATIENCE_MS ||
        heardMs - (known.heardSinceMs ?? heardMs) >= PATIENCE_MS
      const name = members.find((member) => member.nodeKey === nodeKey)?.name ?? null
      const isElsewhere = !near && nat.address !== null && nat.address !== own.address
      const isAwaited = name !== null || members.length === 0
      if (!isRunning && !(isAwaited && (isElsewhere || answers))) return []
      // `isOverdue` raises the alarm. A node that does not answer may be stopped. Such a node
      // raises the alarm only while this node knows no members. In a cluster, `status` reports a
      // missing member.
      const isOverdue = isRunning || (members.length === 0 && !answers && forMs >= PATIENCE_MS)
      const where = {
        nat: nat.kind,
        outsideAddress: nat.address,
        ...(near && { lanAddress: near.address }),
      }
      return [{ nodeId: nodeKey, name, ...where, forMs: Math.round(forMs), isRunning, isOverdue }]
    })
  }

  get #speaker(): Speaker {
    return { name: this.#parts.name, network: this.status }
  }

  #isLinked(nodeKey: string): boolean {
    return this.#parts.peers.identityOfKey(nodeKey) !== null
  }
}
