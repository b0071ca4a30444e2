/**
 * A WebSocket between a client and the node of the same process: frames go from one to the other
 * without a socket. Both ends behave like those of a network WebSocket, so that neither client nor
 * gateway can tell the difference.
 */
import { EventEmitter } from 'node:events'
import type { WebSocketConstructor } from '../../../client/connection/connection.ts'
import type { ClientSocket } from './clients.ts'

const CLOSE_NORMAL = 1000
const CLOSE_ABNORMAL = 1006

/**
 * Returns a WebSocket class that ignores its URL and connects to this node. `accept` gets the
 * node's end of each connection.
 */
export function localWebSocket(accept: (socket: ClientSocket) => void): WebSocketConstructor {
  return class extends ClientEnd {
    constructor() {
      super(accept)
    }
  }
}

class ClientEnd {
  binaryType = 'arraybuffer'
  readonly bufferedAmount = 0
  onopen: (() => void) | null = null
  onmessage: ((event: { readonly data: ArrayBuffer }) => void) | null = null
  onerror: (() => void) | null = null
  onclose: ((event: { readonly code: number; readonly reason: string }) => void) | null = null
  readonly #node: NodeEnd

  constructor(accept: (socket: ClientSocket) => void) {
    this.#node = new NodeEnd({
      message: (frame) => this.onmessage?.({ data: frame.slice().buffer as ArrayBuffer }),
      closed: (code, reason) => this.onclose?.({ code, reason }),
    })
    queueMicrotask(() => {
      this.onopen?.()
      accept(this.#node)
    })
  }

  send(frame: Uint8Array): void {
    this.#node.receive(frame)
  }

  close(code = CLOSE_NORMAL, reason = ''): void {
    this.#node.end(code, reason)
  }

  terminate(): void {
    this.#node.end(CLOSE_ABNORMAL, '')
  }
}

interface ClientEvents {
  message(frame: Uint8Array): void
  closed(code: number, reason: string): void
}

/**
 * The node's end. Like a socket of `ws`, it emits `message` with a Buffer and `isBinary` true,
 * `pong`, and `close` once.
 */
class NodeEnd extends EventEmitter implements ClientSocket {
  readonly bufferedAmount = 0
  readonly #client: ClientEvents
  /** Frames of the client that the gateway has not read. */
  #unread: Uint8Array[] = []
  #isReading = false
  #isPaused = false
  #isEnding = false
  #ended = false

  constructor(client: ClientEvents) {
    super()
    this.#client = client
  }

  receive(frame: Uint8Array): void {
    if (this.#ended) return
    this.#unread.push(frame)
    this.#readSoon()
  }

  send(frame: Uint8Array, _options: unknown, taken: () => void): void {
    queueMicrotask(() => {
      if (!this.#ended) this.#client.message(frame)
      taken()
    })
  }

  ping(): void {
    queueMicrotask(() => this.emit('pong'))
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    if (this.#unread.length > 0) this.#readSoon()
  }

  close(code: number, reason: string): void {
    this.end(code, reason)
  }

  terminate(): void {
    this.end(CLOSE_ABNORMAL, '')
  }

  /**
   * Closes both ends in a later turn. What was sent before still arrives, except for the client's
   * frames while this end is paused.
   */
  end(code: number, reason: string): void {
    if (this.#isEnding) return
    this.#isEnding = true
    setImmediate(() => {
      this.#ended = true
      this.emit('close')
      this.#client.closed(code, reason)
    })
  }

  /**
   * Reads in a later event-loop turn: a client that asks again at each answer must not keep the
   * event loop from its other work.
   */
  #readSoon(): void {
    if (this.#isReading) return
    this.#isReading = true
    setImmediate(() => {
      this.#isReading = false
      while (!this.#isPaused && !this.#ended) {
        const frame = this.#unread.shift()
        if (frame === undefined) return
        this.emit('message', Buffer.from(frame.buffer, frame.byteOffset, frame.length), true)
      }
    })
  }
}
