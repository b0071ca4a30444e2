/**
 * Tracks every TCP connection to the node's one port from the moment it is accepted, and chooses
 * which to close when a new one needs a slot. An unauthenticated connection never keeps another one
 * out: the new connection is accepted, and must authenticate before it is evicted in turn. This
 * file knows sockets and addresses, and nothing of HTTP, tokens or links.
 *
 * Example: an address holds 3,000 silent connections and the node is full. A client comes from
 * another address: the oldest silent connection is closed. A client that shares its address with
 * the flood is evicted only if it has not authenticated after 3,000 newer connections.
 */

import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { Chain, type Link } from '../../base/pure/chain.ts'
import { originOf } from '../../base/pure/shares.ts'

export interface ConnectionLimits {
  /** All connections together. */
  readonly connectionsMax: number
  /** Clients that have a request under way or a WebSocket. */
  readonly clientsMax: number
  /** The reserve: extra client slots beyond `clientsMax`, given out by Priority. */
  readonly reservedMax: number
  /**
   * An eviction threshold for connections that have sent a request and were not admitted, such as
   * links of members that have not authenticated yet. Up to this number they are evicted after
   * silent and idle connections, and beyond it before them.
   */
  readonly askedMax: number
  /** Called for a connection that is closed for a new one. */
  readonly evicted?: ((origin: string, socket: Duplex) => void) | undefined
}

/**
 * Which slots a client may take once `clientsMax` is reached: `ordinary` none, `admin` the first
 * half of the reserve, `operator` all of it. Programs with the admin role may stay for days, so the
 * second half is kept for short commands such as `status` and `stop`.
 */
export type Priority = 'ordinary' | 'admin' | 'operator'

const RESERVE_SHARES: Readonly<Record<Priority, number>> = { ordinary: 0, admin: 0.5, operator: 1 }

/**
 * - `silent`: has sent no complete request yet. This includes an unfinished TLS handshake.
 * - `asked`: has sent a request, but is not admitted.
 * - `rested`: was admitted, and is idle until its next request.
 * - `client`: is admitted and in use.
 * - `peer`: has proved that it knows the topic, or holds the key of a member.
 */
type Stage = 'silent' | 'asked' | 'rested' | 'client' | 'peer'

interface Connection {
  readonly raw: Socket
  /** What HTTP sees: the TLS socket once there is one. */
  socket: Duplex
  /**
   * The remote IPv4 address or IPv6 network (`originOf`). Eviction counts connections per origin.
   */
  readonly origin: string
  /**
   * The remote address and port, by which the connection is found again after its TLS handshake.
   */
  readonly endpoint: string
  stage: Stage
  /**
   * Whether the connection was handed to the transport, authenticated or not. At shutdown the
   * transport closes it, not the gateway.
   */
  isPeer: boolean
  /**
   * The connection's entry in the linked list `Waiting.#unsorted`. It is null once the connection
   * is grouped by origin, or removed.
   */
  unsorted: Link<Connection> | null
}

export class Connections {
  readonly #limits: ConnectionLimits
  readonly #all = new Set<Connection>()
  readonly #bySocket = new WeakMap<Duplex, Connection>()
  readonly #byEndpoint = new Map<string, Connection>()
  /** The connections that may be evicted, by stage, the least useful stage first. */
  readonly #droppable = { silent: new Waiting(), rested: new Waiting(), asked: new Waiting() }
  /** The number of admitted clients, including those that came over a link. */
  #clients = 0
  #peers = 0
  #emptied: (() => void) | null = null

  constructor(limits: ConnectionLimits) {
    this.#limits = limits
  }

  /** The number of connections that were not handed to the transport. */
  get count(): number {
    return this.#all.size - this.#peers
  }

