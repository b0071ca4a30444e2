/**
 * Opens the HyperDHT nodes of one process. A private DHT is made of the members themselves: each
 * process runs a persistent storage node, which holds records, and an ephemeral client for queries,
 * because a DHT node never queries itself. A private DHT must never learn of a public bootstrap
 * node, so every source of DHT nodes is filtered here. On Bun and Deno the native UDX transport
 * must not be used: it kills the process.
 */
import { createSocket } from 'node:dgram'
import { createRequire, Module } from 'node:module'
import { type Endpoint, isHostIPv4, parseEndpoint } from './addresses.ts'
import { bootstrapAddress } from './bootstrap-names.ts'
import type { AnnouncedPeer, HyperDhtClass, HyperDhtNode } from './hyperdht-types.ts'
import { type UdxOverDgram, udxOverDgram } from './udx/over-dgram.ts'

/**
 * The limit of DHT nodes learned from LAN and local discovery. Each dead one costs every query a
 * packet or two.
 */
const LEARNED_MAX = 32
const BIND_ATTEMPTS = 4
/**
 * Allows one hole punch per second through a router that randomises ports. Such a punch costs that
 * router 256 NAT mappings, and the other router 50 a second. With HyperDHT's default of one per 20
 * s, nodes in three locations would need a minute to link, and a second command would have to wait.
 */
const RANDOM_PUNCHES = { randomPunchInterval: 1000 }

/** The native code of UDX needs libuv, which only Node has. */
const hasNativeUdx = !('Bun' in globalThis) && !('Deno' in globalThis)

/**
 * The time limits for a query, and for agreeing on a punch. In a private DHT a dead node stalls a
 * query for 2 s (`giveUpSoon`). The public one keeps dht-rpc's retries, one a second: each hop may
 * take 6 s, and each step of storing a record or relaying a handshake 4 s.
 */
const DEADLINES = {
  private: { queryMs: 10_000, agreeMs: 6000 },
  public: { queryMs: 45_000, agreeMs: 20_000 },
}

export interface DhtNodesOptions {
  readonly mode: 'private' | 'public'
  readonly bootstrap: readonly Endpoint[]
  /**
   * The local IPv4 address to bind in private mode. It must be a specific one, because a storage
   * node's id is derived from its address and port.
   */
  readonly host: string
  /** UDP port of the storage node; null picks a free one. */
  readonly port: number | null
  /** Whether links may use hole punching. */
  readonly punches?: boolean
  warning(code: string, detail: string): void
}

export interface DhtNodes {
  /**
   * The storage node. It is null in public mode, where this process is only an ordinary client of
   * the network.
   */
  readonly store: HyperDhtNode | null
  readonly client: HyperDhtNode
  /** The node for Hyperswarm and for hole punching. It is often the same as `client`. */
  readonly streams: HyperDhtNode
  /** Where others find the storage node. */
  readonly address: Endpoint | null
  /** The bootstrap nodes that were configured, or else those of the public DHT. */
  readonly bootstrap: readonly Endpoint[]
  readonly deadlines: (typeof DEADLINES)['public']
  /** Adds a bootstrap node. Returns true when it is new and was accepted. */
  addBootstrap(node: Endpoint): boolean
  /** Frees every socket and timer. It is safe to call when `client` is already destroyed. */
  destroy(): Promise<void>
}

/**
 * Loads hyperdht, and sets its base class to the dht-rpc that package.json pins, because this file
 * overrides private methods of that class. npm, pnpm and Bun usually give hyperdht the pinned copy
 * anyway. Yarn gives it the newest 6.x, and a package cannot override that.
 */
export async function loadHyperDht(): Promise<HyperDhtClass> {
  if ('pnp' in process.versions) preloadUnderPlugAndPlay()
  const { default: HyperDHT } = await import('hyperdht')
  const { default: Pinned } = await import('dht-rpc')
  Object.setPrototypeOf(HyperDHT, Pinned)
  Object.setPrototypeOf(HyperDHT.prototype, Pinned.prototype)
  return HyperDHT as HyperDhtClass
}

/**
 * hyperdht loads bogon 1.3.0, which requires b4a without declaring it. Yarn's loader refuses that,
 * so it gets this package's copy.
 */
function preloadUnderPlugAndPlay(): void {
  const load = createRequire(import.meta.url)
  const b4a: unknown = load('b4a')
  const usual = Module.prototype.require
  Module.prototype.require = function (this: Module, id: string) {
    return id === 'b4a' ? b4a : usual.call(this, id)
  } as typeof usual
  try {
    load('hyperdht')
  } finally {
    Module.prototype.require = usual
  }
}

/**
 * Returns whether RAFT_P2P_DHT forbids any packet to the public DHT. Tests and closed networks set
 * it.
 */
export function publicForbidden(): boolean {
  return process.env.RAFT_P2P_DHT === 'private' || process.env.RAFT_P2P_DHT === 'off'
}

/**
 * Throws when no socket can be bound, and when the public network is asked for where it is
 * forbidden.
 */
