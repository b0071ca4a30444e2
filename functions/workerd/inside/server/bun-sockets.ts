/** Bun's server-side WebSockets, with publish and subscribe. */
import { guarded } from './uncaught.ts'

export type Message = string | ArrayBuffer | Uint8Array<ArrayBuffer>

export interface SocketHandlers {
  readonly publishToSelf?: boolean
  readonly maxPayloadLength?: number
  open?(socket: BunSocket): unknown
  message?(socket: BunSocket, message: Message): unknown
  close?(socket: BunSocket, code: number, reason: string): unknown
  pong?(socket: BunSocket, payload: Buffer): unknown
}

const PAYLOAD_BYTES_DEFAULT = 16 * 2 ** 20

export class Topics {
  readonly subscribers = new Map<string, Set<BunSocket>>()
  socketCount = 0

  /** Returns the size of the message, or 0 if nobody got it. */
  publish(topic: string, message: Message, except: BunSocket | null): number {
    let sentBytes = 0
    for (const socket of this.subscribers.get(topic) ?? []) {
      if (socket !== except) sentBytes = socket.send(message) || sentBytes
    }
    return sentBytes
  }
}

export class BunSocket {
  data: unknown
  binaryType = 'nodebuffer'
  readonly remoteAddress: string
  readonly sendText = this.send
  readonly sendBinary = this.send
  readonly publishText = this.publish
  readonly publishBinary = this.publish
  readonly #socket: WebSocket
  readonly #handlers: SocketHandlers
  readonly #topics: Topics
  readonly #subscribed = new Set<string>()
  #isClosed = false

  constructor(
    socket: WebSocket,
    handlers: SocketHandlers,
    topics: Topics,
    address: string,
    data: unknown,
  ) {
    this.#socket = socket
    this.#handlers = handlers
    this.#topics = topics
    this.remoteAddress = address
    this.data = data
    topics.socketCount++
    // workerd would close the socket of a listener that throws.
    socket.addEventListener(
      'message',
      guarded(({ data: message }: MessageEvent) => {
        if (Buffer.byteLength(message) > (handlers.maxPayloadLength ?? PAYLOAD_BYTES_DEFAULT))
          return this.close(1009, 'the message is too large')
        const isAsWanted = typeof message === 'string' || this.binaryType === 'arraybuffer'
        handlers.message?.(this, isAsWanted ? message : Buffer.from(message))
      }),
    )
    socket.addEventListener('close', ({ code, reason }) => this.#closed(code, reason))
    socket.addEventListener('error', () => this.#closed(1006, ''))
  }

  get readyState(): number {
    return this.#isClosed ? WebSocket.CLOSED : WebSocket.OPEN
  }

  get subscriptions(): string[] {
    return [...this.#subscribed]
  }

  send(given: Message): number {
    const message = given instanceof ArrayBuffer || ArrayBuffer.isView(given) ? given : `${given}`
    this.#socket.send(message)
    return this.#isClosed ? 0 : Buffer.byteLength(message)
  }

  publish(topic: string, message: Message): number {
    return this.#topics.publish(topic, message, this.#handlers.publishToSelf ? null : this)
  }

  subscribe(topic: string): void {
    if (this.#isClosed) return
    const { subscribers } = this.#topics
    subscribers.getOrInsert(topic, new Set()).add(this)
    this.#subscribed.add(topic)
  }

  unsubscribe(topic: string): void {
    const { subscribers } = this.#topics
    subscribers.get(topic)?.delete(this)
    if (subscribers.get(topic)?.size === 0) subscribers.delete(topic)
    this.#subscribed.delete(topic)
  }

  isSubscribed(topic: string): boolean {
    return this.#subscribed.has(topic)
  }

  close(code = 1000, reason = ''): void {
    if (!this.#isClosed) this.#socket.close(code, reason)
    this.#closed(code, reason)
  }

  terminate(): void {
    this.close(1001)
  }

  cork<T>(work: (socket: BunSocket) => T): T {
    return work(this)
  }

  getBufferedAmount(): number {
    return 0
  }

  /** workerd cannot send a ping, so the pong is simulated as long as the socket is open. */
  ping(payload = ''): void {
    setTimeout(() => this.#isClosed || this.#handlers.pong?.(this, Buffer.from(payload)))
  }

  /** workerd answers pings itself. */
  pong(): void {}

  #closed(code: number, reason: string): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#topics.socketCount--
    for (const topic of this.#subscribed) this.unsubscribe(topic)
    guarded(() => this.#handlers.close?.(this, code, reason))()
  }
}
