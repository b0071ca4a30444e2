/**
 * Hosts behind routers, under the transport of production: its dialers, link table, relay and
 * circuits run as they are, over simulated byte streams. Only Noise and the topic proof are left
 * out.
 */
import { EventEmitter } from 'node:events'
import type { Dice } from '../../../node/testing/dice.ts'
import type { SimProcess } from '../../../node/testing/sim-machine.ts'
import type { Timeline } from '../../../node/testing/timeline.ts'
import type { KeyedNetworkEvents } from '../../../node/transport/carriers/network.ts'
import type { Clock } from '../../../node/transport/clock.ts'
import { PeerTransport } from '../../../node/transport/peer-transport.ts'
import type { Carrier } from '../../../protocol/carriers.ts'
import type { Channel } from '../../../protocol/secure/channel.ts'
import type { ByteStream } from '../../../protocol/secure/noise-channel.ts'
import { believeTopic, PlainChannel } from '../../support/network/plain-channel.ts'

/** Of every home. */
const PRIVATE_URL = 'ws://192.168.1.2:7700'
const DIAL_MS = 4000
const DISCOVERY_MS = 1000

export interface Host {
  /** It can be dialled: it has no router, or the router forwards its port. */
  isOpen: boolean
  /** Its router can be punched, and its runtime has UDP. */
  punches: boolean
  isCut: boolean
  /** From the host to the backbone. */
  readonly delayUs: number
  /** Of each of its connections, in each direction. Absent: no limit. */
  bytesPerSecond?: number
}

/** Takes the place of the fixed addresses and of the DHT. */
export interface Addressing {
  urlOf(index: number): string
  /** -1: no host. */
  hostAt(url: string, from: number): number
  discover(process: SimProcess, transport: PeerTransport): void
}

interface Station {
  readonly process: SimProcess
  readonly transport: PeerTransport
  readonly punched: KeyedNetworkEvents
}

type Carry = (from: Socket, arrive: () => void, bytes?: number) => void

/** One end of a connection. */
class Socket extends EventEmitter implements ByteStream {
  readonly writableLength = 0
  readonly process: SimProcess
  readonly carrier: Carrier
  other: Socket = this
  /** Nothing that it sends arrives any more. */
  isDead = false
  /** When what it has sent last arrives. */
  arrivalUs = 0
  readonly #carry: Carry

  constructor(process: SimProcess, carrier: Carrier, carry: Carry) {
    super()
    this.process = process
    this.carrier = carrier
    this.#carry = carry
  }

  write(chunk: Buffer): boolean {
    if (this.process.isAlive) this.#carry(this, () => this.other.emit('data', chunk), chunk.length)
    return true
  }

  pause(): void {}

  resume(): void {}

  end(): void {
    this.destroy()
  }

  destroy(): void {
    this.#carry(this, () => this.other.emit('close'))
    this.isDead = true
  }
}

export class NatNetwork {
  readonly hosts: readonly Host[]
  /** Two nodes have a new connection. */
  onConnection = (_from: SimProcess, _to: SimProcess): void => {}
  readonly #timeline: Timeline
  readonly #dice: Dice
  readonly #addressing: Addressing | undefined
  readonly #stations = new Map<number, Station>()
  #sockets: Socket[] = []
  #nonce = 0

  constructor(timeline: Timeline, dice: Dice, hosts: readonly Host[], addressing?: Addressing) {
    this.#addressing = addressing
    this.#timeline = timeline
    this.#dice = dice
    this.hosts = hosts
  }

