/**
 * A UDX stream for Bun and Deno, which cannot load udx-native. It has the part of that package's
 * interface that HyperDHT uses: no unordered messages, no relaying, and no search for a larger MTU.
 */
import { Duplex } from 'node:stream'
import {
  DATA_BYTES_MAX,
  FLAGS,
  HEADER_BYTES,
  type Packet,
  seqDistance,
  writeHeader,
} from './packet.ts'
import { Receiver, WINDOW_BYTES } from './receiver.ts'
import { type Outgoing, Sender } from './sender.ts'

/**
 * A writer waits while more than this many bytes are queued, so that what it sends next does not
 * queue behind much.
 */
const QUEUED_BYTES_MAX = 64 * 1024
/** Full packets share one acknowledgement and one delivery, for at most the time libudx allows. */
const GATHERING = { ms: 2, bytes: 32 * 1024 }

export interface StreamSocket {
  transmit(bytes: Uint8Array, port: number, host: string): void
  addStream(stream: UdxStream): void
  removeStream(stream: UdxStream): void
}

/** Called for a packet from another socket than the stream's, and returns true to drop it. */
export type Firewall = (socket: StreamSocket, port: number, host: string) => boolean
type Done = (error?: Error | null) => void

export class UdxStream extends Duplex {
  readonly id: number
  socket: StreamSocket | null = null
  remoteId = 0
  remoteHost = ''
  remotePort = 0
  readonly #firewall: Firewall
  readonly #receiver = new Receiver()
  readonly #sender = new Sender((packet) => this.#transmit(packet))
  #onRoom: Done | null = null
  readonly #flushes: ((isFlushed: boolean) => void)[] = []
  #owesAck = false
  #announcedBytes = WINDOW_BYTES
  #hasPushedEnd = false
  #isReset = false
  #isDue = false
  #timer: ReturnType<typeof setTimeout> | undefined
  #timerMs = Number.POSITIVE_INFINITY

  constructor(id: number, firewall: Firewall) {
    super()
    this.id = id
    this.#firewall = firewall
  }

  get connected(): boolean {
    return this.socket !== null
  }

  connect(socket: StreamSocket, remoteId: number, port: number, host: string): void {
    if (this.destroyed) return
    void this.changeRemote(socket, remoteId, port, host)
    this.emit('connect')
  }

  /** What is in flight on the old path is repeated on the new one, if it is lost. */
  async changeRemote(
    socket: StreamSocket,
    remoteId: number,
    port: number,
    host: string,
  ): Promise<void> {
    if (this.destroyed) return
    if (socket !== this.socket) this.socket?.removeStream(this)
    this.socket = socket
    this.remoteId = remoteId
    this.remotePort = port
    this.remoteHost = host
    socket.addStream(this)
    this.#workSoon()
  }

