/**
 * Chooses the links that the runtime sees: one to each peer process, and none to another cluster, to a copy of a node or to this node
 * itself. It must never report the last link to a peer lost while one is up: the peer would look dead (rule 17).
 *
 * Two nodes may dial each other at the same moment. Example: n1 has the lower key. The link that n1 dialled stays, and n2 closes the one
 * that n2 dialled, but only after the other link has answered a ping, which shows that n1 has it too. Until then the newer link is a
 * *spare*: its frames count, and it takes over when the shown link ends.
 */
import { FEATURE_LEVEL_FIRST } from '../members/feature-level.ts'
import { peerIdOf } from '../raft/types.ts'
import type { Clock } from './clock.ts'
import type { LinkEvents, PeerLink } from './peer-link.ts'
import type {
  Hello,
  Link,
  LinkDownReason,
  PeerFrame,
  RefusalReason,
  TransportEvents,
} from './transport.ts'

export interface LinkTableOptions {
  readonly nodeKey: string
  readonly bootId: string
  readonly clock: Clock
  readonly clusterId: () => string | null
  /** The last link to this node has ended, `livedMs` after its hello. */
  readonly lost: (nodeKey: string, livedMs: number) => void
  /** This node and that one refuse each other. */
  readonly refused: (nodeKey: string) => void
}

/** How long an older link has to answer before a newcomer with its key takes its place. */
const CONFLICT_MS = 1000
/** A dialler has a few addresses of one process; more links than that are no accident. */
const LINKS_PER_PEER_MAX = 16
/** The same refusal of the same peer is reported once in this time. */
const REFUSAL_QUIET_MS = 30_000
const REFUSALS_REMEMBERED_MAX = 1024
const BOOTS_REMEMBERED_MAX = 4096

export class LinkTable implements LinkEvents {
  readonly #options: LinkTableOptions
  #events: TransportEvents | null = null
  /** Every link that is not closed, in any stage. */
  readonly #all = new Set<PeerLink>()
  /** By node key, links to one process; the first is the one shown, the others are spares. */
  readonly #peers = new Map<string, PeerLink[]>()
  /** Inbound connections that have proved neither the topic nor the key of a member, and what to call when they have. */
  readonly #unproven = new Map<PeerLink, () => void>()
  /** Why a link is being closed, when it is this side's doing. */
  readonly #reasons = new Map<PeerLink, LinkDownReason>()
  /** The newest start seen of each data directory. */
  readonly #boots = new Map<string, Hello>()
  /** When a refusal was last reported. */
  readonly #refusedMs = new Map<string, number>()
  // Above 0 inside a call to the transport or inside a callback. Events wait until it is 0 again.
  #depth = 0
  /** What the cluster uses, as far as this node knows. */
  #levelInUse = FEATURE_LEVEL_FIRST
  #waiting: ((events: TransportEvents) => void)[] = []

  constructor(options: LinkTableOptions) {
    this.#options = options
  }

  get unproven(): number {
    return this.#unproven.size
  }

