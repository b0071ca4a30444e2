/**
 * Connects relaying to the links: tells each neighbour (a node with a link that is not relayed) to
 * whom this node relays, and hands frames to the relay or to the circuits that end here. It must
 * never run a circuit over a relayed link, or send a frame of relaying to a node whose version does
 * not know such frames.
 */
import type { Channel } from '../../../protocol/secure/channel.ts'
import type { TransportLimits } from '../limits.ts'
import type { LinkTable } from '../links/link-table.ts'
import type { PeerLink } from '../links/peer-link.ts'
import type { LinkDownReason, RelayLoad } from '../transport.ts'
import { Relay } from './relay.ts'
import { NEIGHBOURS_MAX, type Neighbours, type RelayFrame, refusalOf } from './relay-frames.ts'
import { RelayedNetwork, type RelayedNetworkOptions } from './relayed-network.ts'

export interface RelayingOptions
  extends Pick<RelayedNetworkOptions, 'clock' | 'secure' | 'register'> {
  readonly limits: TransportLimits
  readonly table: LinkTable
  readonly isMember: (nodeKey: string) => boolean
}

/** The close reasons after which the peer may have stopped. */
const GONE: ReadonlySet<LinkDownReason> = new Set(['closed-by-peer', 'reset', 'ping-timeout'])

export class Relaying {
  readonly #options: RelayingOptions
  readonly #neighbours: Neighbours
  readonly #relay: Relay
  readonly #network: RelayedNetwork
  /** The list of neighbours that was last sent on each link. */
  readonly #told = new WeakMap<PeerLink, string>()

  constructor(options: RelayingOptions) {
    this.#options = options
    const { table, limits, clock, isMember } = options
    const neighbours: Neighbours = {
      isMember,
      has: (nodeKey) => carriesCircuits(table.linkTo(nodeKey)),
      send: (nodeKey, frame) => {
        const link = table.sendingLinkTo(nodeKey)
        if (link === undefined || !neighbours.has(nodeKey)) return false
        // Circuit data may fill only half of the queue. The rest is reserved for this node's own
        // frames.
        const isData = frame.type !== 'neighbours' && frame.event === 'data'
        return !(isData && link.queuedBytes > limits.queueBytesMax / 2) && link.send([frame])
      },
    }
    this.#neighbours = neighbours
    this.#relay = new Relay({ ...limits, clock, neighbours })
    const rttMs = (nodeKey: string): number | null => table.linkTo(nodeKey)?.rttMs ?? null
    this.#network = new RelayedNetwork({ ...options, neighbours, rttMs })
  }

  get load(): RelayLoad {
    return this.#relay.load
  }

  relayOf(channel: Channel): string | null {
    return this.#network.relayOf(channel)
  }

  receive(link: PeerLink, frame: RelayFrame): void {
    if (!carriesCircuits(link)) return
    const { nodeKey } = link.hello
    if (frame.type === 'neighbours') this.#network.offered(nodeKey, frame.nodeKeys)
    else if (!this.#neighbours.has(nodeKey)) {
      // The peer has moved to this link, but this node still sends over a relayed one, which cannot
      // carry circuits. So the frame is refused.
      const refusal = refusalOf(frame)
      if (refusal !== null) link.send([refusal])
    } else if (frame.type === 'toRelay') this.#relay.receive(nodeKey, frame)
    else this.#network.receive(nodeKey, frame)
  }

  /**
   * Ends the circuits over a link to `nodeKey` that has ended, because frames may be lost with it.
   * `isLast`: no other link to that node remains.
   */
  linkLost(nodeKey: string, reason: LinkDownReason, isLast: boolean): void {
    this.#relay.linkLost(nodeKey, isLast && GONE.has(reason))
    this.#network.linkLost(nodeKey, isLast)
  }

  /**
   * Sends the list of neighbours (at most NEIGHBOURS_MAX, members first) to each one that does not
   * have it yet, unless relaying is off.
   */
  announce(): void {
    const { table, limits, isMember } = this.#options
    if (limits.relayBytesPerSecond === 0) return
    const links = table.shown.filter(carriesCircuits)
    const nodeKeys = links
      .map(({ hello }) => hello.nodeKey)
      .sort((a, b) => Number(isMember(b)) - Number(isMember(a)))
      .slice(0, NEIGHBOURS_MAX)
    const text = nodeKeys.join()
    for (const link of links) {
      if (this.#told.get(link) === text) continue
      const isSent = this.#neighbours.send(link.hello.nodeKey, { type: 'neighbours', nodeKeys })
      if (isSent) this.#told.set(link, text)
    }
  }

  close(): void {
    this.#relay.close()
  }
}

function carriesCircuits(link: PeerLink | undefined): boolean {
  return link !== undefined && link.carrier !== 'relayed'
}
