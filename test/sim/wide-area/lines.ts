/**
 * Machines with slow uplinks, in virtual time, under the transport of production. The simulator's
 * own network carries whole frames and has no bandwidth. Here bytes travel in packets, as over TCP:
 * a socket accepts megabytes at once, the sockets of a machine share its uplink, and a lost packet
 * holds up all that follow it.
 */
import { EventEmitter } from 'node:events'
import type { Dice } from '../../../node/testing/dice.ts'
import type { EndpointOwner } from '../../../node/testing/sim-transport.ts'
import type { Timeline } from '../../../node/testing/timeline.ts'
import type { Network } from '../../../node/transport/carriers/network.ts'
import type { Clock } from '../../../node/transport/clock.ts'
import { PeerTransport } from '../../../node/transport/peer-transport.ts'
import type { ByteStream } from '../../../protocol/secure/noise-channel.ts'
import { believeTopic, PlainChannel } from '../../support/network/plain-channel.ts'

export interface LineQuality {
  readonly rttMs: number
  readonly jitterMs: number
  readonly lossPpm: number
  readonly uplinkBytesPerSecond: number
  /** The machines that share a LAN. Packets between them take no time to travel. */
  readonly lan?: readonly number[]
  /** Whether a dial from one machine to another gets through. */
  readonly reaches: (from: number, to: number) => boolean
}

const PACKET_BYTES = 1448
/** Linux's largest send buffer. */
const SOCKET_BYTES = 4 * 1024 * 1024
/**
 * Linux waits this much longer than a round trip before it repeats a packet that no later one has
 * shown to be lost.
 */
const RETRANSMIT_MS = 200

export class Lines {
  readonly timeline: Timeline
  readonly #dice: Dice
  readonly #quality: LineQuality
  readonly #hosts: { owner: EndpointOwner; transport: PeerTransport; uplink: Uplink }[] = []
  #channels = 0

  constructor(timeline: Timeline, dice: Dice, quality: LineQuality) {
    this.timeline = timeline
    this.#dice = dice
    this.#quality = quality
  }

  /**
   * Each machine starts once, in the order of their places, and gets the addresses of the earlier
   * ones.
   */
  createTransport(owner: EndpointOwner): PeerTransport {
    const { timeline } = this
    const { hello, index } = owner
    const later: Clock['later'] = (delayMs, run) => {
      const event = timeline.after(Math.ceil(delayMs * 1000), run, owner)
      return () => {
        event.run = null
      }
    }
    const secure = (bytes: ByteStream, nodeKey = hello.nodeKey): PlainChannel =>
      new PlainChannel(bytes, nodeKey, this.#channels++)
    const uplink = new Uplink(timeline, this.#quality.uplinkBytesPerSecond)
    const network: Network = {
      clock: { nowMs: () => timeline.nowMs, later, soon: (run) => void later(0, run) },
      makeProof: believeTopic,
      secure: (bytes) => secure(bytes),
      connect: ({ url }, connected) =>
        later(2 * this.#quality.rttMs, () => {
          const to = this.#hosts.find((host) => host.owner.hello.urls.includes(url))
          if (to === undefined || !this.#quality.reaches(index, to.owner.index))
            return connected(null)
          const near = new Socket(this, uplink)
          const far = new Socket(this, to.uplink)
          near.isOnLan = far.isOnLan = [index, to.owner.index].every((one) =>
            this.#quality.lan?.includes(one),
          )
          near.other = far
          far.other = near
          to.transport.accept(secure(far, to.owner.nodeKey))
          connected(secure(near))
        }),
      close: async () => {},
    }
    const publicKey = Buffer.from(hello.nodeKey, 'hex')
    const transport = new PeerTransport(
      {
        ...hello,
        keyPair: { publicKey, secretKey: publicKey },
        capability: new Uint8Array(32),
        urls: () => hello.urls,
        random: () => this.#dice.below(1000) / 1000,
      },
      network,
    )
    for (const host of this.#hosts) {
      const { nodeKey, urls } = host.owner.hello
      transport.hint({ nodeKey, url: urls[0] as string, source: 'dht' })
      host.transport.hint({ nodeKey: hello.nodeKey, url: hello.urls[0] as string, source: 'dht' })
    }
    this.#hosts.push({ owner, transport, uplink })
    return transport
  }

  /** `isLast`: no packet follows it now. */
  travelUs(isLast: boolean): number {
    const { rttMs, jitterMs, lossPpm } = this.#quality
    let travelMs = rttMs / 2 + this.#dice.between(0, 2 * jitterMs) - jitterMs
    while (this.#dice.chance(lossPpm)) travelMs += rttMs + (isLast ? RETRANSMIT_MS : 0)
    return travelMs * 1000
  }
}

/** Sends one packet of each waiting socket in turn. */
class Uplink {
  readonly #timeline: Timeline
  readonly #bytesPerSecond: number
  readonly #waiting = new Set<Socket>()
  #isBusy = false

  constructor(timeline: Timeline, bytesPerSecond: number) {
    this.#timeline = timeline
    this.#bytesPerSecond = bytesPerSecond
  }

  want(socket: Socket): void {
    this.#waiting.add(socket)
    if (this.#isBusy) return
    this.#isBusy = true
    this.#timeline.after(0, this.#next)
  }

  readonly #next = (): void => {
    const [socket] = this.#waiting
    this.#isBusy = socket !== undefined
    if (socket === undefined) return
    this.#waiting.delete(socket)
    const bytes = socket.sendPacket()
    this.#timeline.after(Math.ceil((bytes * 1_000_000) / this.#bytesPerSecond), this.#next)
  }
}

class Socket extends EventEmitter implements ByteStream {
  other: Socket = this
  isOnLan = false
  readonly #lines: Lines
  readonly #uplink: Uplink
  #packets: Buffer[] = []
  #unsentBytes = 0
  #arrivalUs = 0
  #isClosed = false

  constructor(lines: Lines, uplink: Uplink) {
    super()
    this.#lines = lines
    this.#uplink = uplink
  }

  get writableLength(): number {
    return Math.max(0, this.#unsentBytes - SOCKET_BYTES)
  }

  write(chunk: Buffer): boolean {
    for (let at = 0; at < chunk.length; at += PACKET_BYTES) {
      this.#packets.push(chunk.subarray(at, at + PACKET_BYTES))
    }
    this.#unsentBytes += chunk.length
    this.#uplink.want(this)
    return this.writableLength === 0
  }

  /** Returns its bytes. */
  sendPacket(): number {
    const packet = this.#packets.shift()
    if (packet === undefined) return 0
    const wasFull = this.writableLength > 0
    this.#unsentBytes -= packet.length
    this.#tell('data', packet)
    if (this.#packets.length > 0) this.#uplink.want(this)
    if (wasFull && this.writableLength === 0) this.emit('drain')
    return packet.length
  }

  pause(): void {}

  resume(): void {}

  end(): void {
    this.destroy()
  }

  destroy(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#packets = []
    this.#tell('close')
  }

  #tell(event: 'data' | 'close', packet?: Buffer): void {
    const { timeline } = this.#lines
    const travelUs = this.isOnLan ? 0 : this.#lines.travelUs(this.#packets.length === 0)
    this.#arrivalUs = Math.max(this.#arrivalUs, timeline.nowUs + travelUs)
    timeline.after(this.#arrivalUs - timeline.nowUs, () => this.other.emit(event, packet))
  }
}
