/**
 * Discovery through a DHT. A node announces itself under two DHT keys: the discovery key, with
 * Hyperswarm, and a second key, whose records carry WebSocket
 * endpoints. The DHT is private, where each member runs a storage node that holds records, or it is
 * the public network, if that was asked for and RAFT_P2P_DHT does not forbid it. A record is never
 * trusted and may outlive its node by 20 minutes. The *holders* of a record are the DHT nodes that
 * store it. A node's *relays* are the DHT nodes that pass incoming handshakes on to it.
 */
import { createHash, randomInt } from 'node:crypto'
import type { Duplex } from 'node:stream'
import b4a from 'b4a'
import {
  type Endpoint,
  isHostIPv4,
  isLoopback,
  isPort,
  isWildcard,
  LOOPBACK,
  monitorAddresses,
  ownIPv4,
  parseEndpoint,
  reachableHosts,
  sourceAddressTowards,
  urlOf,
} from './addresses.ts'
import { bootstrapAddress } from './bootstrap-names.ts'
import { type DhtNodes, openDhtNodes, publicForbidden, searchFromRelays } from './dht-nodes.ts'
import { decodeRecord, encodeRecord, GENERATIONS } from './dht-record.ts'
import { type OpenSwarm, openSwarm } from './dht-swarm.ts'
import type { Announcement, Discovery, DiscoveryEvents } from './discovery.ts'
import { FirewallMonitor } from './firewall-monitor.ts'
import type { AnnouncedPeer, KeyPair } from './hyperdht-types.ts'
import { type NetworkView, type SeenNode, UNKNOWN_NAT } from './nat.ts'
import { NatMonitor } from './nat-monitor.ts'
import { Pace } from './pace.ts'
import { failSoon, type Punched, Punches } from './punches.ts'
import { RecordWatch } from './record-watch.ts'
import { type Learned, SearchCache } from './search-cache.ts'
import { type SeenEvents, SeenNodes } from './seen-nodes.ts'
import { SwarmSocket } from './swarm-socket.ts'

/**
 * Records live 20 minutes on the storage nodes: the longest wait between announcements stays well
 * below that. While a node stays missing, the RecordWatch takes over from the frequent queries.
 */
const PACE = { eagerMs: 1000, eagerWaitsMax: 6, quietMsMin: 30_000, quietMsMax: 5 * 60_000 }
/**
 * The retry delay of a lone node, whose storage node accepts records only a moment after it starts.
 */
const ALONE_RETRY_MS = 200
const NO_ANSWER =
  'the DHT does not answer, so nodes in other networks are not found yet: is this machine offline, or outgoing UDP blocked?'
const HINTS_PER_ROUND_MAX = 512
/** The time limit for withdrawing the records. `close` as a whole may take 2 s (discovery.ts). */
const WITHDRAW_MS_MAX = 1500

/** The callbacks of the consumer of hole-punched streams. */
export interface PunchEvents extends SeenEvents {
  /**
   * Called with each incoming stream from a node or client. The stream begins with an HTTP request
   * for a WebSocket upgrade.
   */
  accept(socket: Duplex): void
}

export interface DhtOptions {
  readonly mode: 'private' | 'public'
  /**
   * `host:port` of DHT nodes. In private mode it may be empty, because LAN and local discovery
   * supply DHT nodes too.
   */
  readonly bootstrap: readonly string[]
  /** The UDP port of the storage node. Null picks a free one. */
  readonly dhtPort: number | null
  readonly punch?: PunchEvents | undefined
  /** Where a client keeps what it has learned for the next process. */
  readonly cacheFolder?: string | undefined
  /**
   * Called with the storage node's address once it is open (null in public mode), and with null
   * when it closes to bind another address.
   */
  readonly onAddress?: (address: Endpoint | null) => void
}

/**
 * Returns the second DHT key, whose records carry WebSocket endpoints. Those under the discovery
 * key hold Hyperswarm's relay addresses.
 */
export function wsTopicOf(discoveryKey: Uint8Array): Uint8Array {
  return createHash('sha256').update(discoveryKey).update('ws').digest()
}

/**
 * The open DHT nodes and their helpers. They are replaced together when the storage node must bind
 * another address.
 */
interface Session {
  readonly nodes: DhtNodes
  readonly swarm: OpenSwarm | null
  readonly nat: NatMonitor
  readonly firewall: FirewallMonitor | null
  readonly watch: RecordWatch
  readonly punches: Punches | null
}

