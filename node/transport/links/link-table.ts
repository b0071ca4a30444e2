/**
 * Chooses the links that the runtime sees (the *shown* links): one to each peer process, and none
 * to another cluster, to a node that runs on a copied data directory or to this node itself. It
 * must never report the last link to a peer lost while one is up: the peer would look dead
 * (rule 17).
 *
 * Two nodes may have several links for a while: both dialled at once, or a better carrier has come
 * up. Both ends rank them alike, and leave the others once the best has answered a ping
 * (link-exit.ts). Until then a link that is not shown is a *spare*: its incoming frames are
 * delivered, and it takes over when the shown link ends.
 */
import { CARRIERS, type Carrier } from '../../../protocol/carriers.ts'
import { FEATURE_LEVEL_MIN } from '../../members/feature-level.ts'
import type { Clock } from '../clock.ts'
import type { RelayFrame } from '../relay/relay-frames.ts'
import type {
  Link,
  LinkDownReason,
  PeerFrame,
  RefusalReason,
  TransportEvents,
} from '../transport.ts'
import { COPY_BOOT_COUNTER, dropOldest, KnownStarts } from './known-starts.ts'
import { ORDERED_LANES } from './link-exit.ts'
import type { LinkEvents, PeerLink } from './peer-link.ts'

export interface LinkTableOptions {
  readonly nodeKey: string
  readonly bootId: string
  readonly clock: Clock
  readonly clusterId: () => string | null
  /**
   * Called when a link to the peer has ended, `livedMs` after its hello, and no link over an equal
   * or better carrier remains.
   */
  readonly lost: (nodeKey: string, livedMs: number) => void
  /** Called for each link that enters the table, and for each that leaves it, spares included. */
  readonly added: (link: PeerLink) => void
  readonly removed: (link: PeerLink) => void
  /** Called when this node has refused that node, or was refused by it. */
  readonly refused: (nodeKey: string) => void
  /**
   * Called when the shown link to that node changes, or is gone (`isLast`). `reason` says why the
   * previous one ended, and is null if there was none.
   */
  readonly changed: (nodeKey: string, reason: LinkDownReason | null, isLast: boolean) => void
  readonly relayFrame: (link: PeerLink, frame: RelayFrame) => void
  /**
   * Returns whether a dial reached an unexpected node for a harmless reason, so that it need not be
   * reported.
   */
  readonly isStrayDial: (link: PeerLink) => boolean
}

/**
 * When another process connects with the key of a linked peer, the existing link has this long to
 * answer a ping before it is replaced.
 */
const CONFLICT_MS = 1000
/**
 * The limit of links to one peer. Dialling all its addresses at once can open several, but a
 * well-behaved peer stays below this.
 */
const LINKS_PER_PEER_MAX = 16
/** The same refusal of the same peer is reported once in this time. */
const REFUSAL_QUIET_MS = 30_000
const REFUSALS_REMEMBERED_MAX = 1024

export class LinkTable implements LinkEvents {
  readonly #options: LinkTableOptions
  #events: TransportEvents | null = null
  /** Every link that is not closed, in any stage. */
  readonly #all = new Set<PeerLink>()
  /**
   * The links to each peer process, by node key. The first is the shown link, and the others are
   * spares.
   */
  readonly #peers = new Map<string, PeerLink[]>()
  /** Shown links that are being left, each with its successor. */
  readonly #moves = new Map<PeerLink, PeerLink>()
  /**
   * Inbound connections that have proved neither the topic nor the key of a member, and what to
   * call when they have.
   */
  readonly #unproven = new Map<PeerLink, () => void>()
  /** Why a link is being closed, when it is this side's doing. */
  readonly #reasons = new Map<PeerLink, LinkDownReason>()
  readonly #starts = new KnownStarts()
  /** This node runs on a copy of a data directory. */
  #isCopy = false
  /** When a refusal was last reported. */
  readonly #refusedMs = new Map<string, number>()
  // Above 0 inside a call to the transport or inside a callback. Events wait until it is 0 again.
  #depth = 0
  /**
   * The feature level that a peer must support: that of the cluster, as far as this node knows it.
   */
  #levelInUse = FEATURE_LEVEL_MIN
  #waiting: ((events: TransportEvents) => void)[] = []