export async function openDhtNodes(options: DhtNodesOptions): Promise<DhtNodes> {
  if (options.mode === 'public' && publicForbidden()) {
    throw new Error(
      `the public DHT is forbidden here, because the environment has RAFT_P2P_DHT=${process.env.RAFT_P2P_DHT}: unset it, or do not ask for the public DHT`,
    )
  }
  const HyperDHT = await loadHyperDht()
  return options.mode === 'public' ? openPublic(HyperDHT, options) : openPrivate(HyperDHT, options)
}

// --- private -------------------------------------------------------------------------------------

async function openPrivate(HyperDHT: HyperDhtClass, options: DhtNodesOptions): Promise<DhtNodes> {
  const isPublic = publicNetworkOf(HyperDHT)
  const others = options.bootstrap.filter((node) => {
    if (isPublic(node.host)) {
      options.warning('dht-public-refused', `${node.host} is a node of the public DHT`)
    }
    return !isPublic(node.host)
  })
  const store = await openStore(HyperDHT, options, others)
  const self = { host: options.host, port: store.port }
  // `bootstrap` is never omitted: hyperdht would take the public list. Likewise, the port range [0,
  // 0] keeps it from taking its default port.
  const bootstrap = [self, ...others.filter((node) => !sameEndpoint(node, self))]
  const made: Made[] = [store]
  const destroy = async (): Promise<void> => {
    for (const { node } of [...made].reverse()) await destroyNode(node)
    for (const { udx } of made) udx?.close()
  }
  const add = async (more: Record<string, unknown>): Promise<HyperDhtNode> => {
    const usual = { host: options.host, port: [0, 0], ephemeral: true, adaptiveTimeout: {} }
    const one = await create(options.host, 0, (udx) => {
      return new HyperDHT({ ...udx, ...usual, ...RANDOM_PUNCHES, ...more })
    }).catch(async (error) => {
      await destroy()
      throw error
    })
    made.push(one)
    return one.node
  }
  const client = await add({ firewalled: false, bootstrap })
  // Hole punching gets a separate DHT node that bootstraps only from the configured nodes. Storage
  // nodes on this machine or the LAN would report this machine's private address as its outside
  // one.
  const isApart = options.punches === true && others.length > 0
  const streams = isApart ? await add({ bootstrap: others }) : client
  for (const { node } of made) {
    giveUpSoon(node)
    const filter = node._filterNode
    node._filterNode = (candidate) => !isPublic(candidate.host) && filter?.(candidate) !== false
  }
  const learned: Endpoint[] = []
  return {
    store: store.node,
    client,
    streams,
    address: self,
    bootstrap: others,
    deadlines: DEADLINES.private,
    addBootstrap(found) {
      if (!isHostIPv4(found.host) || isPublic(found.host)) return false
      if (client.bootstrapNodes.some((known) => sameEndpoint(known, found))) return false
      learned.push(found)
      const dropped = learned.length > LEARNED_MAX ? learned.shift() : undefined
      for (const node of [store.node, client]) {
        node.bootstrapNodes = node.bootstrapNodes.filter((known) => known !== dropped)
        node.bootstrapNodes.push(found)
        node.addNode(found)
        node.refresh()
      }
      return true
    },
    destroy,
  }
}

async function openStore(
  HyperDHT: HyperDhtClass,
  options: DhtNodesOptions,
  others: readonly Endpoint[],
): Promise<Made & { port: number }> {
  const { host } = options
  let wanted = options.port
  for (let attempt = 1; ; attempt++) {
    // The storage node needs its port beforehand, and hyperdht would silently take another: probe
    // for a free one.
    const free = await freePort(host, wanted ?? 0)
    if (free === null) {
      if (wanted === null)
        throw new Error(
          `no UDP port can be bound on ${host} for the DHT: check that this machine has that address and may use UDP, or use --dht off`,
        )
      options.warning('dht-port-in-use', `UDP port ${wanted} on ${host} is taken; using another`)
      wanted = null
      continue
    }
    try {
      const made = await create(host, free, (udx) => {
        const bootstrap = others.filter((node) => !sameEndpoint(node, { host, port: free }))
        return HyperDHT.bootstrapper(free, host, { ...udx, host, bootstrap })
      })
      return { ...made, port: free }
    } catch (error) {
      if (attempt === BIND_ATTEMPTS) throw error
    }
  }
}

// --- public --------------------------------------------------------------------------------------

