/**
 * The Transport over any network: dials the addresses that the dialer chooses, accepts connections,
 * sends pings, and cuts links without an answer. The network (WebSockets, or queues in memory for
 * tests) provides channels and a clock.
 */

import { Uplink } from '../../base/pure/base-delay.ts'
import type { WorkingAddresses } from '../../discovery/addresses.ts'
import { isOnlyHere, namesHere, namesPrivate } from '../../discovery/hint-rules.ts'
import type { Carrier } from '../../protocol/carriers.ts'
import type { Channel } from '../../protocol/secure/channel.ts'
import { TopicProof } from '../../protocol/secure/topic-proof.ts'
import { FEATURE_LEVEL } from '../members/feature-level.ts'
import type { PeerIdentity } from '../raft/types.ts'
import { Dialer, type DialTarget } from './carriers/dialer.ts'
import { KeyDialer } from './carriers/key-dialer.ts'
import type { KeyedNetwork, KeyedNetworkEvents, Network } from './carriers/network.ts'
import { UnreachedNodes } from './carriers/unreached.ts'
import { TRANSPORT_LIMITS, type TransportLimits } from './limits.ts'
import { type FlappingLink, Flaps } from './links/flaps.ts'
import { HandshakeLimit } from './links/handshake-limit.ts'
import { COPY_BOOT_COUNTER } from './links/known-starts.ts'
import { LinkAddresses, type Route } from './links/link-addresses.ts'
import { LinkTable } from './links/link-table.ts'
import {
  type AcceptClient,
  type DialResult,
  type LinkOptions,
  PeerLink,
} from './links/peer-link.ts'
import { Relaying } from './relay/relaying.ts'
import type {
  DialHint,
  Hello,
  Link,
  PeerFrame,
  RefusalReason,
  RelayLoad,
  Transport,
  TransportEvents,
} from './transport.ts'

/** A busy link is pinged this often, so that its round trip is known. */
const RTT_SAMPLE_MS = 10_000
/**
 * A wrong node at a peer's private address is reported only after the peer has had no link for this
 * long, since another carrier may reach it.
 */
const STRAY_MS = 10_000

export interface TransportOptions
  extends Pick<
    Hello,
    'storageId' | 'bootId' | 'bootCounter' | 'clusterId' | 'name' | 'isOftenAway' | 'version'
  > {
  /** Ed25519 in libsodium's layout: 32 and 64 bytes. */
  readonly keyPair: { readonly publicKey: Uint8Array; readonly secretKey: Uint8Array }
  /** The secret that the topic proof checks: 32 bytes derived from the topic. */
  readonly capability: Uint8Array
  readonly urls: (working?: WorkingAddresses) => readonly string[]
  /** The highest feature level that this node supports. Default: that of this build. */
  readonly featureLevel?: number
  /**
   * Takes over clients, which connect and prove the topic as nodes do. By default they are turned
   * away.
   */
  readonly acceptClient?: (...given: [...Parameters<AcceptClient>, route: Route]) => void
  readonly capabilityOf?: LinkOptions['capabilityOf']
  /** Returns a random number in [0, 1), for jitter. */
  readonly random: () => number
  readonly log?: (event: string, fields: Readonly<Record<string, unknown>>) => void
  readonly limits?: Partial<TransportLimits>
}

/** How long a closing transport waits for the queued frames to be handed to the OS. */
const FLUSH_MS_MAX = 250
const FLUSH_POLL_MS = 5

type LinkOrigin = Pick<
  ConstructorParameters<typeof PeerLink>[0],
  'isInitiator' | 'carrier' | 'url' | 'expectedKey' | 'dialEnded'
>

export class PeerTransport implements Transport {
  readonly #options: TransportOptions
  readonly #limits: TransportLimits
  readonly #network: Network
  readonly #nodeKey: string
  readonly #dialer: Dialer
  readonly #keyed = new Map<KeyedNetwork, KeyDialer>()
  readonly #unreached: UnreachedNodes
  readonly #table: LinkTable
  readonly #relaying: Relaying
  readonly #linkOptions: Omit<LinkOptions, 'hello'>
  readonly #addresses = new LinkAddresses(() => this.links)
  readonly #flaps = new Flaps()
  readonly #aborts = new Set<() => void>()
  /** Keys of the members, as `keep` was last told. */
  #members: ReadonlySet<string> = new Set()
  #clusterId: string | null
  #nextLinkId = 1
  #cancelBeat: () => void = () => {}
  #beatMs = 0
  #acceptsClients = false
  #started = false
  #closing: Promise<void> | null = null