  constructor(options: LinkTableOptions) {
    this.#options = options
  }

  get unproven(): number {
    return this.#unproven.size
  }

  get isCopy(): boolean {
    return this.#isCopy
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

  /**
   * Returns the link on which to send to the peer: the shown link, or its successor while traffic
   * moves to a better one.
   */
  sendingLinkTo(nodeKey: string): PeerLink | undefined {
    const shown = this.linkTo(nodeKey)
    return shown && (this.#moves.get(shown) ?? shown)
  }

  hasLinkAsGood(nodeKey: string, carrier: Carrier): boolean {
    const links = this.#peers.get(nodeKey) ?? []
    const rank = CARRIERS.indexOf(carrier)
    return links.some((link) => isUsable(link) && CARRIERS.indexOf(link.carrier) <= rank)
  }

  start(events: TransportEvents): void {
    this.#events = events
  }

  /**
   * Closes the oldest connections that have proved nothing, until fewer than `unprovenMax` remain.
   * A handshake takes milliseconds, so a peer gets in between even during a flood. If newcomers
   * were refused instead, a few silent connections would keep the peer out.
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

  withdrawAsCopy(): void {
    this.#isCopy = true
    for (const link of [...this.#all]) this.close(link, 'closed-by-us')
  }

  /**
   * Runs a call into the transport, and reports the events that it causes only after it has
   * returned.
   */
  deferEvents<T>(call: () => T): T {
    this.#depth++
    try {
      return call()
    } finally {
      this.#depth--
      const { soon = queueMicrotask } = this.#options.clock
      if (this.#depth === 0 && this.#waiting.length > 0) soon(() => this.#emitWaiting())
    }
  }

  // --- events of links ---------------------------------------------------------------------------

  /**
   * Called when the other end has proved the topic; it may turn out to be a client. Also called
   * when it has the key of a member: a flood of strangers must not evict a member that is
   * reconnecting.
   */
  proved(link: PeerLink): void {
    this.#unproven.get(link)?.()
    this.#unproven.delete(link)
  }

  /** The other end has proved the topic, and its hello was read. */
  helloAccepted(link: PeerLink): void {
    const { nodeKey, bootId, bootCounter } = link.hello
    if (nodeKey === this.#options.nodeKey && bootId === this.#options.bootId) {
      link.reportDial('self')
      return this.close(link, 'closed-by-us')
    }
    if (this.#isCopy)
      return link.refuse(
        'clone',
        'this node runs on a copy of a data directory: stop it, and give it an identity of its own with `raft-p2p rejoin`',
      )
    if (nodeKey === this.#options.nodeKey && bootCounter !== COPY_BOOT_COUNTER) {
      return link.refuse(
        'clone',
        `a second process${at(link)} showed the key of this node, so it runs on a copy of this data directory: stop the copy`,
      )
    }
    if (this.checkCluster(link) && this.#checkLevel(link) && this.#checkBoot(link)) {
      this.#register(link)
    }
  }

  /**
   * Refuses the link and returns false if the peer belongs to another cluster on the same topic.
   */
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

  /**
   * Refuses the link and returns false if the peer supports only an older feature level: it could
   * not read the frames and entries of this cluster.
   */
  #checkLevel(link: PeerLink): boolean {
    const { featureLevel, name } = link.hello
    if (featureLevel >= this.#levelInUse) return true
    link.refuse(
      'version',
      `${name} is too old: it supports feature level ${featureLevel}, but ${this.#levelInUse} is needed. Upgrade raft-p2p on that node${featureLevel < FEATURE_LEVEL_MIN ? '. It runs a version before 0.7.0, so stop and upgrade all such nodes at once' : ''}`,
    )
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

  /**
   * Counts a received part of a large frame (frame-parts.ts). It is counted on the shown link,
   * because after a move to a better link the peer may still be sending a large frame on the old
   * one.
   */
  part(link: PeerLink): void {
    const shown = this.linkTo(link.hello.nodeKey) ?? link
    shown.receivedParts++
  }

  relayFrame(link: PeerLink, frame: RelayFrame): void {
    if (this.#peers.get(link.hello.nodeKey)?.includes(link)) this.#options.relayFrame(link, frame)
  }

  refused(link: PeerLink, reason: RefusalReason, detail: string): void {
    const { url, nodeKey, isRefusedByPeer: isByPeer } = link
    const clusterId = reason === 'wrong-cluster' && link.hasHello ? link.hello.clusterId : null
    if (!this.#reasons.has(link)) this.#reasons.set(link, 'protocol-error')
    const isStray = reason === 'wrong-key' && this.#options.isStrayDial(link)
    if (!isStray && this.#isNewRefusal(link, reason)) {
      const named =
        clusterId === null ? {} : { name: link.hello.name, storageId: link.hello.storageId }
      const refusal = { reason, url, nodeKey, detail, clusterId, isByPeer, ...named }
      this.#emit((events) => events.refused(refusal))
    }
    this.#remove(link)
    if (nodeKey !== null && link.hasHello) this.#options.refused(nodeKey)
  }

  /** A frame that was to be sent is larger than any link carries. */
  oversized(link: PeerLink, frame: PeerFrame['type'], bytes: number): void {
    const peer = link.hello
    // The event is deferred, because this happens inside a call to `send`.
    this.deferEvents(() => this.#emit((events) => events.oversized({ peer, frame, bytes })))
  }

  closed(link: PeerLink): void {
    this.#all.delete(link)
    this.#unproven.delete(link)
    this.#remove(link)
    this.#reasons.delete(link)
  }

  // --- one link per peer -------------------------------------------------------------------------

  /**
   * Returns false if the peer looks like a copy, which gets no link. If the boot counter of a data
   * directory does not rise, the directory was restored from a copy and has lost votes, or two
   * processes use copies of it.
   */
  #checkBoot(link: PeerLink): boolean {
    const { hello } = link
    const detail = `a copy of the data directory of ${hello.name} was started${at(link)}`
    if (this.#starts.isCopy(hello)) link.refuse('clone', detail)
    else if (this.#starts.isOutdated(hello)) this.#refuseCopy(link, detail)
    else return true
    return false
  }

  /**
   * Refuses the peer as a copy, but only if it answers a ping. The hello of a process that has
   * ended may arrive after that of its successor, for example through a slow relay.
   */
  #refuseCopy(link: PeerLink, detail: string): void {
    link.probe(null, (alive) => {
      if (!alive) return
      this.#starts.refused(link.hello)
      link.refuse('clone', detail)
    })
  }

  #register(link: PeerLink): void {
    this.#options.added(link)
    const { nodeKey, name } = link.hello
    const links = this.#peers.get(nodeKey)
    const other = links?.[0]
    if (links === undefined || other === undefined) return this.#show(link)
    if (sameProcess(other.hello, link.hello)) return this.#addSecondLink(links, link)
    other.probe(CONFLICT_MS, (alive) => {
      if (!link.isUp) return
      if (this.linkTo(nodeKey) === other) {
        if (alive) {
          return this.#refuseCopy(link, `a second process${at(link)} showed the key of ${name}`)
        }
        for (const old of [...links]) this.close(old, 'replaced')
      }
      this.#register(link)
    })
  }

  #show(link: PeerLink): void {
    const { hello } = link
    this.#peers.set(hello.nodeKey, [link])
    this.#starts.accepted(hello)
    link.reportDial('linked')
    link.ping()
    this.#options.changed(hello.nodeKey, null, false)
    this.#emit((events) => events.linkUp(link))
  }

  #addSecondLink(links: PeerLink[], link: PeerLink): void {
    link.reportDial('linked')
    if (links.length >= LINKS_PER_PEER_MAX) return this.close(link, 'replaced')
    links.push(link)
    this.#settle(links)
  }

  /**
   * Picks the best link: by carrier, then the one dialled by the node with the lower key, then by
   * the lower handshake hash.
   */
  #bestOf(links: readonly PeerLink[]): PeerLink | undefined {
    const rank = ({ carrier, isInitiator, hello }: PeerLink): number =>
      2 * CARRIERS.indexOf(carrier) + Number(isInitiator !== this.#options.nodeKey < hello.nodeKey)
    const tie = (a: PeerLink, b: PeerLink): number =>
      Buffer.compare(a.handshakeHash, b.handshakeHash)
    return links.filter(isUsable).sort((a, b) => rank(a) - rank(b) || tie(a, b))[0]
  }

  /** Gives up all links but the best, once that has shown that it works both ways. */
  #settle(links: PeerLink[]): void {
    const best = this.#bestOf(links)
    if (best === undefined || links.filter(isUsable).length < 2) return
    best.probe(null, (alive) => {
      const shown = links[0] as PeerLink
      if (!alive || best !== this.#bestOf(links) || this.#moves.has(shown)) return
      for (const link of links.filter((one) => one !== best && isUsable(one))) {
        if (link === shown) this.#move(links, link, best)
        else link.exit.begin({ arrived: () => {}, emptied: () => {} })
      }
    })
  }

  /**
   * Migrates to the link `to`. New frames are queued on it at once, and it is shown when all
   * earlier frames have arrived.
   */
  #move(links: PeerLink[], from: PeerLink, to: PeerLink): void {
    this.#moves.set(from, to)
    to.hold()
    from.exit.begin({
      arrived: (lane) => to.release(lane),
      emptied: () => this.#replace(links, from, to, 'moved'),
    })
  }

  #replace(links: PeerLink[], old: PeerLink, next: PeerLink, reason: LinkDownReason): void {
    this.#moves.delete(old)
    for (const lane of ORDERED_LANES) next.release(lane)
    links.unshift(...links.splice(links.indexOf(next), 1))
    this.#settle(links)
    this.#options.changed(next.hello.nodeKey, reason, false)
    this.#emit((events) => {
      events.linkUp(next)
      events.linkDown(old, reason, false)
    })
  }

  #remove(link: PeerLink): void {
    if (!link.hasHello) return
    const { nodeKey } = link.hello
    const links = this.#peers.get(nodeKey)
    const shown = links?.[0]
    if (links === undefined || shown === undefined || !links.includes(link)) return
    links.splice(links.indexOf(link), 1)
    this.#options.removed(link)
    const reason = this.#reasonOf(link)
    const target = this.#moves.get(shown)
    if (!this.hasLinkAsGood(nodeKey, link.carrier)) {
      this.#options.lost(nodeKey, this.#options.clock.nowMs() - link.upMs)
    }
    if (link === target) {
      // The successor has ended during a move, and the frames queued on it are lost. The shown link
      // is already being left, so it closes too.
      this.#moves.delete(shown)
      return this.close(shown, reason)
    }
    if (link !== shown) return this.#settle(links)
    const next = target ?? this.#bestOf(links)
    if (next !== undefined) return this.#replace(links, link, next, reason)
    this.#peers.delete(nodeKey)
    for (const left of links) this.close(left, 'replaced')
    this.#options.changed(nodeKey, reason, true)
    this.#emit((events) => events.linkDown(link, reason, true))
  }

  /**
   * Returns why the link ended. On a relayed link a reset or a timeout becomes `relay-lost`,
   * because the relay may have caused it.
   */
  #reasonOf(link: PeerLink): LinkDownReason {
    const reason = this.#reasons.get(link) ?? (link.wasReset ? 'reset' : 'closed-by-peer')
    const isDoubtful = reason === 'reset' || reason === 'ping-timeout'
    return link.carrier === 'relayed' && isDoubtful ? 'relay-lost' : reason
  }

  // --- reporting events --------------------------------------------------------------------------

  /**
   * Rate-limits reports of refusals. Before the topic proof a peer has no identity, so all inbound
   * strangers share one entry per reason.
   */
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

/**
 * Returns " at URL", so that the operator can find a refused peer. It keeps only printable
 * characters, because the text goes into logs.
 */
function at({ hello: { urls } }: Link): string {
  return urls[0] === undefined ? '' : ` at ${urls[0].replace(/[^!-~]/g, '?')}`
}

function isUsable(link: PeerLink): boolean {
  return !link.exit.hasBegun
}

function sameProcess(a: Link['hello'], b: Link['hello']): boolean {
  return a.storageId === b.storageId && a.bootId === b.bootId
}
