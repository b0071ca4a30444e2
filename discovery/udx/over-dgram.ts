/**
 * A stand-in for the package udx-native, on node:dgram. Bun and Deno need it, because the native
 * code crashes them. dht-rpc binds synchronously, and node:dgram does not, so its two sockets are
 * bound beforehand. Any other socket holds back what it is to send until it is bound.
 */
import { createSocket, type Socket } from 'node:dgram'
import { EventEmitter, once } from 'node:events'
import { isHostIPv4, ownAddresses } from '../addresses.ts'
import { decodePacket } from './packet.ts'
import { type Firewall, type StreamSocket, UdxStream } from './stream.ts'

const USUAL_TTL = 64
/**
 * Packets wait in this buffer of the kernel while the event loop is busy. Deno leaves that buffer
 * as it is, and allocates this much for each datagram instead.
 */
const RECEIVE_BUFFER_BYTES = 'Deno' in globalThis ? 2048 : 2 ** 20

/**
 * Binds `port` (0: any) for the DHT's own socket and a second one, which dht-rpc asks for as its
 * client socket.
 */
export async function udxOverDgram(host: string, port: number): Promise<UdxOverDgram> {
  const first = await bind(host, port).bound
  try {
    return new UdxOverDgram([first, await bind(host, 0).bound])
  } catch (error) {
    first.close()
    throw error
  }
}

function bind(host: string, port: number): { socket: Socket; bound: Promise<Socket> } {
  const socket = createSocket({
    type: 'udp4',
    recvBufferSize: RECEIVE_BUFFER_BYTES,
    // The look-up answers synchronously, so that a send happens within its call, while the socket
    // still has that send's TTL.
    lookup: (address, _family, found) => found(null, address, 4),
  })
  const bound = once(socket, 'listening').then(() => socket)
  return { socket: socket.bind({ port, address: host, exclusive: true }), bound }
}

export class UdxOverDgram {
  readonly streams = new Map<number, UdxStream>()
  readonly #ready: Socket[]

  constructor(ready: Socket[]) {
    this.#ready = ready
  }

  createSocket(): DatagramSocket {
    return new DatagramSocket(this, this.#ready)
  }

  createStream(id: number, { firewall = () => true }: { firewall?: Firewall } = {}): UdxStream {
    const stream = new UdxStream(id, firewall)
    this.streams.set(id, stream)
    return stream.on('close', () => this.streams.delete(id))
  }

  networkInterfaces(): { name: string; host: string; family: number; internal: boolean }[] {
    return ownAddresses().map(({ interfaceName, address, family }) => {
      return { name: interfaceName, host: address, family, internal: false }
    })
  }

  /** Never reports a change: dht.ts polls the addresses itself and opens new DHT nodes. */
  watchNetworkInterfaces(): EventEmitter & { interfaces: unknown[]; destroy: () => void } {
    return Object.assign(new EventEmitter(), {
      interfaces: this.networkInterfaces(),
      destroy: () => {},
    })
  }

  /** Closes the pre-bound sockets that dht-rpc has not taken. */
  close(): void {
    for (const socket of this.#ready.splice(0)) socket.close()
  }
}

export class DatagramSocket extends EventEmitter implements StreamSocket {
  readonly udx: UdxOverDgram
  readonly #ready: Socket[]
  readonly #streams = new Set<UdxStream>()
  #socket: Socket | null = null
  /**
   * Resolves when the bind has ended, and never rejects. A socket that could not be bound loses all
   * that is sent.
   */
  #binding: Promise<unknown> = Promise.resolve()
  /** The address that the socket is being bound to, until that has ended. */
  #pendingHost: string | null = null
  #closing: Promise<unknown> | null = null
  #isClosed = false
  #ttl = USUAL_TTL

  constructor(udx: UdxOverDgram, ready: Socket[]) {
    super()
    this.udx = udx
    this.#ready = ready
  }

  get bound(): boolean {
    return this.#socket !== null
  }

  get closing(): boolean {
    return this.#closing !== null
  }

  get idle(): boolean {
    return this.#streams.size === 0
  }

  /** Takes the next socket that was bound beforehand, or else any port. */
  bind(_port?: number, host = '0.0.0.0'): void {
    const ready = this.#ready.shift()
    const { socket, bound } = ready ? { socket: ready, bound: this.#binding } : bind(host, 0)
    this.#socket = socket
    this.#pendingHost = ready ? null : host
    this.#binding = bound
      .catch(() => {})
      .then(() => {
        this.#pendingHost = null
      })
    socket.on('error', () => {})
    socket.on('message', (message, { address: host, port }) => {
      // A forged packet may come from port 0, which cannot be answered.
      if (port === 0) return
      const packet = decodePacket(message)
      const stream = packet && this.udx.streams.get(packet.streamId)
      if (stream) stream.receive(packet, this, port, host)
      else this.emit('message', message, { host, family: 4, port })
    })
    this.emit('listening')
  }

  address(): { host: string; family: number; port: number } | null {
    if (this.#socket === null) return null
    try {
      const { address, port } = this.#socket.address()
      return { host: address, family: 4, port }
    } catch {
      // The socket is not bound yet, or closed.
      return { host: '0.0.0.0', family: 4, port: 0 }
    }
  }

  addStream(stream: UdxStream): void {
    if (this.#streams.add(stream).size === 1) this.emit('busy')
  }

  removeStream(stream: UdxStream): void {
    this.#streams.delete(stream)
    if (this.closing) this.#closeIfIdle()
    else if (this.idle) this.emit('idle')
  }

  /**
   * Sends a datagram. Errors are ignored, and count as packet loss.
   *
   * HyperDHT offers an address of the LAN only if a new socket there can send to itself, and asks
   * for that socket's port right after `bind`. Bun does not know it yet, and `address` says 0. So
   * port 0 at a socket's own address stands for the port that it is about to get.
   */
  trySend(message: Uint8Array, port: number, host: string, ttl?: number): void {
    if (this.#pendingHost !== null) {
      const isToItself = port === 0 && host === this.#pendingHost
      return void this.#binding.then(() => {
        this.trySend(message, isToItself ? (this.address()?.port ?? 0) : port, host, ttl)
      })
    }
    if (!this.closing && isHostIPv4(host)) this.transmit(message, port, host, ttl || USUAL_TTL)
  }

  async send(message: Uint8Array, port: number, host: string, ttl?: number): Promise<boolean> {
    await this.#binding
    this.trySend(message, port, host, ttl)
    return !this.closing
  }

  transmit(message: Uint8Array, port: number, host: string, ttl = USUAL_TTL): void {
    try {
      if (ttl !== this.#ttl) this.#socket?.setTTL(ttl)
      this.#ttl = ttl
      this.#socket?.send(message, port, host)
    } catch {
      // Bun throws where Node calls back.
    }
  }

  /** The socket stays open until its last stream has closed. */
  close(): Promise<unknown> {
    this.#closing ??= once(this, 'close')
    this.#closeIfIdle()
    return this.#closing
  }

  #closeIfIdle(): void {
    if (this.#isClosed || !this.idle) return
    this.#isClosed = true
    void this.#binding
      .then(() => new Promise<void>((resolve) => this.#socket?.close(resolve) ?? resolve()))
      .catch(() => {})
      .then(() => this.emit('close'))
  }
}