async function openPublic(HyperDHT: HyperDhtClass, options: DhtNodesOptions): Promise<DhtNodes> {
  const named =
    options.bootstrap.length > 0
      ? options.bootstrap
      : HyperDHT.BOOTSTRAP.map((text) => {
          const [host = '', port] = text.split(':')
          return { host, port: Number(port) }
        })
  // Given `address@name`, dht-rpc pings one address after the other before a query starts, and
  // each dead one costs 4 s. So the names are used only if no address answers.
  const bootstrap = named.map(({ host, port }) => ({ host: host.replace(/@.*/, ''), port }))
  const host = '0.0.0.0'
  let port = options.port ?? 0
  if ((await freePort(host, port)) === null) {
    options.warning('dht-port-in-use', `UDP port ${port} is taken; using another`)
    port = 0
  }
  const { node, udx } = await create(host, port, (udx) => {
    // Without `ephemeral`, a reachable node starts to route and store for strangers after 20
    // minutes. The firewall is still probed at the start, so such a node needs no punch.
    const where = { port: port === 0 ? [0, 0] : port, bootstrap }
    return new HyperDHT({ ...udx, ...RANDOM_PUNCHES, ...where, ephemeral: true })
  })
  node.once('ready', () => {
    if (node.stats.requests.responses === 0) node.bootstrapNodes = [...named]
  })
  return {
    store: null,
    client: node,
    streams: node,
    address: null,
    bootstrap,
    deadlines: DEADLINES.public,
    addBootstrap: () => false,
    async destroy() {
      await destroyNode(node)
      udx?.close()
    },
  }
}

// --- both ----------------------------------------------------------------------------------------

/** Asks one DHT node for its records under `topic`. Returns null if it does not answer. */
export async function lookUpAt(
  client: HyperDhtNode,
  topic: Uint8Array,
  node: Endpoint,
): Promise<readonly AnnouncedPeer[] | null> {
  try {
    const query = client.lookup(topic, { nodes: [node], onlyClosestNodes: true, retries: 1 })
    for await (const { peers } of query) return peers
    return query.closestReplies.length > 0 ? [] : null
  } catch {
    // The client was destroyed.
    return null
  }
}

/**
 * Lets the first search for each of these node keys start at that node's known relays. HyperDHT's
 * own `relayAddresses` would send the handshake sooner, but then punch only after a whole query.
 */
export function searchFromRelays(
  node: HyperDhtNode,
  relays: ReadonlyMap<string, readonly Endpoint[]>,
): void {
  const { hash } = node.constructor as HyperDhtClass
  const unused = new Map(
    [...relays].map(([key, some]) => [hash(Uint8Array.fromHex(key)).toHex(), some]),
  )
  const findPeer = node.findPeer.bind(node)
  node.findPeer = (target, options) => {
    const nodes = unused.get(target.toHex()) ?? []
    unused.delete(target.toHex())
    if (nodes.length === 0) return findPeer(target, options)
    // If all these relays are dead, the query goes on with the routing table after one retry.
    const query = findPeer(target, { ...options, nodes, retries: 1 })
    // A query that starts with few nodes would first ping or resolve every bootstrap node.
    query._open = (done) => done(null)
    return query
  }
}

interface Made {
  readonly node: HyperDhtNode
  readonly udx: UdxOverDgram | null
}

/** Makes a DHT node, on native UDX or else on node:dgram, and waits until its sockets are bound. */
async function create(
  host: string,
  port: number,
  make: (udx: { udx?: UdxOverDgram }) => HyperDhtNode,
): Promise<Made> {
  const udx = hasNativeUdx ? null : await udxOverDgram(host, port)
  const node = make(udx === null ? {} : { udx })
  node.on('error', () => {})
  node.udx.lookup = async (name) => {
    const address = await bootstrapAddress(name)
    if (address === null) throw new Error(`${name} has no IPv4 address`)
    return { host: address }
  }
  try {
    await node.bind()
    return { node, udx }
  } catch (error) {
    await destroyNode(node)
    udx?.close()
    throw error
  }
}

/** Never fails, so that the other nodes are freed too and an earlier error is not hidden. */
async function destroyNode(node: HyperDhtNode): Promise<void> {
  await node.destroy({ force: true }).catch(() => {})
}

/** Lowers the retries, so that a dead bootstrap node stalls a query for 2 s instead of 6 s. */
function giveUpSoon(node: HyperDhtNode): void {
  const query = node.query.bind(node)
  node.query = (request, options) => query(request, { retries: 1, ...options })
  const backgroundQuery = node._backgroundQuery.bind(node)
  node._backgroundQuery = (target) => Object.assign(backgroundQuery(target), { retries: 1 })
}

/**
 * Returns a test of whether a host is the address or name of one of the public DHT's bootstrap
 * nodes.
 */
function publicNetworkOf(HyperDHT: HyperDhtClass): (host: string) => boolean {
  const hosts = new Set<string>()
  for (const text of HyperDHT.BOOTSTRAP) {
    const [address, name] = text.split('@')
    if (address !== undefined) hosts.add(address)
    const endpoint = name === undefined ? null : parseEndpoint(name)
    if (endpoint !== null) hosts.add(endpoint.host)
  }
  return (host) => hosts.has(host.toLowerCase().replace(/\.$/, ''))
}

function freePort(host: string, port: number): Promise<number | null> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4')
    socket.once('error', () => resolve(null))
    socket.bind({ port, address: host, exclusive: true }, () => {
      const free = socket.address().port
      socket.close(() => resolve(free))
    })
  })
}

function sameEndpoint(a: Endpoint, b: Endpoint): boolean {
  return a.host === b.host && a.port === b.port
}