  /** The sockets of the connections that `count` counts. */
  get sockets(): readonly Duplex[] {
    return [...this.#all].filter(({ isPeer }) => !isPeer).map(({ socket }) => socket)
  }

  /**
   * Registers a connection that TCP has accepted. A full node evicts another one, or closes the new
   * one if none may be evicted.
   */
  accept(raw: Socket): void {
    const { remoteAddress, remotePort } = raw
    // The socket has already closed.
    if (remoteAddress === undefined) return void raw.destroy()
    while (this.#all.size >= this.#limits.connectionsMax) {
      if (!this.#makeRoom()) return void raw.destroy()
    }
    const endpoint = `${remoteAddress} ${remotePort}`
    const origin = originOf(remoteAddress)
    const connection: Connection = {
      raw,
      socket: raw,
      origin,
      endpoint,
      stage: 'silent',
      isPeer: false,
      unsorted: null,
    }
    this.#all.add(connection)
    this.#bySocket.set(raw, connection)
    this.#byEndpoint.set(endpoint, connection)
    this.#droppable.silent.add(connection)
    raw.on('close', () => this.#forget(connection))
  }

  /** Records the TLS socket of a connection after its handshake. */
  secured(socket: Socket): void {
    const connection = this.#byEndpoint.get(`${socket.remoteAddress} ${socket.remotePort}`)
    if (connection === undefined) return
    connection.socket = socket
    this.#bySocket.set(socket, connection)
  }

  /** Records that the head of a request has arrived. */
  asked(socket: Duplex): void {
    const connection = this.#bySocket.get(socket)
    if (connection === undefined || !this.#all.has(connection)) return
    if (connection.stage !== 'silent' && connection.stage !== 'rested') return
    this.#move(connection, 'asked')
  }

  /** The fraction of `clientsMax` that is in use. */
  get clientsShare(): number {
    return this.#clients / this.#limits.clientsMax
  }

  /** Gives an authorised caller a client slot. Returns false when there are too many clients. */
  admit(socket: Duplex, priority: Priority): boolean {
    const connection = this.#bySocket.get(socket)
    if (connection === undefined || connection.stage === 'client') return true
    if (this.#isFull(priority)) return false
    this.#move(connection, 'client')
    return true
  }

  /**
   * Gives a client slot to a client that came over a link. Returns a function to call once when the
   * client leaves, or null when there are too many.
   */
  admitLinked(priority: Priority): (() => void) | null {
    if (this.#isFull(priority)) return null
    this.#clients++
    return () => {
      this.#clients--
    }
  }

  /** Frees the client slot of a connection whose requests are all answered. */
  rest(socket: Duplex): void {
    const connection = this.#bySocket.get(socket)
    if (connection?.stage === 'client') this.#move(connection, 'rested')
  }

  /**
   * Hands the connection to the transport, which calls the returned function when the peer has
   * proved the topic, or the key of a member.
   */
  handOver(socket: Duplex): () => void {
    const connection = this.#bySocket.get(socket)
    if (connection === undefined || !this.#all.has(connection)) return () => {}
    connection.isPeer = true
    this.#peers++
    this.#tellEmptied()
    return () => this.#move(connection, 'peer')
  }

  /** Resolves when `count` is 0, or after `deadlineMs`. */
  emptied(deadlineMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, deadlineMs)
      this.#emptied = () => {
        clearTimeout(timer)
        resolve()
      }
      this.#tellEmptied()
    })
  }

  #isFull(priority: Priority): boolean {
    const { clientsMax, reservedMax } = this.#limits
    return this.#clients >= clientsMax + Math.floor(reservedMax * RESERVE_SHARES[priority])
  }

  /** Evicts one connection. Returns false when every connection is in use by a client or a peer. */
  #makeRoom(): boolean {
    const { silent, rested, asked } = this.#droppable
    if (asked.size > this.#limits.askedMax) return this.#drop(asked.first)
    return this.#drop(silent.first ?? rested.first ?? asked.first)
  }

  #drop(connection: Connection | undefined): boolean {
    if (connection === undefined) return false
    // The descriptor is free when this returns; the event `close` comes later.
    this.#forget(connection)
    connection.raw.destroy()
    this.#limits.evicted?.(connection.origin, connection.socket)
    return true
  }

  #move(connection: Connection, stage: Stage): void {
    if (!this.#all.has(connection)) return
    this.#leave(connection)
    connection.stage = stage
    if (stage === 'client') this.#clients++
    else if (stage !== 'peer') this.#droppable[stage].add(connection)
  }

  #leave(connection: Connection): void {
    const { stage } = connection
    if (stage === 'client') this.#clients--
    else if (stage !== 'peer') this.#droppable[stage].delete(connection)
  }

  #forget(connection: Connection): void {
    if (!this.#all.delete(connection)) return
    this.#leave(connection)
    if (connection.isPeer) this.#peers--
    if (this.#byEndpoint.get(connection.endpoint) === connection) {
      this.#byEndpoint.delete(connection.endpoint)
    }
    this.#tellEmptied()
  }

  #tellEmptied(): void {
    if (this.count > 0) return
    this.#emptied?.()
    this.#emptied = null
  }
}

/**
 * Connections that may be closed. The next one to close is from the origin with the most
 * connections, and is the one that was added first. Each operation takes amortized constant time.
 */
class Waiting {
  /**
   * A busy connection is added and removed twice per request, so connections are grouped by origin
   * only when one must be closed.
   */
  readonly #unsorted = new Chain<Connection>()
  readonly #byOrigin = new Map<string, Set<Connection>>()
  /** Index n holds the origins that have n connections. The last set is never empty. */
  readonly #originsBySize: Set<string>[] = []
  size = 0

  get first(): Connection | undefined {
    for (const connection of this.#unsorted.members()) this.#sort(connection)
    const [origin] = this.#originsBySize.at(-1) ?? []
    const [oldest] = (origin === undefined ? undefined : this.#byOrigin.get(origin)) ?? []
    return oldest
  }

  add(connection: Connection): void {
    connection.unsorted = this.#unsorted.add(connection)
    this.size++
  }

  /** The connection must have been added before. */
  delete(connection: Connection): void {
    this.size--
    if (connection.unsorted !== null) return this.#unlink(connection)
    const { origin } = connection
    const connections = this.#byOrigin.get(origin)
    if (connections === undefined || !connections.has(connection)) return
    this.#originsBySize[connections.size]?.delete(origin)
    connections.delete(connection)
    if (connections.size === 0) this.#byOrigin.delete(origin)
    else this.#index(origin, connections.size)
    while (this.#originsBySize.at(-1)?.size === 0) this.#originsBySize.pop()
  }

  #unlink(connection: Connection): void {
    if (connection.unsorted !== null) this.#unsorted.remove(connection.unsorted)
    connection.unsorted = null
  }

  #sort(connection: Connection): void {
    this.#unlink(connection)
    const { origin } = connection
    const connections = this.#byOrigin.getOrInsertComputed(origin, () => new Set())
    this.#originsBySize[connections.size]?.delete(origin)
    connections.add(connection)
    this.#index(origin, connections.size)
  }

  #index(origin: string, size: number): void {
    while (this.#originsBySize.length <= size) this.#originsBySize.push(new Set())
    this.#originsBySize[size]?.add(origin)
  }
}
