/**
 * The relayed carrier: learns from each neighbour (a node with a link that is not relayed) to which
 * nodes it relays, opens circuits to them, and accepts circuits. It must never believe a relay:
 * Noise and the topic proof run from end to end, as over TCP.
 */
import type { Channel } from '../../../protocol/secure/channel.ts'
import type { KeyedNetwork, KeyedNetworkEvents, Network } from '../carriers/network.ts'
import { Circuit } from './circuit.ts'
import {
  type CircuitFrame,
  type CircuitMessage,
  NEIGHBOURS_MAX,
  type Neighbours,
  refusalOf,
  signal,
} from './relay-frames.ts'

export interface RelayedNetworkOptions extends Pick<Network, 'clock' | 'secure'> {
  readonly neighbours: Neighbours
  /** Returns the round-trip time of the link to a neighbour. */
  readonly rttMs: (nodeKey: string) => number | null
  readonly register: (network: KeyedNetwork) => KeyedNetworkEvents
}

/**
 * The delay before a circuit is opened. Where a better carrier works, it usually wins within this
 * time.
 */
const HEAD_START_MS = 250
/** How long other relays have to confirm that a node is gone. */
const CONFIRM_MS = 250
const CIRCUITS_PER_RELAY_MAX = 2 * NEIGHBOURS_MAX

type Address = Pick<CircuitFrame, 'peerKey' | 'circuitId' | 'isOpener'>

/** What this node knows of one relay. */
interface Route {
  /**
   * The nodes that it offers to relay to, each with the id of the last circuit that was opened to
   * it through this relay, or 0.
   */
  offers: Map<string, number>
  readonly circuits: Map<string, Circuit>
}

export class RelayedNetwork implements KeyedNetwork {
  readonly carrier = 'relayed'
  readonly #options: RelayedNetworkOptions
  readonly #events: KeyedNetworkEvents
  readonly #routes = new Map<string, Route>()
  readonly #relays = new WeakMap<Channel, string>()
  /**
   * Circuits that their relay has reported closed, while another relay still offers the far end.
   * They wait up to CONFIRM_MS (see `#closed`).
   */
  readonly #unconfirmed = new Map<Circuit, { peerKey: string; relayKey: string }>()
  #circuitId = 0

  constructor(options: RelayedNetworkOptions) {
    this.#options = options
    this.#events = options.register(this)
  }

  relayOf(channel: Channel): string | null {
    return this.#relays.get(channel) ?? null
  }

  connect(peerKey: string, connected: (channel: Channel | null) => void): () => void {
    const cancel = this.#options.clock.later(0, () => connected(this.#open(peerKey)))
    return () => {
      cancel()
      connected(null)
    }
  }