  /** The best carrier between two hosts, given a relay. */
  carrierBetween(a: number, b: number): Carrier {
    if (this.#host(a).isOpen || this.#host(b).isOpen) return 'direct'
    return this.#canPunch(a, b) ? 'punched' : 'relayed'
  }

  transportOf(index: number): PeerTransport | undefined {
    return this.#stations.get(index)?.transport
  }

  /**
   * The router has forgotten its mappings, as after a change of address: the host's connections are
   * silent.
   */
  forget(index: number): void {
    for (const socket of this.#sockets) {
      if (socket.process.index === index) socket.isDead = socket.other.isDead = true
    }
  }

  createTransport(process: SimProcess): PeerTransport {
    const { index, nodeKey, hello } = process
    const clock: Clock = {
      nowMs: () => this.#timeline.nowMs,
      later: (delayMs, run) => {
        const event = process.later(Math.ceil(delayMs * 1000), run)
        return () => {
          event.run = null
        }
      },
      soon: (run) => void process.later(0, run),
    }
    const close = async (): Promise<void> => {}
    const transport = new PeerTransport(
      {
        ...hello,
        keyPair: { publicKey: Buffer.from(nodeKey, 'hex'), secretKey: new Uint8Array(64) },
        capability: new Uint8Array(32),
        urls: () => [
          this.#addressing?.urlOf(index) ?? (this.#host(index).isOpen ? urlOf(index) : PRIVATE_URL),
        ],
        random: () => this.#dice.next() / 2 ** 32,
        // Shorter than in production, so that a world need not wait for it.
        limits: { upgradeMsMax: 2000 },
      },
      {
        clock,
        close,
        makeProof: believeTopic,
        secure: (bytes) => new PlainChannel(bytes, nodeKey, this.#nonce++),
        connect: ({ url }, connected) => {
          const isThere = (at: number): boolean => {
            if (this.#addressing !== undefined) return this.#addressing.hostAt(url, index) === at
            return url === PRIVATE_URL ? at === index : url === urlOf(at) && this.#host(at).isOpen
          }
          return this.#dial(process, 'direct', (to) => isThere(to.index), connected)
        },
      },
    )
    const punched = transport.addNetwork({
      carrier: 'punched',
      close,
      connect: (key, connected) => {
        const isThere = (to: SimProcess) => to.nodeKey === key && this.#canPunch(index, to.index)
        return this.#dial(process, 'punched', isThere, connected)
      },
    })
    const station = { process, transport, punched }
    this.#stations.set(index, station)
    process.later(this.#dice.below(DISCOVERY_MS * 1000), () => {
      if (this.#addressing === undefined) this.#discover(station)
      else this.#addressing.discover(process, transport)
    })
    return transport
  }

  /** The kernel closes the TCP connections of a killed process. No one ends its UDP streams. */
  died(index: number, silently: boolean): void {
    this.#stations.delete(index)
    for (const socket of this.#sockets) {
      if (socket.process.index !== index) continue
      if (!silently && socket.carrier === 'direct') socket.destroy()
      socket.isDead = true
    }
  }

  stalled(): void {}

  #host(index: number): Host {
    return this.hosts[index] as Host
  }

  #canPunch(a: number, b: number): boolean {
    return this.#host(a).punches && this.#host(b).punches
  }

  /** Homes that cannot be punched learn of each other only from their neighbours. */
  #discover(station: Station): void {
    const { process, transport, punched } = station
    for (const [index, { process: other }] of this.#stations) {
      const { nodeKey } = other
      if (this.#host(index).isOpen) transport.hint({ nodeKey, url: urlOf(index), source: 'dht' })
      if (this.#canPunch(process.index, index)) punched.offer(nodeKey)
      else punched.withdraw(nodeKey)
    }
    process.later(DISCOVERY_MS * 1000, () => this.#discover(station))
  }

  #dial(
    from: SimProcess,
    carrier: Carrier,
    isThere: (to: SimProcess) => boolean,
    connected: (channel: Channel | null) => void,
  ): () => void {
    from.later(2 * this.#host(from.index).delayUs, () => {
      const to = [...this.#stations.values()].find(({ process }) => isThere(process))
      if (!to?.process.isRunning || this.#isCut(from, to.process)) {
        return void from.later(DIAL_MS * 1000, () => connected(null))
      }
      const carry: Carry = (...sent) => this.#carry(...sent)
      const near = new Socket(from, carrier, carry)
      const far = new Socket(to.process, carrier, carry)
      near.other = far
      far.other = near
      this.#sockets = [...this.#sockets.filter(({ isDead }) => !isDead), near, far]
      const accepted = new PlainChannel(far, to.process.nodeKey, this.#nonce++)
      to.transport.accept(accepted, undefined, carrier)
      connected(new PlainChannel(near, from.nodeKey, this.#nonce++))
      if (from !== to.process) this.onConnection(from, to.process)
    })
    // Only a transport that closes gives up a dial.
    return () => {}
  }

  #isCut(a: SimProcess, b: SimProcess): boolean {
    return a !== b && (this.#host(a.index).isCut || this.#host(b.index).isCut)
  }

  /** In order. A connection that has lost something stays silent. */
  #carry(from: Socket, arrive: () => void, bytes = 0): void {
    const to = from.other.process
    from.isDead ||= this.#isCut(from.process, to)
    if (from.isDead) return
    const { nowUs } = this.#timeline
    const delayUs = this.#host(from.process.index).delayUs + this.#host(to.index).delayUs
    from.arrivalUs = Math.max(from.arrivalUs, nowUs + delayUs + this.#dice.below(delayUs >> 1))
    const speeds = [from.process, to].flatMap(({ index }) => this.#host(index).bytesPerSecond ?? [])
    from.arrivalUs += Math.ceil((1_000_000 * bytes) / Math.min(...speeds))
    to.later(from.arrivalUs - nowUs, arrive)
  }
}

function urlOf(index: number): string {
  return `ws://203.0.113.${index + 1}:7700`
}
