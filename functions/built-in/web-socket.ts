/**
 * Cloudflare's `WebSocketPair`: two ends in memory. The function keeps one, and `couple` ties the
 * other to a real connection.
 */
import type { WebSocket } from 'ws'
import type { Bindings } from '../store/record.ts'
import { bodyBytes } from './body.ts'

/** The size limit of a message, the same as in Cloudflare's runtime. */
export const MESSAGE_BYTES_MAX = 32 * 2 ** 20
const BLOBS = { flag: 'websocket_standard_binary_type', since: '2026-03-17' }
const REASON_BYTES_MAX = 123
const OPEN = 1
const CLOSING = 2
const CLOSED = 3
const NO_CODE = 1005
const BROKEN = 1006

type Message = string | Uint8Array | Blob
interface Closing {
  readonly code: number
  readonly reason: string
}

export class PairedSocket extends EventTarget {
  /** The `binaryType` that new sockets start with. */
  static binaryType: BinaryType = 'blob'
  readonly CONNECTING = 0
  readonly OPEN = OPEN
  readonly CLOSING = CLOSING
  readonly CLOSED = CLOSED
  readonly url = null
  readonly protocol = ''
  readonly extensions = ''
  binaryType = PairedSocket.binaryType
  onmessage: ((event: Event) => unknown) | null = null
  onclose: ((event: Event) => unknown) | null = null
  #peer: PairedSocket = this
  #state = OPEN
  /** The messages and close events that arrived before `accept`. Null afterwards. */
  #waiting: (Message | Closing)[] | null = []

  static pair(): [PairedSocket, PairedSocket] {
    const one = new PairedSocket()
    const other = new PairedSocket()
    one.#peer = other
    other.#peer = one
    return [one, other]
  }

  /**
   * Closes `socket` without the checks of `close`, so the close code may be one that applications
   * must not send, such as 1006.
   */
  static end(socket: PairedSocket, closing: Closing): void {
    if (socket.#state !== OPEN) return
    socket.#state = CLOSING
    socket.#peer.#receive(closing)
  }

  get readyState(): number {
    return this.#state
  }

  accept(): void {
    const waiting = this.#waiting
    if (waiting === null) return
    this.#waiting = null
    this.addEventListener('message', (event) => this.onmessage?.(event))
    this.addEventListener('close', (event) => this.onclose?.(event))
    for (const one of waiting) this.#receive(one)
  }

  send(message: string | ArrayBuffer | ArrayBufferView | Blob): void {
    this.#assertAccepted()
    if (this.#state !== OPEN) throw new TypeError("Can't call WebSocket send() after close().")
    if (message instanceof ArrayBuffer || ArrayBuffer.isView(message)) {
      this.#peer.#receive(bodyBytes(message).slice())
    } else this.#peer.#receive(message instanceof Blob ? message : `${message}`)
  }

  close(code?: number, reason = ''): void {
    this.#assertAccepted()
    if (this.#state !== OPEN) return
    if (code !== undefined && !isSendable(code)) {
      throw new TypeError(
        `Invalid WebSocket close code: ${code}. It must be 1000 to 1003, 1007 to 1014, or 3000 to 4999.`,
      )
    }
    if (Buffer.byteLength(reason) > REASON_BYTES_MAX) {
      throw new TypeError(
        `A WebSocket close reason must be at most ${REASON_BYTES_MAX} bytes, but is ${Buffer.byteLength(reason)}.`,
      )
    }
    PairedSocket.end(this, { code: code ?? NO_CODE, reason })
  }

  #assertAccepted(): void {
    if (this.#waiting !== null) throw new TypeError('Call accept() on this WebSocket first.')
  }

  #receive(what: Message | Closing): void {
    if (this.#waiting !== null) this.#waiting.push(what)
    else queueMicrotask(() => this.#dispatch(what))
  }

  #dispatch(what: Message | Closing): void {
    if (typeof what === 'object' && 'code' in what) {
      PairedSocket.end(this, what)
      this.#state = CLOSED
      this.dispatchEvent(
        Object.assign(new Event('close'), what, { wasClean: what.code !== BROKEN }),
      )
      return
    }
    let data: unknown = what
    if (what instanceof Uint8Array) {
      data = this.binaryType === 'blob' ? new Blob([what as BlobPart]) : what.buffer
    }
    this.dispatchEvent(new MessageEvent('message', { data }))
  }
}

export class WebSocketPair {
  readonly 0: PairedSocket
  readonly 1: PairedSocket

  constructor() {
    ;[this[0], this[1]] = PairedSocket.pair()
  }

  [Symbol.iterator](): Iterator<PairedSocket> {
    return [this[0], this[1]].values()
  }
}

/**
 * Returns the default `binaryType` for the compatibility settings. A missing date counts as the
 * newest one.
 */
export function binaryTypeOf({ compatibility }: Bindings): BinaryType {
  const { date = null, flags = [] } = compatibility ?? {}
  if (flags.includes(`no_${BLOBS.flag}`)) return 'arraybuffer'
  return flags.includes(BLOBS.flag) || (date ?? BLOBS.since) >= BLOBS.since ? 'blob' : 'arraybuffer'
}

/** What arrives at `end` goes out on the connection, and the other way round. */
export function couple(end: PairedSocket, connection: WebSocket): void {
  end.binaryType = 'arraybuffer'
  end.addEventListener('message', (event) => connection.send((event as MessageEvent).data))
  end.addEventListener('close', (event) => {
    const { code, reason } = event as CloseEvent
    if (code === BROKEN) connection.terminate()
    else connection.close(code === NO_CODE ? undefined : code, reason)
  })
  connection.on('message', (data: Buffer, isBinary) => {
    if (end.readyState === OPEN) end.send(isBinary ? data : `${data}`)
  })
  connection.on('error', (error) => console.error(`WebSocket: ${error.message}`))
  connection.on('close', (code, reason) => PairedSocket.end(end, { code, reason: `${reason}` }))
  end.accept()
}

/**
 * Closes the pair with code 1006, to tell the function that the WebSocket handshake did not
 * complete.
 */
export function abandon(end: PairedSocket): void {
  PairedSocket.end(end, { code: BROKEN, reason: '' })
}

/** Whether an application may send this close code (RFC 6455, 7.4). */
function isSendable(code: number): boolean {
  if (code >= 3000) return code < 5000
  return code >= 1000 && code <= 1014 && ![1004, NO_CODE, BROKEN].includes(code)
}