  get all(): readonly PeerLink[] {
    return [...this.#all]
  }

  get shown(): readonly PeerLink[] {
    return [...this.#peers.values()].flatMap((links) => links.slice(0, 1))
  }

  linkTo(nodeKey: string): PeerLink | undefined {
    return this.#peers.get(nodeKey)?.[0]
  }

  start(events: TransportEvents): void {
    this.#events = events
  }

  /**
   * Closes the oldest connection that has proved nothing. A handshake takes milliseconds, so a peer gets in between even during a flood. If
   * newcomers were refused instead, a few silent connections would keep it out.
   */
  makeRoom(unprovenMax: number): void {
    for (const oldest of this.#unproven.keys()) {
      if (this.#unproven.size < unprovenMax) return
      this.close(oldest, 'closed-by-us')
    }
  }

  add(link: PeerLink, proved: () => void = () => {}): void {
    this.#all.add(link)
    if (!link.isInitiator) this.#unproven.set(link, proved)
  }

  close(link: PeerLink, reason: LinkDownReason): void {
    if (!this.#all.has(link)) return
    if (!this.#reasons.has(link)) this.#reasons.set(link, reason)
    link.close()
  }

  /** Calls into the transport run in here. The events that they cause are reported after the call. */
  deferEvents<T>(call: () => T): T {
    this.#depth++
    try {
      return call()
    } finally {
      this.#depth--
      if (this.#depth === 0 && this.#waiting.length > 0) queueMicrotask(() => this.#emitWaiting())
    }
  }

  // --- events of links ----------------------------------------------------------------------------------------------

  /**
   * The other end knows the topic; it may turn out to be a client. Also called when it has the key of a member: a flood of strangers
   * must not take the place of a member that has just come back.
   */
  proved(link: PeerLink): void {
    this.#unproven.get(link)?.()
    this.#unproven.delete(link)
  }

  /** The other end has proved the topic, and its hello was read. */
  helloAccepted(link: PeerLink): void {
    const { nodeKey, bootId } = link.hello
    if (nodeKey === this.#options.nodeKey) {
      if (bootId !== this.#options.bootId) {
        return link.refuse('clone', `a second process${at(link)} has the key of this node`)
      }
      link.reportDial('self')
      return this.close(link, 'closed-by-us')
    }
    if (this.checkCluster(link) && this.#checkLevel(link) && this.#checkBoot(link)) {
      this.#place(link)
    }
  }

  /** Two clusters on one topic refuse each other and say so. */
  checkCluster(link: PeerLink): boolean {
    const own = this.#options.clusterId()
    const { clusterId, name } = link.hello
    if (own === null || clusterId === null || clusterId === own) return true
    const detail = `${name}${at(link)} belongs to cluster ${clusterId}, this node to ${own}`
    link.refuse('wrong-cluster', detail)
    return false
  }

  requireLevel(featureLevel: number): void {
    if (featureLevel <= this.#levelInUse) return
    this.#levelInUse = featureLevel
    for (const link of [...this.#all]) if (link.isUp) this.#checkLevel(link)
  }

  /** A peer that supports only an older feature level could not read the frames and entries of this cluster. */
  #checkLevel(link: PeerLink): boolean {
    const { featureLevel, name } = link.hello
    if (featureLevel >= this.#levelInUse) return true
    const supports = `${name} supports feature level ${featureLevel}`
    link.refuse('version', `${supports}, the cluster uses ${this.#levelInUse}: it is too old`)
    return false
  }

  /** The peer's clusterId, name or urls have changed on a live link. */
  helloChanged(link: PeerLink): void {
    if (!this.checkCluster(link)) return
    if (this.linkTo(link.hello.nodeKey) === link) this.#emit((events) => events.helloChanged(link))
  }

  frame(link: PeerLink, frame: PeerFrame): void {
    const links = this.#peers.get(link.hello.nodeKey)
    const shown = links?.[0]
    if (shown === undefined || (shown !== link && !links?.includes(link))) return
    this.#emit((events) => events.frame(shown, frame))
  }

  refused(link: PeerLink, reason: RefusalReason, detail: string): void {
    const { url, nodeKey } = link
    const clusterId = reason === 'wrong-cluster' && link.hasHello ? link.hello.clusterId : null
    if (!this.#reasons.has(link)) this.#reasons.set(link, 'protocol-error')
    if (this.#isNewRefusal(link, reason)) {
      this.#emit((events) => events.refused({ reason, url, nodeKey, detail, clusterId }))
    }
    this.#remove(link)
    if (nodeKey !== null && link.hasHello) this.#options.refused(nodeKey)
  }

  /** A frame that was to be sent is larger than any link carries. */
  oversized(link: PeerLink, frame: PeerFrame['type'], bytes: number): void {
    const peer = link.hello
    // Told afterwards: this happens inside a call to `send`.
    this.deferEvents(() => this.#emit((events) => events.oversized({ peer, frame, bytes })))
  }

  closed(link: PeerLink): void {
    this.#all.delete(link)
    this.#unproven.delete(link)
    this.#remove(link)
    this.#reasons.delete(link)
  }

  // --- one link a peer ----------------------------------------------------------------------------------------------

  /** If the boot counter of a data directory does not rise, the directory was restored from a copy and has lost votes, or two processes use copies of it. */
  #checkBoot(link: PeerLink): boolean {
    const { hello } = link
    const seen = this.#boots.get(peerIdOf(hello))
    if (seen !== undefined && seen.bootId !== hello.bootId) {
      if (hello.bootCounter <= seen.bootCounter) {
        const detail = `a copy of the data directory of ${hello.name} was started${at(link)}`
        link.refuse('clone', detail)
        return false
      }
    }
    return true
  }

  #place(link: PeerLink): void {
    const { nodeKey, name } = link.hello
    const links = this.#peers.get(nodeKey)
    const other = links?.[0]
    if (links === undefined || other === undefined) return this.#show(link)
    if (sameProcess(other.hello, link.hello)) return this.#addSecondLink(links, link)
    other.probe(CONFLICT_MS, (alive) => {
      if (!link.isUp) return
      if (this.linkTo(nodeKey) === other) {
        if (alive) {
          return link.refuse('clone', `a second process${at(link)} has the key of ${name}`)
        }
        for (const old of [...links]) this.close(old, 'replaced')
      }
      this.#place(link)
    })
  }

  #show(link: PeerLink): void {
    const { hello } = link
    this.#peers.set(hello.nodeKey, [link])
    this.#boots.delete(peerIdOf(hello))
    this.#boots.set(peerIdOf(hello), hello)
    dropOldest(this.#boots, BOOTS_REMEMBERED_MAX)
    link.reportDial('linked')
    link.ping()
    this.#emit((events) => events.linkUp(link))
  }

  #addSecondLink(links: PeerLink[], link: PeerLink): void {
    link.reportDial('linked')
    if (links.length >= LINKS_PER_PEER_MAX) return this.close(link, 'replaced')
    links.push(link)
    const lowerDials = this.#options.nodeKey < link.hello.nodeKey
    const best = links.find((other) => other.isInitiator === lowerDials) ?? (links[0] as PeerLink)
    for (const surplus of [...links]) {
      if (surplus === best || !surplus.isInitiator) continue
      best.probe(CONFLICT_MS, (alive) => {
        if (alive && links.includes(best)) this.close(surplus, 'replaced')
      })
    }
  }

  #remove(link: PeerLink): void {
    if (!link.hasHello) return
    const { nodeKey } = link.hello
    const links = this.#peers.get(nodeKey)
    const place = links?.indexOf(link) ?? -1
    if (links === undefined || place === -1) return
    links.splice(place, 1)
    if (place > 0) return
    const own = this.#reasons.get(link)
    const reason = own ?? (link.wasReset ? 'reset' : 'closed-by-peer')
    const next = links[0]
    if (next !== undefined) {
      this.#emit((events) => events.linkUp(next))
      this.#emit((events) => events.linkDown(link, reason, false))
      return
    }
    this.#peers.delete(nodeKey)
    this.#options.lost(nodeKey, this.#options.clock.nowMs() - link.upMs)
    this.#emit((events) => events.linkDown(link, reason, true))
  }

  // --- telling ------------------------------------------------------------------------------------------------------

  /** Before the proof a peer has no identity: all strangers share one key for each reason. */
  #isNewRefusal(link: PeerLink, reason: RefusalReason): boolean {
    const peer = link.hasHello ? link.nodeKey : (link.url ?? 'stranger')
    const key = `${reason} ${peer}`
    const nowMs = this.#options.clock.nowMs()
    const refusedMs = this.#refusedMs.get(key)
    if (refusedMs !== undefined && nowMs - refusedMs < REFUSAL_QUIET_MS) return false
    this.#refusedMs.delete(key)
    this.#refusedMs.set(key, nowMs)
    dropOldest(this.#refusedMs, REFUSALS_REMEMBERED_MAX)
    return true
  }

  #emit(event: (events: TransportEvents) => void): void {
    if (this.#events === null) return
    if (this.#depth > 0 || this.#waiting.length > 0) this.#waiting.push(event)
    else {
      this.#run(event)
      this.#emitWaiting()
    }
  }

  #run(event: (events: TransportEvents) => void): void {
    this.#depth++
    try {
      event(this.#events as TransportEvents)
    } finally {
      this.#depth--
    }
  }

  #emitWaiting(): void {
    while (this.#depth === 0) {
      const event = this.#waiting.shift()
      if (event === undefined) return
      this.#run(event)
    }
  }
}

/** Where the operator finds a refused peer. Only printable characters: the text goes into logs. */
function at({ hello: { urls } }: Link): string {
  return urls[0] === undefined ? '' : ` at ${urls[0].replace(/[^!-~]/g, '?')}`
}

function sameProcess(a: Link['hello'], b: Link['hello']): boolean {
  return a.storageId === b.storageId && a.bootId === b.bootId
}

/** A Map keeps the order of insertion: the first is the oldest. */
export function dropOldest<K, V>(map: Map<K, V>, max: number): void {
  for (const key of map.keys()) {
    if (map.size <= max) return
    map.delete(key)
  }
}