  async close(): Promise<void> {
    for (const relayKey of [...this.#routes.keys()]) this.linkLost(relayKey, true)
  }

  offered(relayKey: string, nodeKeys: readonly string[]): void {
    const route = this.#routeOf(relayKey)
    const before = route.offers
    route.offers = new Map(nodeKeys.map((nodeKey) => [nodeKey, before.get(nodeKey) ?? 0]))
    for (const nodeKey of route.offers.keys()) {
      if (!before.has(nodeKey)) this.#events.offer(nodeKey, HEAD_START_MS)
    }
    for (const nodeKey of before.keys()) {
      if (this.#relaysTo(nodeKey).length === 0) this.#events.withdraw(nodeKey)
    }
    for (const [circuit, closed] of this.#unconfirmed) {
      if (this.#isGone(closed)) circuit.lose(null)
    }
  }

  receive(relayKey: string, frame: CircuitFrame): void {
    const { peerKey, circuitId, event } = frame
    const address = { peerKey, circuitId, isOpener: !frame.isOpener }
    const { circuits } = this.#routeOf(relayKey)
    const circuit = circuits.get(idOf(address))
    if (circuit === undefined) {
      if (event === 'open' && frame.isOpener && circuits.size < CIRCUITS_PER_RELAY_MAX) {
        return this.#events.accept(this.#add(relayKey, address))
      }
      const refusal = refusalOf(frame)
      if (refusal !== null) this.#options.neighbours.send(relayKey, refusal)
    } else if (this.#unconfirmed.has(circuit)) {
      // Frames after `close` are ignored. The relay answers this end's late frames with `break`,
      // which would end the circuit before the other relays can confirm that the peer is gone.
      return
    } else if (event === 'data') circuit.received(frame.body)
    else if (event === 'credit') circuit.credited(frame.creditBytes)
    else if (event === 'close') this.#closed(circuit, { peerKey, relayKey })
    else if (event === 'break') circuit.lose('the relay has ended the circuit')
    else circuit.break('the circuit was opened twice')
  }

  /**
   * Breaks the circuits through this relay, whose frames may be lost. `isLast` means that no link
   * to it remains.
   */
  linkLost(relayKey: string, isLast: boolean): void {
    const route = this.#routes.get(relayKey)
    if (route === undefined) return
    for (const circuit of route.circuits.values()) circuit.break('the link to the relay was lost')
    if (!isLast) return
    this.offered(relayKey, [])
    this.#routes.delete(relayKey)
  }

  /**
   * Handles a relay's `close` frame. A normally closed link to the leader starts an election, so
   * the circuit ends normally only if all other relays stop offering the peer within CONFIRM_MS.
   * Example: the relay n3 reports that the leader n1 has closed its link. If n4 goes on offering
   * n1, only the connection between n1 and n3 has failed, and the circuit ends with an error, as if
   * the relay were lost.
   */
  #closed(circuit: Circuit, closed: { peerKey: string; relayKey: string }): void {
    if (this.#isGone(closed)) return circuit.lose(null)
    this.#unconfirmed.set(circuit, closed)
    this.#options.clock.later(CONFIRM_MS, () => circuit.lose('the relay has lost the node'))
  }

  #isGone({ peerKey, relayKey }: { peerKey: string; relayKey: string }): boolean {
    return this.#relaysTo(peerKey).every((other) => other === relayKey)
  }

  #relaysTo(peerKey: string): string[] {
    return [...this.#routes].flatMap(([relayKey, { offers }]) =>
      offers.has(peerKey) ? [relayKey] : [],
    )
  }

  /**
   * Tries relays round-robin, so that one that drops everything cannot keep two nodes apart. Among
   * untried ones, members and then low latency win.
   */
  #open(peerKey: string): Channel | null {
    const { neighbours, rttMs } = this.#options
    const lastTry = (relayKey: string): number => this.#routeOf(relayKey).offers.get(peerKey) ?? 0
    const [relayKey] = this.#relaysTo(peerKey)
      .filter((one) => neighbours.has(one))
      .sort(
        (a, b) =>
          lastTry(a) - lastTry(b) ||
          Number(neighbours.isMember(b)) - Number(neighbours.isMember(a)) ||
          (rttMs(a) ?? 0) - (rttMs(b) ?? 0),
      )
    if (relayKey === undefined) return null
    this.#circuitId = (this.#circuitId + 1) >>> 0
    this.#routeOf(relayKey).offers.set(peerKey, this.#circuitId)
    const address = { peerKey, circuitId: this.#circuitId, isOpener: true }
    return this.#send(relayKey, address, signal('open')) ? this.#add(relayKey, address) : null
  }

  #add(relayKey: string, address: Address): Channel {
    const { circuits } = this.#routeOf(relayKey)
    const circuit: Circuit = new Circuit({
      clock: this.#options.clock,
      send: (message) => this.#send(relayKey, address, message),
      ended: () => {
        circuits.delete(idOf(address))
        this.#unconfirmed.delete(circuit)
      },
    })
    circuits.set(idOf(address), circuit)
    const channel = this.#options.secure(circuit, address.isOpener)
    this.#relays.set(channel, relayKey)
    return channel
  }

  #send(relayKey: string, address: Address, message: CircuitMessage): boolean {
    return this.#options.neighbours.send(relayKey, { type: 'toRelay', ...address, ...message })
  }

  #routeOf(relayKey: string): Route {
    const route = this.#routes.get(relayKey) ?? { offers: new Map(), circuits: new Map() }
    this.#routes.set(relayKey, route)
    return route
  }
}

function idOf({ peerKey, circuitId, isOpener }: Address): string {
  return `${peerKey} ${circuitId} ${isOpener}`
}
