/**
 * Discovery on the local network by multicast DNS, with no address known: one socket per own IPv4
 * interface. It finds WebSocket endpoints and the DHT nodes of the others. A node whose listener is
 * on loopback sends nothing: no other machine could reach it, and local.ts finds the nodes of this
 * machine.
 */
import { createSocket, type Socket } from 'node:dgram'
import b4a from 'b4a'
import {
  type Endpoint,
  isHostIPv4,
  isLoopback,
  isWildcard,
  monitorAddresses,
  ownIPv4,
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
import { Pace } from './pace.ts'

const PACE = { eagerMs: 1000, quietMsMin: 30_000, quietMsMax: 5 * 60_000 }
/**
 * The pause after each of the first two questions. Members answer within milliseconds; the second
 * question covers a lost packet.
 */
const SWEEP_PAUSE_MS = 400
/** The minimum time between answers. One multicast answer serves all nodes that have just asked. */
const ANSWER_GAP_MS = 250
/** The limit of packets handled per second and socket, against floods. */
const PACKETS_PER_SECOND_MAX = 200
/**
 * A socket normally hears its own questions by multicast loopback. After this many unheard in a row
 * it is reopened, to rejoin the multicast group.
 */
const UNANSWERED_MAX = 4

export interface LanOptions {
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

/** What this file uses of a multicast-dns instance. */
interface Mdns {
  on(event: 'query' | 'response', listener: (packet: LanPacket, from: Sender) => void): void
  on(event: 'error' | 'warning', listener: (error: Error) => void): void
  query(questions: unknown, done?: (error: Error | null) => void): void
  respond(answer: unknown, done?: (error: Error | null) => void): void
  destroy(done?: () => void): void
}

interface Sender {
  readonly address: string
}

type OpenMdns = (options: Record<string, unknown>) => Mdns

interface LanSocket {
  readonly address: string
  readonly mdns: Mdns
  failed: boolean
  /**
   * The number of questions sent since a question for this service was last heard on this socket.
   */
  unansweredQuestions: number
  answeredMs: number
  answerTimer: ReturnType<typeof setTimeout> | null
  secondStartMs: number
  packets: number
}

export class LanDiscovery implements Discovery {
  readonly name = 'lan'
  readonly #options: LanOptions
  readonly #pace = new Pace(PACE)
  /** The sockets, by the address of their interface. */
  readonly #sockets = new Map<string, LanSocket>()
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
    this.#events = events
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
    for (const socket of this.#sockets.values()) this.#answerSoon(socket)
    this.#pace.wake()
  }

  async #run(self: Announcement): Promise<void> {
    const { default: open } = await import('multicast-dns')
    this.#ask(open as unknown as OpenMdns, self)
    await this.#pace.pause(SWEEP_PAUSE_MS)
    this.#ask(open as unknown as OpenMdns, self)
    await this.#pace.pause(SWEEP_PAUSE_MS)
    this.#events?.swept()
    while (!this.#pace.closed) {
      await this.#pace.wait()
      this.#ask(open as unknown as OpenMdns, self)
    }
  }

  #ask(open: OpenMdns, self: Announcement): void {
    if (this.#pace.closed) return
    const wanted = new Set(isWildcard(self.host) ? ownIPv4() : [self.host].filter(isHostIPv4))
    if (wanted.size === 0)
      this.#events?.warning('lan-no-network', 'no IPv4 interface but loopback yet')
    for (const [address, socket] of this.#sockets) {
      if (!socket.failed && socket.unansweredQuestions >= UNANSWERED_MAX) {
        // When a network is connected again, the address is back, but the socket is no longer in
        // the multicast group.
        this.#events?.warning('lan-deaf', `own multicast on ${address} is not heard; joining again`)
      }
      if (!wanted.has(address) || socket.failed || socket.unansweredQuestions >= UNANSWERED_MAX)
        this.#drop(address, socket)
    }
    for (const address of wanted) {
      const isNew = !this.#sockets.has(address)
      const socket = this.#sockets.get(address) ?? this.#open(open, address)
      socket.unansweredQuestions++
      socket.mdns.query(questionFor(this.#service), (error) => this.#sent(address, error))
      // Announce this node unasked on a new socket, because members that have backed off ask only
      // rarely.
      if (isNew) this.#answerSoon(socket)
    }
  }

  #open(open: OpenMdns, address: string): LanSocket {
    const mdns = open({ interface: address, bind: '0.0.0.0', socket: exclusiveSocket() })
    const socket: LanSocket = {
      address,
      mdns,
      failed: false,
      unansweredQuestions: 0,
      answeredMs: Number.NEGATIVE_INFINITY,
      answerTimer: null,
      secondStartMs: 0,
      packets: 0,
    }
    this.#sockets.set(address, socket)
    mdns.on('error', (error) => {
      socket.failed = true
      this.#events?.warning('lan-failed', `multicast DNS on ${address}: ${error.message}`)
    })
    // Ignore warnings. They mean a stranger's malformed packet, or a failure to join the multicast
    // group, which multicast-dns retries itself.
    mdns.on('warning', () => {})
    mdns.on('query', (packet) => {
      if (this.#flooded(socket) || !asksFor(packet, this.#service)) return
      socket.unansweredQuestions = 0
      this.#answerSoon(socket)
    })
    mdns.on('response', (packet, from) => {
      if (!this.#flooded(socket)) this.#received(packet, from)
    })
    return socket
  }

  #received(packet: LanPacket, from: Sender): void {
    if (!isHostIPv4(from.address)) return
    for (const answer of answersIn(packet, this.#service)) {
      if (answer.nodeKey === this.#nodeKey) continue
      if (answer.dhtPort !== null) this.#options.onDhtNode?.(from.address, answer.dhtPort)
      const url = urlOf({ host: from.address, port: answer.port }, answer.tls ? 'wss' : 'ws')
      this.#events?.hint({ nodeKey: answer.nodeKey, url, source: 'lan' })
    }
  }

  #flooded(socket: LanSocket): boolean {
    const nowMs = performance.now()
    if (nowMs - socket.secondStartMs >= 1000) {
      socket.secondStartMs = nowMs
      socket.packets = 0
    }
    return ++socket.packets > PACKETS_PER_SECOND_MAX
  }

  #answerSoon(socket: LanSocket): void {
    if (socket.answerTimer !== null || this.#pace.closed || this.#self?.port === 0) return
    const waitMs = Math.max(0, socket.answeredMs + ANSWER_GAP_MS - performance.now())
    socket.answerTimer = setTimeout(() => {
      socket.answerTimer = null
      socket.answeredMs = performance.now()
      const self = this.#self
      if (self === null || socket.failed) return
      const tls = self.urls[0]?.startsWith('wss:') === true
      // Others look for the DHT node at the sender's address, so name its port only where it is
      // bound to this address.
      const dht = this.#options.dhtAddress?.() ?? null
      const dhtPort = dht?.host === socket.address ? dht.port : null
      const { port } = self
      socket.mdns.respond(answerOf(this.#service, { nodeKey: this.#nodeKey, port, dhtPort, tls }))
    }, waitMs)
  }

  #sent(address: string, error: Error | null): void {
    if (error === null || error === undefined) return
    this.#events?.warning('lan-failed', `multicast DNS on ${address}: ${error.message}`)
  }

  #drop(address: string, socket: LanSocket): Promise<void> {
    this.#sockets.delete(address)
    if (socket.answerTimer !== null) clearTimeout(socket.answerTimer)
    return new Promise((resolve) => {
      try {
        socket.mdns.destroy(resolve)
      } catch {
        // A socket that could not be bound is closed already.
        resolve()
      }
    })
  }

  async close(): Promise<void> {
    this.#stopMonitor()
    this.#pace.close()
    await Promise.all([...this.#sockets].map(([address, socket]) => this.#drop(address, socket)))
    await this.#loop
  }
}

/**
 * Creates a socket that binds exclusively, for which multicast-dns has no option. Otherwise the
 * workers of node:cluster would share one socket, and each packet would reach only one of them.
 * Other processes can still bind the port.
 */
function exclusiveSocket(): Socket {
  const socket = createSocket({ type: 'udp4', reuseAddr: true })
  const bind = socket.bind.bind(socket)
  return Object.assign(socket, {
    bind: (port: number, address: string, done: () => void) =>
      bind({ port, address, exclusive: true }, done),
  })
}
