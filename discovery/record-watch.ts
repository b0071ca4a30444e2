/**
 * Watches the topic's records between full DHT queries, while a node is missing. A full query costs
 * dozens of requests. But every node stores its record at the same few DHT nodes, the *holders*, so
 * one request to one of them shows a newcomer just as well. It also watches for the DHT's return
 * after a query that did not reach it, even if no node is missing.
 *
 * So a node that stays absent causes little traffic: full queries, punches (punches.ts) and dials
 * (node/transport/carriers/dialer.ts) all back off. The node that returns does the work instead.
 * After a start, a sleep, a new address or the return of its internet connection, it searches and
 * dials at once. test/process/nat/absent.test.ts counts the requests.
 */
import { isIPv4 } from 'node:net'
import b4a from 'b4a'
import type { Endpoint } from './addresses.ts'
import { bootstrapAddress } from './bootstrap-names.ts'
import { lookUpAt } from './dht-nodes.ts'
import type { AnnouncedPeer, HyperDhtNode } from './hyperdht-types.ts'

const POLL_MS = 2000
/** After this many misses in a row, the holders have changed or this machine is offline. */
const MISSES_MAX = 3
/** A query ends at this many holders, and each returns at most this many records. */
const K = 20

export interface RecordWatchOptions {
  readonly client: HyperDhtNode
  /** This process's own storage node, if it has one. */
  readonly store: Endpoint | null
  readonly bootstrap: readonly Endpoint[]
  readonly topic: Uint8Array
  /** The key of this node's record. A client has none. */
  readonly publicKey: Uint8Array | null
  isWanted(): boolean
  found(peer: AnnouncedPeer): void
  /** The holders do not answer, or have lost this node's record, so a full query is due. */
  outdated(): void
  /** The DHT answers again after a silence. */
  returned(): void
}

export class RecordWatch {
  /** The holders by the last query that found any. */
  holders: readonly Endpoint[] = []
  readonly #options: RecordWatchOptions
  readonly #timer = setInterval(() => this.#poll(), POLL_MS)
  #turn = 0
  #misses = 0
  #lastQuery: 'none' | 'answered' | 'failed' = 'none'
  /** Whether a bootstrap node has answered since the DHT was last out of reach. */
  #isBack = false

  constructor(options: RecordWatchOptions) {
    this.#options = options
  }

  /** Takes the closest DHT nodes that have answered a full query, or none if it has failed. */
  observe(closest: readonly Endpoint[]): void {
    this.#lastQuery = closest.length > 0 ? 'answered' : 'failed'
    const { store } = this.#options
    const others = closest.filter(({ host, port }) => host !== store?.host || port !== store.port)
    if (closest.length > 0) this.holders = others.length > 0 ? others : closest
    if (others.length > 0) this.#hit()
    if (closest.length === 0 || !this.#isCutOff) this.#isBack = false
  }

  /** Whether the last query has found a full set of holders, as only a large DHT has. */
  get hasAllHolders(): boolean {
    return this.#lastQuery === 'answered' && this.holders.length >= K
  }

  close(): void {
    clearInterval(this.#timer)
  }

  #poll(): void {
    const { bootstrap } = this.#options
    const isWanted = this.#options.isWanted()
    const turn = this.#turn++
    const holder = this.holders[turn % this.holders.length]
    if (holder !== undefined && isWanted) void this.#askHolder(holder)
    const entry = bootstrap[turn % bootstrap.length]
    const isAwaited = isWanted || (this.#lastQuery !== 'none' && !this.#isBack)
    if (entry !== undefined && isAwaited && this.#isCutOff) void this.#askBootstrap(entry)
  }

  /**
   * In a small DHT every node is a holder. If no bootstrap node is among them, only a part answers,
   * such as the nodes of one location whose uplink is down.
   */
  get #isCutOff(): boolean {
    if (this.#lastQuery === 'failed') return true
    const isHolder = ({ host, port }: Endpoint): boolean =>
      this.holders.some((one) => one.port === port && (one.host === host || !isIPv4(host)))
    return this.holders.length < K - 1 && !this.#options.bootstrap.some(isHolder)
  }

  async #askHolder(holder: Endpoint): Promise<void> {
    const { client, topic, publicKey, found, outdated } = this.#options
    const peers = await lookUpAt(client, topic, holder)
    const isOwn = (peer: AnnouncedPeer): boolean =>
      publicKey !== null && b4a.equals(peer.publicKey, publicKey)
    for (const peer of peers ?? []) if (!isOwn(peer)) found(peer)
    if (peers !== null && (publicKey === null || peers.length >= K || peers.some(isOwn)))
      this.#hit()
    else if (++this.#misses % MISSES_MAX === 0) outdated()
  }

  async #askBootstrap({ host, port }: Endpoint): Promise<void> {
    const { client, store, topic, returned } = this.#options
    const address = await bootstrapAddress(host)
    if (address === null || (address === store?.host && port === store.port)) return
    if ((await lookUpAt(client, topic, { host: address, port })) === null) return
    this.#isBack = true
    returned()
  }

  #hit(): void {
    if (this.#misses >= MISSES_MAX) this.#options.returned()
    this.#misses = 0
  }
}
