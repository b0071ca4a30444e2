/**
 * Discovery on the local network by multicast DNS, with no address known, on each interface of one
 * IP version. It finds WebSocket endpoints and the DHT nodes of the others. A node whose listener
 * is on loopback sends nothing: no other machine could reach it, and local.ts finds the nodes of
 * this machine.
 */
import { isIPv4 } from 'node:net'
import b4a from 'b4a'
import {
  type Endpoint,
  inNetworks,
  isHostIPv4,
  isLoopback,
  isWildcard,
  lastingIPv6,
  monitorAddresses,
  ownAddresses,
  ownIPv4,
  reachableHosts,
  subnetOf,
  urlOf,
} from './addresses.ts'
import type { Announcement, Discovery, DiscoveryEvents } from './discovery.ts'
import {
  answerOf,
  answersIn,
  asksFor,
  type LanPacket,
  questionFor,
  serviceNameOf,
} from './lan-packet.ts'
import { isLanProof, lanProof } from './lan-proof.ts'
import { type LanSocket, openLanSocket } from './lan-socket.ts'
import { Pace } from './pace.ts'

const PACE = { eagerMs: 1000, quietMsMin: 30_000, quietMsMax: 5 * 60_000 }
/**
 * The pause after each of the first two questions. Members answer within milliseconds; the second
 * question covers a lost packet.
 */
const SWEEP_PAUSE_MS = 400
/** The minimum time between answers. One multicast answer serves all nodes that have just asked. */
const ANSWER_GAP_MS = 250
/** The limit of packets handled per second and interface, against floods. */
const PACKETS_PER_SECOND_MAX = 200
/**
 * A socket normally hears its own questions by multicast loopback. After this many unheard in a row
 * on one interface it is reopened, to rejoin the multicast group.
 */
const UNANSWERED_MAX = 4

export interface LanOptions {
  /** The IP version, 4 by default. */
  readonly family?: 4 | 6
  /**
   * Called with the endpoint of another member's node in the private DHT. The host is the address
   * that its answer came from.
   */
  readonly onDhtNode?: (host: string, port: number) => void
  /**
   * Returns the endpoint of this process's node in the private DHT, or null while there is none.
   */
  readonly dhtAddress?: () => Endpoint | null
}

export class LanDiscovery implements Discovery {
  readonly name = 'lan'
  readonly #options: LanOptions
  readonly #pace = new Pace(PACE)
  #socket: LanSocket | null = null
  /** For each address of the socket, the questions sent since one was last heard from it. */
  #unheard = new Map<string, number>()
  /** Whether an IPv6 address is in a subnet of this machine. */
  #isOnLink = (_address: string): boolean => false
  #answeredMs = Number.NEGATIVE_INFINITY
  #answerTimer: ReturnType<typeof setTimeout> | undefined
  #secondStartMs = 0
  #packets = 0
  #self: Announcement | null = null
  #events: DiscoveryEvents | null = null
  #service = ''
  #nodeKey = ''
  #loop: Promise<void> = Promise.resolve()
  #stopMonitor: () => void = () => {}

  constructor(options: LanOptions = {}) {
    this.#options = options
  }