  constructor(options: TransportOptions, network: Network) {
    this.#options = options
    this.#network = network
    const limits = { ...TRANSPORT_LIMITS, ...options.limits }
    this.#limits = limits
    this.#nodeKey = Buffer.from(options.keyPair.publicKey).toString('hex')
    this.#clusterId = options.clusterId
    const { clock } = network
    const clusterId = (): string | null => this.#clusterId
    this.#linkOptions = {
      capability: options.capability,
      makeProof: network.makeProof ?? ((how) => new TopicProof(how)),
      clusterId,
      clock,
      capabilityOf: options.capabilityOf,
      acceptClient: (channel, hello, handshakeHash) =>
        options.acceptClient
          ? options.acceptClient(channel, hello, handshakeHash, network.routeOf?.(channel) ?? {})
          : channel.close(),
      isMember: (nodeKey) => this.#members.has(nodeKey),
      exchanges: new HandshakeLimit(clock),
      declined: (nodeKey) => this.#unreached.declined(nodeKey),
      uplink: new Uplink(),
      handshakeMs: limits.handshakeMs,
      queueBytesMax: limits.queueBytesMax,
      batchBytesMax: limits.batchBytesMax,
    }
    this.#dialer = new Dialer({
      ...limits,
      random: options.random,
      clock,
      urls: options.urls,
      dial: (target) => this.#dial(target),
      isLinked: (nodeKey) => this.#isLinked(nodeKey),
      isLinkedDirectly: (nodeKey) =>
        nodeKey === this.#nodeKey || this.#table.hasLinkAsGood(nodeKey, 'direct'),
    })
    this.#unreached = new UnreachedNodes(clock)
    this.#table = new LinkTable({
      nodeKey: this.#nodeKey,
      bootId: options.bootId,
      clock,
      clusterId,
      lost: (nodeKey, livedMs) => {
        this.#unreached.lost(nodeKey)
        for (const dialer of this.#dialers) dialer.lost(nodeKey, livedMs)
      },
      added: (link) => this.#flaps.up(link),
      removed: (link) => this.#flaps.down(link, this.#addresses.routeOf(link), clock.nowMs()),
      refused: (nodeKey) => {
        for (const dialer of this.#dialers) dialer.refused(nodeKey)
      },
      changed: (nodeKey, reason, isLast) => {
        if (reason !== null && reason !== 'moved') this.#relaying.linkLost(nodeKey, reason, isLast)
        if (this.#closing === null) this.#relaying.announce()
      },
      relayFrame: (link, frame) => this.#relaying.receive(link, frame),
      isStrayDial: (link) => this.#isStrayDial(link),
    })
    this.#relaying = new Relaying({
      limits,
      clock,
      table: this.#table,
      isMember: this.#linkOptions.isMember,
      secure: (bytes, isInitiator) => network.secure(bytes, isInitiator),
      register: (relayed) => this.addNetwork(relayed),
    })
  }

  get pendingDials(): number {
    const untried = [...this.#keyed.values()].flatMap((dialer) => dialer.untried)
    return this.#dialer.pending + untried.filter((nodeKey) => !this.#isLinked(nodeKey)).length
  }

  get silentPeers(): readonly string[] {
    return this.#dialer.silentPeers
  }

  get relaying(): RelayLoad {
    return this.#relaying.load
  }

  get #dialers(): (Dialer | KeyDialer)[] {
    return [this.#dialer, ...this.#keyed.values()]
  }

  get links(): readonly Link[] {
    return this.#table.shown
  }

  get flapping(): readonly FlappingLink[] {
    return this.#flaps.list(this.#network.clock.nowMs())
  }

  get workingAddresses(): WorkingAddresses {
    return this.#addresses.working()
  }

  /** Whether this node or that one takes only clients, so that the network is not at fault. */
  isLinkWithheld(nodeKey: string): boolean {
    return !this.#started || this.#unreached.hasDeclined(nodeKey)
  }

  /** Whether the transport takes inbound connections. */
  get accepts(): boolean {
    return this.#acceptsClients && this.#closing === null
  }

  /**
   * Lets clients in before `start`. A node on a full disk cannot save its boot counter (its count
   * of starts), which no peer may see until it is saved (rule 39), but it can still answer reads.
   */
  startForClients(events: TransportEvents): void {
    this.#acceptsClients = true
    this.#table.start(events)
  }

  start(events: TransportEvents): void {
    if (this.#started || this.#closing !== null) return
    this.#started = true
    this.startForClients(events)
    for (const dialer of this.#dialers) dialer.start()
    this.#beatMs = this.#network.clock.nowMs()
    this.#scheduleBeat()
  }

  /**
   * Adds a carrier. Its nodes are dialled by key, in parallel with their addresses. Closing the
   * transport also closes the network.
   */
  addNetwork(network: KeyedNetwork): KeyedNetworkEvents {
    const { carrier } = network
    const dialer = new KeyDialer({
      ...this.#limits,
      random: this.#options.random,
      clock: this.#network.clock,
      isWanted: (nodeKey) => !this.#table.hasLinkAsGood(nodeKey, carrier),
      isMember: this.#linkOptions.isMember,
      dial: (nodeKey, dialEnded) => {
        this.#unreached.named(nodeKey)
        const how = { carrier, url: null, expectedKey: nodeKey, dialEnded }
        this.#connect((connected) => network.connect(nodeKey, connected), how)
      },
    })
    this.#keyed.set(network, dialer)
    if (this.#started && this.accepts) dialer.start()
    return {
      offer: (nodeKey, delayMs) => {
        if (nodeKey === this.#nodeKey) return
        this.#unreached.named(nodeKey)
        dialer.offer(nodeKey, delayMs)
      },
      withdraw: (nodeKey) => dialer.withdraw(nodeKey),
      accept: (channel, proved) =>
        this.accepts ? this.accept(channel, proved, carrier) : channel.close(),
    }
  }

  hint(hint: DialHint): void {
    if (hint.nodeKey === this.#nodeKey || this.#closing !== null) return
    if (hint.nodeKey !== null) this.#unreached.named(hint.nodeKey)
    this.#dialer.hint(hint)
  }

  keep(peers: readonly { nodeKey: string; urls: readonly string[] }[]): void {
    if (this.#closing !== null) return
    const others = peers.filter(({ nodeKey }) => nodeKey !== this.#nodeKey)
    for (const { nodeKey } of others)
      if (!this.#members.has(nodeKey)) this.#unreached.named(nodeKey)
    this.#members = new Set(others.map(({ nodeKey }) => nodeKey))
    if (isOnlyHere(this.#options.urls())) return this.#dialer.keep(others)
    // An address that a member announces must not lead to services on this machine. Members on this
    // machine are found by local discovery.
    this.#dialer.keep(
      others.map(({ nodeKey, urls }) => ({ nodeKey, urls: urls.filter((url) => !namesHere(url)) })),
    )
  }

  send(peer: PeerIdentity, frames: readonly PeerFrame[]): boolean {
    const link = this.#table.sendingLinkTo(peer.nodeKey)
    if (link === undefined || link.hello.storageId !== peer.storageId) return false
    return link.send(frames)
  }

  setClusterId(clusterId: string): void {
    if (this.#clusterId === clusterId) return
    this.#clusterId = clusterId
    this.#table.deferEvents(() => {
      for (const link of this.#table.all) {
        link.sendHello()
        if (link.isUp) this.#table.checkCluster(link)
      }
    })
  }

  requireLevel(featureLevel: number): void {
    this.#table.deferEvents(() => this.#table.requireLevel(featureLevel))
  }

  withdrawAsCopy(): void {
    this.#table.deferEvents(() => this.#table.withdrawAsCopy())
  }

  disconnect(link: Link, reason: string, refusal?: RefusalReason): void {
    this.#options.log?.('link.disconnecting', { peer: link.hello.nodeKey.slice(0, 8), reason })
    const found = this.#table.all.find((other) => other.linkId === link.linkId)
    if (found === undefined) return
    this.#table.deferEvents(() => {
      if (refusal === undefined) this.#table.close(found, 'protocol-error')
      else found.refuse(refusal, reason)
    })
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  /**
   * Accepts an inbound connection. `proved` is called when the peer has proved the topic, or the
   * key of a member.
   */
  accept(channel: Channel, proved?: () => void, carrier: Carrier = 'direct'): void {
    this.#table.makeRoom(this.#limits.unprovenMax)
    const how = { isInitiator: false, carrier, url: null, expectedKey: null, dialEnded: () => {} }
    this.#add(channel, how, proved)
  }

  async #close(): Promise<void> {
    for (const dialer of this.#dialers) dialer.stop()
    this.#cancelBeat()
    for (const abort of [...this.#aborts]) abort()
    await this.#flushed()
    this.#table.deferEvents(() => {
      for (const link of this.#table.all) this.#table.close(link, 'closed-by-us')
    })
    this.#relaying.close()
    await Promise.all([this.#network, ...this.#keyed.keys()].map((network) => network.close()))
  }

  /**
   * Waits briefly until the queues are empty, so that answers to requests and the name of the next
   * leader are still sent.
   */
  #flushed(): Promise<void> {
    const { clock } = this.#network
    const endMs = clock.nowMs() + FLUSH_MS_MAX
    return new Promise((resolve) => {
      const look = (): void => {
        const isEmpty = this.#table.all.every((link) => !link.isUp || link.queuedBytes === 0)
        if (isEmpty || clock.nowMs() >= endMs) resolve()
        else clock.later(FLUSH_POLL_MS, look)
      }
      look()
    })
  }

  #isLinked(nodeKey: string): boolean {
    return nodeKey === this.#nodeKey || this.#table.linkTo(nodeKey) !== undefined
  }

  /**
   * Returns whether a dial reached the wrong node for a harmless reason, so that it is not
   * reported. Example: n1 and n2 are in two different LANs, and both have 192.168.1.2. n1 dials the
   * address of n2 and reaches itself.
   */
  #isStrayDial({ nodeKey, expectedKey, url }: PeerLink): boolean {
    if (expectedKey === null || url === null) return false
    if (nodeKey === this.#nodeKey || this.#isLinked(expectedKey)) return true
    return namesPrivate(url) && this.#unreached.forMs(expectedKey) < STRAY_MS
  }

  #dial(target: DialTarget): void {
    const { url, expectedKey } = target
    const dialEnded = (result: DialResult, nodeKey: string | null): void =>
      this.#dialer.ended(target, result, nodeKey)
    const isTrusted = target.isTrusted || isOnlyHere(this.#options.urls())
    const how = { carrier: 'direct', url, expectedKey, dialEnded } as const
    this.#connect((done) => this.#network.connect({ url, expectedKey, isTrusted }, done), how)
  }

  #connect(
    connect: (connected: (channel: Channel | null) => void) => () => void,
    how: Omit<LinkOrigin, 'isInitiator'>,
  ): void {
    const abort = connect((channel) => {
      this.#aborts.delete(abort)
      if (channel !== null && this.#closing === null) {
        return this.#add(channel, { ...how, isInitiator: true })
      }
      channel?.close()
      how.dialEnded('failed', null)
    })
    this.#aborts.add(abort)
  }

  #add(channel: Channel, how: LinkOrigin, proved?: () => void): void {
    const route = this.#network.routeOf?.(channel) ?? {}
    const link = new PeerLink({
      ...how,
      relayKey: this.#relaying.relayOf(channel),
      linkId: this.#nextLinkId++,
      channel,
      options: {
        ...this.#linkOptions,
        isForClients: !this.#started,
        hello: () => this.#ownHello(route),
      },
      events: this.#table,
    })
    this.#addresses.add(link, route)
    this.#table.add(link, proved)
  }

  #ownHello(route: Route): Hello {
    const { storageId, bootId, bootCounter, name, urls } = this.#options
    const { featureLevel = FEATURE_LEVEL, version } = this.#options
    return {
      nodeKey: this.#nodeKey,
      storageId,
      bootId,
      bootCounter: this.#table.isCopy ? COPY_BOOT_COUNTER : bootCounter,
      clusterId: this.#clusterId,
      name,
      featureLevel,
      urls: urls(this.#addresses.working(route)),
      ...(version !== undefined && { version }),
      ...(this.#options.isOftenAway && { isOftenAway: true }),
    }
  }

  #scheduleBeat(): void {
    this.#cancelBeat = this.#network.clock.later(this.#limits.pingMs, () => {
      this.#beat()
      // A relay tells its peers which nodes it can reach. A list that a full queue has dropped is
      // sent again here.
      this.#relaying.announce()
      // When the local addresses that are known to work change, every peer gets a new hello: an
      // earlier one may have named an untested address.
      if (this.#addresses.haveChanged()) for (const link of this.#table.all) link.sendHello()
      this.#scheduleBeat()
    })
  }

  /**
   * Cuts links on which nothing comes back: TCP would consider a half-open connection alive for
   * many minutes. An end that receives nothing sends a ping, and closes the link if it stays
   * silent. A link that is busy with heartbeats needs pings only to measure the round trip.
   */
  #beat(): void {
    const { pingMs, linkTimeoutMs } = this.#limits
    const nowMs = this.#network.clock.nowMs()
    const stalled = nowMs - this.#beatMs > 2 * pingMs
    this.#beatMs = nowMs
    for (const link of this.#table.all) {
      if (!link.isUp) continue
      // After a stall of this very process the pongs may lie unread in the sockets.
      if (stalled) link.receivedMs = nowMs
      link.noteReceived(nowMs)
      // Extend the timeout by a few round trips: retransmitting a lost packet takes that long, and
      // holds up all packets after it.
      const repeatMs = Math.min(linkTimeoutMs, 4 * (link.rttMs ?? 0))
      if (nowMs - link.receivedMs > linkTimeoutMs + repeatMs)
        this.#table.close(link, 'ping-timeout')
      else if (
        nowMs - link.receivedMs >= pingMs ||
        nowMs - link.sentMs >= pingMs ||
        nowMs - link.answeredMs > RTT_SAMPLE_MS ||
        // A new link is pinged a few more times, because its first round trip may have been
        // measured while a process was still starting.
        nowMs - link.upMs < 3 * pingMs
      )
        link.ping()
    }
  }
}