  /** Resolves with true when all that was written is acknowledged, or with false at a destroy. */
  flush(): Promise<boolean> {
    if (this.destroyed) return Promise.resolve(false)
    this.#workSoon()
    return new Promise((resolve) => this.#flushes.push(resolve))
  }

  receive(packet: Packet, socket: StreamSocket, port: number, host: string): void {
    if (this.destroyed || (socket !== this.socket && this.#firewall(socket, port, host))) return
    const receiver = this.#receiver
    const nowMs = performance.now()
    if (packet.flags & FLAGS.destroy) {
      if (seqDistance(packet.seq, receiver.ack) < 0) return
      this.#isReset = true
      this.#deliver()
      return void this.destroy(streamError('ECONNRESET', 'the other end has reset the stream'))
    }
    const hadGap = receiver.hasGap
    if (packet.flags & (FLAGS.data | FLAGS.end)) receiver.accept(packet, this.readableLength)
    if (packet.flags & (FLAGS.data | FLAGS.end | FLAGS.heartbeat)) this.#owesAck = true
    this.#sender.acknowledged(nowMs, packet)
    const isBulk = packet.data.length >= DATA_BYTES_MAX && hadGap === receiver.hasGap
    if (isBulk && receiver.readyBytes < GATHERING.bytes) this.#workBy(nowMs + GATHERING.ms)
    else this.#workSoon()
  }

  override _read(): void {
    if (this.#announcedBytes >= WINDOW_BYTES / 2) return
    this.#owesAck = true
    this.#workSoon()
  }

  override _writev(parts: { chunk: Uint8Array }[], done: Done): void {
    for (const { chunk } of parts) this.#sender.write(chunk)
    this.#onRoom = done
    this.#send()
  }

  override _final(done: Done): void {
    this.#sender.end()
    this.#flushes.push(() => done())
    this.#send()
  }

  override _destroy(error: Error | null, done: Done): void {
    const hasEnded = this.writableFinished && this.#receiver.hasEnded
    if (!hasEnded && !this.#isReset) this.#signal(FLAGS.destroy)
    clearTimeout(this.#timer)
    for (const resolve of this.#flushes.splice(0)) resolve(false)
    this.socket?.removeStream(this)
    this.socket = null
    done(error)
  }

  /** The packets of one turn of the event loop are handled together. */
  #workSoon(): void {
    if (this.#isDue) return
    this.#isDue = true
    setImmediate(() => {
      this.#isDue = false
      this.#work()
    })
  }

  /** A timer that is set for an earlier time stays, because a needless round of work is cheap. */
  #workBy(atMs: number): void {
    if (atMs >= this.#timerMs || this.destroyed) return
    clearTimeout(this.#timer)
    this.#timerMs = atMs
    const work = (): void => {
      this.#timerMs = Number.POSITIVE_INFINITY
      this.#work()
    }
    this.#timer = setTimeout(work, Math.max(1, Math.ceil(atMs - performance.now())))
  }

  #work(): void {
    // The reader may answer at once, and its packets then carry the acknowledgement.
    this.#deliver()
    this.#send()
    if (!this.connected) return
    if (this.#owesAck) {
      const sacks = this.#receiver.sacks()
      this.#signal(sacks.length > 0 ? FLAGS.sack : 0, sacks)
    }
    // The end is read only after it is acknowledged, because the stream may close then.
    if (!this.#receiver.hasEnded || this.#hasPushedEnd) return
    this.#hasPushedEnd = true
    this.push(null)
  }

  #deliver(): void {
    const data = this.destroyed ? null : this.#receiver.take()
    if (data !== null) this.push(data)
  }

  #send(): void {
    if (!this.connected) return
    const sender = this.#sender
    this.#workBy(sender.send(performance.now()))
    if (sender.hasTimedOut)
      return void this.destroy(streamError('ETIMEDOUT', 'the other end acknowledges nothing'))
    const onRoom = this.#onRoom
    if (onRoom !== null && sender.queuedBytes < QUEUED_BYTES_MAX) {
      this.#onRoom = null
      onRoom()
    }
    if (sender.isFlushed) for (const resolve of this.#flushes.splice(0)) resolve(true)
  }

  /** Sends a packet that has no data, and is never repeated. */
  #signal(flags: number, sacks: readonly number[] = []): void {
    const bytes = Buffer.allocUnsafe(HEADER_BYTES + 4 * sacks.length)
    for (const [at, edge] of sacks.entries()) bytes.writeUInt32LE(edge, HEADER_BYTES + 4 * at)
    this.#transmit({ seq: this.#sender.seq, flags, bytes })
    this.#owesAck = false
  }

  #transmit({ seq, flags, bytes }: Outgoing): void {
    const { ack, hasGap, readyBytes } = this.#receiver
    const windowBytes = Math.max(0, WINDOW_BYTES - this.readableLength - readyBytes)
    this.#announcedBytes = windowBytes
    if (!hasGap) this.#owesAck = false
    writeHeader(bytes, { flags, streamId: this.remoteId, windowBytes, seq, ack })
    this.socket?.transmit(bytes, this.remotePort, this.remoteHost)
  }
}

function streamError(code: string, message: string): Error {
  return Object.assign(new Error(message), { code })
}
