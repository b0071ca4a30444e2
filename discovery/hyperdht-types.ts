/** What this project uses of hyperdht and hyperswarm, which ship no types. Types only. */
import type { EventEmitter } from 'node:events'
import type { Endpoint } from './addresses.ts'
import type { NatSample } from './nat.ts'

export interface KeyPair {
  readonly publicKey: Uint8Array
  readonly secretKey: Uint8Array
}

export interface AnnouncedPeer {
  readonly publicKey: Uint8Array
  readonly relayAddresses: readonly Endpoint[]
}

/** A running query: an async iterable of the nodes' replies that can be cut short. */
export interface Query
  extends AsyncIterable<{ readonly from: Endpoint; readonly peers: readonly AnnouncedPeer[] }> {
  readonly closestReplies: readonly NatSample[]
  destroy(): void
  finished(): Promise<void>
  /** Private API: adds the DHT nodes at which the query starts. */
  _open(done: (error: null) => void): void
}

export interface QueryOptions {
  readonly retries?: number
  readonly concurrency?: number
  /** The DHT nodes to ask first; with `onlyClosestNodes`, the only ones. */
  readonly nodes?: readonly Endpoint[]
  readonly onlyClosestNodes?: boolean
  /** For `announce`: removes the earlier record first. */
  readonly clear?: boolean
}

export interface HyperDhtNode extends EventEmitter {
  bootstrapNodes: Endpoint[]
  /** dht-rpc resolves the names of bootstrap nodes with this. */
  readonly udx: { lookup(host: string): Promise<{ host: string }> }
  readonly bootstrapped: boolean
  readonly ephemeral: boolean
  readonly destroyed: boolean
  /** False once dht-rpc has found that its listening socket can be reached from outside. */
  firewalled: boolean
  readonly host: string | null
  readonly stats: { readonly requests: { readonly responses: number } }
  bind(): Promise<void>
  address(): Endpoint | null
  /**
   * Returns the address that this DHT node advertises to peers as reachable without hole punching,
   * or null.
   */
  remoteAddress(): Endpoint | null
  ping(node: Endpoint): Promise<NatSample>
  /**
   * `holepunch` is called with both ends' NAT types just before they punch, and returns whether to
   * go on.
   */
  connect(
    key: Uint8Array,
    options: { keyPair: KeyPair; holepunch(theirs: number, own: number): boolean },
  ): SwarmStream
  addNode(node: Endpoint): void
  toArray(): Endpoint[]
  refresh(): void
  query(request: unknown, options?: QueryOptions): Query
  announce(
    target: Uint8Array,
    keyPair: KeyPair,
    addresses: readonly Endpoint[],
    options?: QueryOptions,
  ): Query
  lookup(target: Uint8Array, options?: QueryOptions): Query
  /** `connect` calls it with the hash of a node's key. */
  findPeer(target: Uint8Array, options?: QueryOptions): Query
  unannounce(target: Uint8Array, keyPair: KeyPair, options?: QueryOptions): Promise<void>
  destroy(options?: { force?: boolean }): Promise<void>
  /** Private API, the reason why the package's version is pinned. */
  _backgroundQuery(target: Uint8Array): Query & { retries: number }
  _request(
    to: Endpoint & { readonly id: null },
    force: boolean,
    isInternal: boolean,
    command: number,
    target: null,
    value: Uint8Array,
    session: null,
    answered: () => void,
    failed: () => void,
  ): unknown
  /** Takes a reply that has arrived on a socket that the node does not own. */
  onmessage(socket: null, bytes: Uint8Array, from: Endpoint): void
  _randomPunchLimit: number
  /**
   * For each node to which `connect` has succeeded, by its key: the DHT nodes that relay handshakes
   * to it.
   */
  readonly _relayAddressesCache: {
    get(nodeKey: string): readonly Endpoint[] | null
  }
  _filterNode: ((node: Endpoint) => boolean) | null
  readonly io: { firewalled: boolean }
}

export interface HyperDhtClass {
  new (options: Record<string, unknown>): HyperDhtNode
  bootstrapper(port: number, host: string, options: Record<string, unknown>): HyperDhtNode
  keyPair(): KeyPair
  hash(bytes: Uint8Array): Uint8Array
  /** The bootstrap nodes of the public DHT, each as `address@name:port`. */
  readonly BOOTSTRAP: readonly string[]
}

export interface SwarmStream extends EventEmitter {
  readonly remotePublicKey: Uint8Array
  readonly rawStream: { readonly remoteHost: string | null } | null
  write(bytes: Uint8Array): boolean
  /** Resolves when all that was written is acknowledged, or the stream has ended. */
  flush(): Promise<boolean>
  end(): void
  destroy(): void
}

export interface SwarmSession {
  refresh(): Promise<boolean>
}

export interface Swarm extends EventEmitter {
  readonly connections: ReadonlySet<SwarmStream>
  /**
   * `relayAddresses`: the DHT nodes that relay incoming handshakes to this node. `refresh` looks
   * for them anew.
   */
  readonly server: { readonly relayAddresses: readonly Endpoint[]; refresh(): void }
  join(topic: Uint8Array, options: { server: boolean; client: boolean }): SwarmSession
  destroy(options?: { force?: boolean }): Promise<void>
}

export type SwarmClass = new (options: {
  dht: HyperDhtNode
  keyPair: KeyPair
  maxPeers: number
}) => Swarm