  announce(self: Announcement, events: DiscoveryEvents): void {
    this.#self = self
    // There is one instance of this class for each IP version. Only the one for the version of the
    // node's best address passes warnings on, because the node does not depend on the other.
    const warning: DiscoveryEvents['warning'] = (code, detail) => {
      const isSix = reachableHosts(self.host)[0]?.includes(':')
      if (isSix === (this.#options.family === 6)) events.warning(code, detail)
    }
    this.#events = { hint: (hint) => events.hint(hint), swept: () => events.swept(), warning }
    this.#service = serviceNameOf(self.discoveryKey)
    this.#nodeKey = b4a.toString(self.keyPair.publicKey, 'hex')
    if (isLoopback(self.host)) {
      queueMicrotask(() => events.swept())
      return
    }
    this.#stopMonitor = monitorAddresses(() => this.#pace.wake())
    this.#loop = this.#run(self)
  }

  eager(wanted: boolean): void {
    this.#pace.eager(wanted)
  }

  /**
   * Announces this node again, and brings the next query forward. Call it when something about this
   * node has changed.
   */
  refresh(): void {
    this.#answerSoon()
    this.#pace.wake()
  }

  async #run(self: Announcement): Promise<void> {
    await this.#ask(self)
    await this.#pace.pause(SWEEP_PAUSE_MS)
    await this.#ask(self)
    await this.#pace.pause(SWEEP_PAUSE_MS)
    this.#events?.swept()
    while (!this.#pace.closed) {
      await this.#pace.wait()
      await this.#ask(self)
    }
    await this.#socket?.close()
  }

  async #ask(self: Announcement): Promise<void> {
    if (this.#pace.closed) return
    const wanted = this.#addressesOf(self)
    if (wanted.length === 0)
      this.#events?.warning('lan-no-network', 'no IPv4 interface but loopback yet')
    // When a network is connected again, the address is back, but the socket is no longer in the
    // multicast group.
    const deaf = wanted.filter((address) => (this.#unheard.get(address) ?? 0) >= UNANSWERED_MAX)
    // A single interface without multicast, such as a tunnel, is no reason to warn.
    for (const address of deaf.length === wanted.length ? deaf : []) {
      this.#events?.warning('lan-deaf', `own multicast on ${address} is not heard; joining again`)
    }
    const hasChanged = wanted.join() !== [...this.#unheard.keys()].join()
    if (hasChanged || deaf.length > 0) await this.#reopen(wanted)
    for (const [address, count] of this.#unheard) {
      this.#unheard.set(address, count + 1)
      this.#socket?.send('query', address, { questions: questionFor(this.#service) })
    }
  }

  #addressesOf({ host }: Announcement): string[] {
    if (this.#options.family !== 6)
      return [...new Set(isWildcard(host) ? ownIPv4() : [host].filter(isHostIPv4))]
    if (isIPv4(host)) return []
    const all = ownAddresses().filter(({ family }) => family === 6)
    this.#isOnLink = inNetworks(all.map(subnetOf))
    const served = isWildcard(host) ? lastingIPv6(all) : all.filter((one) => one.address === host)
    return served.map(({ address, interfaceName }) => `${address}%${interfaceName}`)
  }

  /** The old socket is closed last, so that the machine stays in the group meanwhile. */
  async #reopen(addresses: readonly string[]): Promise<void> {
    const failed = (address: string, error: Error): null => {
      this.#events?.warning('lan-failed', `multicast DNS on ${address}: ${error.message}`)
      return null
    }
    const old = this.#socket
    this.#socket = await openLanSocket(this.#options.family ?? 4, addresses, {
      failed,
      packet: (kind, packet, from) => {
        // The internet may reach this port at a public IPv6 address.
        if (from.includes(':') && !/^fe80:/i.test(from) && !this.#isOnLink(from)) return
        if (this.#flooded()) return
        if (kind === 'query') this.#asked(packet, from)
        else this.#received(packet, from)
      },
    }).catch((error) => failed(addresses.join(', '), error))
    this.#unheard = new Map(this.#socket === null ? [] : addresses.map((address) => [address, 0]))
    await old?.close()
    // Announce this node unasked, because members that have backed off ask only rarely.
    this.#answerSoon()
  }

  #asked(packet: LanPacket, from: string): void {
    if (!asksFor(packet, this.#service)) return
    if (this.#unheard.has(from)) this.#unheard.set(from, 0)
    // An IPv6 packet comes from a link-local address, whose zone is the interface that heard it.
    const zone = /%\D.*/.exec(from)?.[0] ?? ''
    for (const address of from.includes(':') ? this.#unheard.keys() : []) {
      if (address.endsWith(zone)) this.#unheard.set(address, 0)
    }
    this.#answerSoon()
  }

  #received(packet: LanPacket, from: string): void {
    for (const answer of answersIn(packet, this.#service)) {
      if (answer.nodeKey === this.#nodeKey) continue
      // A URL cannot hold a link-local address, so an answer over IPv6 names another. A stranger
      // must not lead this node out of the LAN with it.
      const host = from.includes(':') ? (answer.ipv6 ?? '') : from
      if (!isHostIPv4(host) && !this.#isOnLink(host)) continue
      if (answer.dhtPort !== null) this.#options.onDhtNode?.(from, answer.dhtPort)
      const url = urlOf({ host, port: answer.port }, answer.tls ? 'wss' : 'ws')
      const { nodeKey, proof } = answer
      const secret = this.#self?.secret
      const isProved =
        proof !== undefined && secret !== undefined && isLanProof(proof, secret, nodeKey)
      this.#events?.hint({ nodeKey, url, source: 'lan', ...(isProved && { isProved }) })
    }
  }

  #flooded(): boolean {
    const nowMs = performance.now()
    if (nowMs - this.#secondStartMs >= 1000) {
      this.#secondStartMs = nowMs
      this.#packets = 0
    }
    return ++this.#packets > PACKETS_PER_SECOND_MAX * this.#unheard.size
  }

  /** Answers on every interface, because a socket does not tell on which one a question came. */
  #answerSoon(): void {
    const self = this.#self
    if (this.#answerTimer !== undefined || this.#pace.closed || !self?.port) return
    const waitMs = Math.max(0, this.#answeredMs + ANSWER_GAP_MS - performance.now())
    this.#answerTimer = setTimeout(() => {
      this.#answerTimer = undefined
      const tls = self.urls[0]?.startsWith('wss:') === true
      const proof = self.secret && { proof: lanProof(self.secret, this.#nodeKey) }
      const dht = this.#options.dhtAddress?.() ?? null
      for (const address of this.#unheard.keys()) {
        this.#answeredMs = performance.now()
        // Others look for the DHT node at the sender's address, so name its port only where it is
        // bound to this address.
        const dhtPort = dht?.host === address ? dht.port : null
        const ipv6 = /^(.*)%/.exec(address)?.[1]
        const answer = {
          nodeKey: this.#nodeKey,
          ...proof,
          port: self.port,
          dhtPort,
          tls,
          ...(ipv6 && { ipv6 }),
        }
        this.#socket?.send('respond', address, answerOf(this.#service, answer))
      }
    }, waitMs)
  }

  async close(): Promise<void> {
    this.#stopMonitor()
    this.#pace.close()
    clearTimeout(this.#answerTimer)
    await this.#loop
  }
}