export class DhtDiscovery implements Discovery {
  readonly name = 'dht'
  readonly #options: DhtOptions
  readonly #pace = new Pace(PACE)
  readonly #fed = new Map<string, Endpoint>()
  readonly #punch: PunchEvents | null
  readonly #seen = new SeenNodes({
    offer: (nodeKey) => {
      this.#session?.punches?.forget(nodeKey)
      this.#punch?.offer(nodeKey)
    },
    withdraw: (nodeKey) => {
      this.#session?.punches?.forget(nodeKey)
      this.#punch?.withdraw(nodeKey)
    },
  })
  #self: Announcement | null = null
  #events: DiscoveryEvents | null = null
  #session: Session | null = null
  /**
   * This node's last announced record, from `formatRecord`. Null before the first announcement, or
   * when a DHT node returned a different record.
   */
  #stored: string | null = null
  #cache: SearchCache | null = null
  #recalled: Learned['relays'] = new Map()
  /** The DHT nodes that have returned records, the fastest first. They are kept for the cache. */
  #sources: readonly Endpoint[] = []
  #generation = randomInt(GENERATIONS)
  #hasSearched = false
  #addressesChanged = false
  #stopMonitor: () => void = () => {}
  #loop: Promise<void> = Promise.resolve()

  constructor(options: DhtOptions) {
    this.#options = options
    this.#punch = options.punch ?? null
  }

  /** Where others find this process's storage node; null before it is open, and in public mode. */
  get address(): Endpoint | null {
    return this.#session?.nodes.address ?? null
  }

  get isGuessingPorts(): boolean {
    return this.#session?.punches?.isGuessingPorts ?? false
  }

  /**
   * Whether the public DHT answers, but the first query or a first punch has not ended yet. The
   * queries of a private DHT are too short for anybody to need this.
   */
  get isSearching(): boolean {
    const { nodes, punches } = this.#session ?? {}
    if (nodes?.store !== null || nodes.client.stats.requests.responses === 0) return false
    return !this.#hasSearched || punches?.hasFirstAttempt === true
  }

  view(): NetworkView {
    const { kind, address } = this.#session?.nat.finding ?? UNKNOWN_NAT
    const { nodes, nat } = this.#session ?? {}
    const expectsOutside =
      nodes?.store === null || nodes?.bootstrap.some(({ host }) => !isLoopback(host)) === true
    const isOffline = nat?.isOffline(expectsOutside) ?? false
    // A client dials the nodes in this order. Those whose relays are in the cache come first,
    // because they can be dialled without a search of the DHT.
    const isKnown = ({ nodeKey }: SeenNode): number => Number(this.#recalled.has(nodeKey))
    const seen = this.#seen.all.sort((a, b) => isKnown(b) - isKnown(a))
    return { nat: { kind, address }, seen, ...(isOffline && { isOffline }) }
  }

  /** Opens a hole-punched stream to the node. Returns a function that aborts the attempt. */
  punch(nodeKey: string, punched: Punched): () => void {
    return this.#session?.punches?.dial(nodeKey, punched) ?? failSoon(punched)
  }

  announce(self: Announcement, events: DiscoveryEvents): void {
    this.#self = self
    this.#events = events
    this.#stopMonitor = monitorAddresses(() => {
      this.#addressesChanged = true
      this.#session?.punches?.forget()
      this.#hurry()
    })
    this.#loop = this.#run(self)
  }

  eager(wanted: boolean): void {
    this.#pace.eager(wanted)
  }

  /**
   * Adds a DHT node that LAN or local discovery found to the private DHT. Ignored in public mode.
   */
  addBootstrap(host: string, port: number): void {
    if (!isHostIPv4(host) || !isPort(port) || this.#pace.closed) return
    const key = `${host}:${port}`
    if (this.#fed.has(key)) return
    this.#fed.set(key, { host, port })
    if (this.#fed.size > HINTS_PER_ROUND_MAX) this.#fed.delete(this.#fed.keys().next().value ?? '')
    if (this.#session?.nodes.addBootstrap({ host, port }) === true) this.#hurry()
  }

  // --- the loop ----------------------------------------------------------------------------------

  async #run(self: Announcement): Promise<void> {
    for (let round = 1; !this.#pace.closed; round++) {
      try {
        await this.#reopenIfMoved(self)
        const session = this.#session ?? (await this.#open(self))
        if (this.#pace.closed) {
          // If `close` ran while these DHT nodes were opening, it did not see them, so close them
          // here.
          if (session !== this.#session) await closeSession(session, null)
          return
        }
        if (this.#session === null) {
          this.#session = session
          this.#options.onAddress?.(session.nodes.address)
        }
        await this.#round(session, self)
        this.#events?.swept()
        await this.#pace.wait()
      } catch (error) {
        this.#session?.watch.observe([])
        // The first round of a node that is alone fails: its storage node takes records only a
        // moment later.
        const alone = error instanceof Error && /Too few nodes/.test(error.message)
        const isLate = error instanceof Error && /Stream was destroyed/.test(error.message)
        if (isLate || (alone && this.#session?.nodes.store === null))
          this.#events?.warning('dht-failed', NO_ANSWER)
        else if (!alone) this.#events?.warning('dht-failed', String(error))
        // The public DHT gets a second try, because the network may just be coming up.
        if (round > 1 || this.#session?.nodes.store !== null) this.#events?.swept()
        this.#pace.renew()
        await this.#pace.pause(alone ? ALONE_RETRY_MS : PACE.eagerMs)
        if (alone && this.#session?.nodes.store?.ephemeral !== true) await this.#pace.wait()
      }
    }
  }

  #hurry(): void {
    this.#pace.renew()
    this.#pace.wake()
  }

  /**
   * Announces and looks up in one query. Results are emitted as hints (candidate addresses) while
   * the query still runs.
   */
  async #round({ nodes, swarm, nat, watch, punches }: Session, self: Announcement): Promise<void> {
    const startMs = performance.now()
    const topic = wsTopicOf(self.discoveryKey)
    const record = encodeRecord(self, nat.finding, punches !== null, this.#generation)
    // A DHT node keeps a peer's first record and ignores later ones, so remove the old record when
    // this one differs.
    const clear = this.#stored !== formatRecord(record)
    this.#stored = formatRecord(record)
    // Hyperswarm renews its own record by itself, and only nodes without hole punching read that
    // one. So it is refreshed here only if the record with this node's WebSocket endpoints has
    // changed, this node does not punch, or the DHT is small. In a small DHT the holders change
    // with each node that joins, and a query costs little.
    if (clear || punches === null || !watch.hasAllHolders) swarm?.refresh()
    // A query that starts at the holders takes one round trip instead of several.
    const start = { nodes: watch.hasAllHolders ? watch.holders : this.#sources }
    const query =
      self.port === 0
        ? nodes.client.lookup(topic, start)
        : nodes.client.announce(topic, keyPairOf(self), record, { ...start, clear })
    const sources: Endpoint[] = []
    const timer = setTimeout(() => query.destroy(), nodes.deadlines.queryMs)
    let left = HINTS_PER_ROUND_MAX
    try {
      for await (const reply of query) {
        if (this.#cache !== null && reply.peers.length > 0) {
          sources.push(reply.from)
          this.#sources = sources
        }
        for (const peer of reply.peers) {
          if (b4a.equals(peer.publicKey, self.keyPair.publicKey)) {
            if (!clear && formatRecord(peer.relayAddresses) !== formatRecord(record))
              this.#stored = null
          } else if (left-- > 0) this.#hintPeer(peer)
        }
        if (this.#pace.closed) query.destroy()
      }
    } finally {
      clearTimeout(timer)
    }
    watch.observe(query.closestReplies.map(({ from }) => from))
    if (query.closestReplies.length === 0) this.#pace.renew()
    else this.#hasSearched = true
    // A record that all its holders have is safe for minutes, and a new node dials this one by
    // itself. So queries can be rare.
    if (watch.hasAllHolders && this.#stored !== null) this.#pace.relax()
    if (!nat.observe(query.closestReplies)) return
    this.#seen.dropMissing(startMs)
    swarm?.renew({ nodes: nat.finding.witnesses.length })
  }

  #hintPeer(peer: AnnouncedPeer): void {
    const nodeKey: string = b4a.toString(peer.publicKey, 'hex')
    const record = decodeRecord(peer.relayAddresses)
    const urls = record.endpoints.map((endpoint) => urlOf(endpoint))
    this.#hint(nodeKey, urls)
    this.#seen.note(nodeKey, record)
  }

  #hint(nodeKey: string, urls: readonly string[]): void {
    // If the own storage node is bound to loopback, only programs on this machine can have written
    // the records.
    const isFromHere = isLoopback(this.address?.host ?? '')
    for (const url of urls) this.#events?.hint({ nodeKey, url, source: 'dht', isFromHere })
  }

  // --- opening and closing -----------------------------------------------------------------------

  async #open(self: Announcement): Promise<Session> {
    const warning = (code: string, detail: string): void => this.#events?.warning(code, detail)
    let { mode } = this.#options
    if (mode === 'public' && publicForbidden()) {
      warning('dht-public-refused', 'RAFT_P2P_DHT forbids the public DHT: a private one is used')
      mode = 'private'
    }
    const bootstrap = this.#bootstrap()
    const host = await this.#chooseHost(self, bootstrap)
    const nodes = await openDhtNodes({
      mode,
      bootstrap,
      host,
      port: this.#options.dhtPort,
      punches: this.#punch !== null,
      warning,
    })
    for (const fed of this.#fed.values()) nodes.addBootstrap(fed)
    this.#recall(nodes, [mode, b4a.toString(self.discoveryKey, 'hex')])
    let swarm: OpenSwarm | null = null
    if (self.port !== 0) {
      try {
        swarm = await openSwarm({
          client: nodes.streams,
          keyPair: keyPairOf(self),
          topic: self.discoveryKey,
          introduction: () => ({ port: self.port, urls: self.urls }),
          introduced: (nodeKey, urls) => this.#hint(nodeKey, urls),
          accept: this.#punch?.accept ?? null,
        })
      } catch (error) {
        await nodes.destroy()
        throw error
      }
    }
    const nat = new NatMonitor(nodes.client, () => this.#moved())
    // dht-rpc tells by the wall clock that the machine has slept.
    nodes.client.on('wakeup', () => this.#moved())
    const watch = new RecordWatch({
      client: nodes.client,
      store: nodes.address,
      bootstrap: nodes.bootstrap,
      topic: wsTopicOf(self.discoveryKey),
      publicKey: self.port === 0 ? null : self.keyPair.publicKey,
      isWanted: () => this.#pace.hasBackedOff,
      found: (peer) => this.#hintPeer(peer),
      outdated: () => this.#pace.wake(),
      returned: () => this.#moved(),
    })
    const punches =
      this.#punch &&
      new Punches({
        node: nodes.streams,
        keyPair: keyPairOf(self),
        isClient: self.port === 0,
        agreeMs: nodes.deadlines.agreeMs,
        nat: () => nat.finding,
        answered: (nodeKey) => this.#seen.answered(nodeKey),
      })
    // dht-rpc probes for a firewall in the public DHT, and for the separate DHT node that hole
    // punching may have in a private one (dht-nodes.ts). Only then is there a result to monitor:
    // the `client` of a private DHT is declared reachable without a probe.
    const isProbed = nodes.store === null || nodes.streams !== nodes.client
    const firewall =
      isProbed && punches !== null
        ? new FirewallMonitor({
            node: nodes.streams,
            hasChosenPort: nodes.store === null && this.#options.dhtPort !== null,
            appeared: () => this.#moved(),
          })
        : null
    return { nodes, swarm, nat, firewall, watch, punches }
  }

  /**
   * Loads the cache of the last search. A DHT without bootstrap nodes exists only on the LAN, where
   * a cache would save no time.
   */
  #recall({ bootstrap, streams }: DhtNodes, scope: readonly string[]): void {
    const { cacheFolder } = this.#options
    if (cacheFolder === undefined || bootstrap.length === 0) return
    this.#cache = new SearchCache(cacheFolder, [...scope, ...bootstrap.map((one) => urlOf(one))])
    const { holders, relays } = this.#cache.load()
    this.#sources = holders
    this.#recalled = relays
    searchFromRelays(streams, relays)
  }

  #remember({ streams }: DhtNodes): void {
    const relays = this.#seen.all.flatMap(({ nodeKey }) => {
      const some = streams._relayAddressesCache.get(nodeKey) ?? this.#recalled.get(nodeKey)
      return some ? [[nodeKey, some] as const] : []
    })
    if (this.#sources.length > 0)
      this.#cache?.save({ holders: this.#sources, relays: new Map(relays) })
  }

  /**
   * Handles a change of this machine's outside address, or a loss or return of its internet
   * connection.
   */
  #moved(): void {
    this.#session?.punches?.forget()
    this.#session?.swarm?.renew('moved')
    this.#generation++
    this.#hurry()
  }

  #bootstrap(): Endpoint[] {
    return this.#options.bootstrap.flatMap((text) => {
      const endpoint = parseEndpoint(text)
      if (endpoint === null) this.#events?.warning('dht-bad-bootstrap', `${text} is not host:port`)
      return endpoint === null ? [] : [endpoint]
    })
  }

  /**
   * Chooses the address that the storage node binds. It must be the source address that other DHT
   * nodes will see.
   */
  async #chooseHost(self: Announcement, bootstrap: readonly Endpoint[]): Promise<string> {
    // All names are looked up side by side, before any query's deadline runs.
    const addresses = await Promise.all(bootstrap.map(({ host }) => bootstrapAddress(host)))
    const [listening] = reachableHosts(self.host)
    if (!isWildcard(self.host) && listening !== undefined) {
      return isHostIPv4(listening) ? listening : LOOPBACK
    }
    for (const [at, { port }] of bootstrap.entries()) {
      const host = addresses[at]
      const address = host ? await sourceAddressTowards({ host, port }) : null
      if (address !== null && isHostIPv4(address)) return address
    }
    return ownIPv4()[0] ?? LOOPBACK
  }

  /**
   * After the machine's addresses have changed, closes the DHT nodes if another address should be
   * bound. The loop then opens new ones.
   */
  async #reopenIfMoved(self: Announcement): Promise<void> {
    if (!this.#addressesChanged) return
    this.#addressesChanged = false
    const bound = this.#session?.nodes.address?.host
    if (this.#session === null || bound === undefined) return
    if ((await this.#chooseHost(self, this.#bootstrap())) === bound) return
    const session = this.#session
    this.#session = null
    this.#options.onAddress?.(null)
    await closeSession(session, null)
  }

  /** Punched streams stay open until `linksClosed`. */
  async close(linksClosed?: Promise<unknown>): Promise<void> {
    this.#stopMonitor()
    this.#pace.close()
    const session = this.#session
    this.#session = null
    if (session !== null) this.#remember(session.nodes)
    // Close the DHT nodes before awaiting the loop: that aborts the query that the loop may be
    // waiting for.
    if (session !== null) await closeSession(session, this.#self, linksClosed)
    await within(WITHDRAW_MS_MAX, this.#loop)
  }
}

/**
 * Withdraws the records from the DHT nodes that answer in time, then frees everything. With a null
 * `self`, the WebSocket record stays.
 */
async function closeSession(
  { nodes, swarm, nat, firewall, watch, punches }: Session,
  self: Announcement | null,
  linksClosed?: Promise<unknown>,
): Promise<void> {
  nat.close()
  firewall?.close()
  watch.close()
  punches?.close()
  if (self !== null && self.port !== 0) {
    // In the public DHT there is no time to search for the holders again, so the known ones are
    // asked.
    const start =
      nodes.store === null ? { nodes: watch.holders, concurrency: watch.holders.length } : {}
    const withdrawn = nodes.client.unannounce(wsTopicOf(self.discoveryKey), keyPairOf(self), start)
    await within(WITHDRAW_MS_MAX / 2, settled(withdrawn))
  }
  if (punches !== null) {
    await linksClosed
    await SwarmSocket.lingered()
  }
  // Destroy the swarm only after `unannounce`, because Hyperswarm withdraws its own record and then
  // destroys its DHT node, which may be `client`.
  if (swarm !== null) await within(WITHDRAW_MS_MAX / 2, settled(swarm.destroy({ force: false })))
  await nodes.destroy()
}

async function settled(work: Promise<unknown>): Promise<void> {
  await Promise.allSettled([work])
}

async function within(ms: number, work: Promise<unknown>): Promise<void> {
  const late = Promise.withResolvers<void>()
  const timer = setTimeout(late.resolve, ms)
  await Promise.race([work, late.promise])
  clearTimeout(timer)
}

function formatRecord(record: readonly Endpoint[]): string {
  return record.map((endpoint) => urlOf(endpoint)).join()
}

function keyPairOf({ keyPair }: Announcement): KeyPair {
  return { publicKey: b4a.from(keyPair.publicKey), secretKey: b4a.from(keyPair.secretKey) }
}
