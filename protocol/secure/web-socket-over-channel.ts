/**
 * A WebSocket inside an encrypted channel: whole messages, pings, and a close with its reason. A
 * client that has proved the topic and a node speak the client protocol over it, as they do over a
 * real WebSocket. Each message of the channel is a type and a body:
 *
 *   1 part   the message goes on in the next one
 *   2 end    the message, or the last part of it
 *   3 ping   4 pong
 *   5 close  u16 code, rest = the reason in UTF-8
 *   6 key    the key that clients need after the cluster's secret was rotated (client-key.ts), from a node only
 */
import { EventEmitter } from 'node:events'
import type { Channel } from './channel.ts'

const TYPES = { part: 1, end: 2, ping: 3, pong: 4, close: 5, key: 6 } as const
/** Larger messages are split into parts, because Noise carries at most 16 MiB in one message. */
const PART_BYTES_MAX = 1024 * 1024
const REASON_BYTES_MAX = 123
/** How long the other end has to answer a close. */
const CLOSE_MS = 5000

/** RFC 6455, section 7.4.1. */
export const CLOSE = { protocolError: 1002, noClose: 1006, tooBig: 1009 } as const

/**
 * Emits message (Buffer, true), pong, key (Uint8Array), and close (code, reason), which is emitted
 * only once.
 */
export class WebSocketOverChannel extends EventEmitter {
  readonly #channel: Channel
  readonly #messageBytesMax: number
  #parts: Uint8Array[] = []
  #partBytes = 0
  #writtenBytes = 0
  /** The position after the last pong in the written bytes. */
  #pongAt = Number.NEGATIVE_INFINITY
  /**
   * The pending callbacks of `send`, each with the offset in the written bytes at which its message
   * ends.
   */
  #leaving: { readonly at: number; readonly taken: () => void }[] = []
  #said: { readonly code: number; readonly reason: string } | null = null
  #timer: ReturnType<typeof setTimeout> | null = null
  #ended = false

  constructor(channel: Channel, { messageBytesMax }: { readonly messageBytesMax: number }) {
    super()
    this.#channel = channel
    this.#messageBytesMax = messageBytesMax
    channel.start({
      open: () => {},
      message: (bytes) => this.#received(bytes),
      sent: () => this.#left(),
      drain: () => this.#left(),
      broken: () => this.terminate(),
      closed: () => this.#end(),
    })
  }

  /** The outgoing bytes that are still buffered in this process. */
  get bufferedAmount(): number {
    return this.#channel.pendingBytes
  }

  /**
   * `taken` is called when the message has left this process. Once closing has begun, the message
   * is dropped and `taken` is not called.
   */
  send(message: Uint8Array, _options?: unknown, taken: () => void = () => {}): void {
    if (this.#ended || this.#said !== null) return
    let at = 0
    for (; message.length - at > PART_BYTES_MAX; at += PART_BYTES_MAX) {
      this.#write(TYPES.part, message.subarray(at, at + PART_BYTES_MAX))
    }
    this.#write(TYPES.end, message.subarray(at))
    this.#leaving.push({ at: this.#writtenBytes, taken })
    // The callback is always asynchronous, as with a real WebSocket, even if the message was sent
    // at once.
    queueMicrotask(() => this.#left())
  }

  ping(): void {
    if (!this.#ended) this.#write(TYPES.ping)
  }

  tellKey(key: Uint8Array): void {
    if (!this.#ended && this.#said === null) this.#write(TYPES.key, key)
  }

  pause(): void {
    this.#channel.pause()
  }

  resume(): void {
    this.#channel.resume()
  }

  /** Tells the other end why it closes, and waits a moment for it to close too. */
  close(code: number, reason = ''): void {
    if (this.#ended || this.#said !== null) return
    const text = new TextEncoder().encode(reason).subarray(0, REASON_BYTES_MAX)
    const body = new Uint8Array(2 + text.length)
    new DataView(body.buffer).setUint16(0, code)
    body.set(text, 2)
    this.#write(TYPES.close, body)
    this.#said = { code, reason }
    this.#timer = setTimeout(() => this.terminate(), CLOSE_MS)
    // Reading resumes, because the other end's close may be queued after messages that were not
    // read during a pause.
    this.#channel.resume()
  }

  terminate(): void {
    if (this.#ended) return
    this.#channel.close()
    this.#end()
  }

  #write(type: number, body: Uint8Array = new Uint8Array()): void {
    const bytes = new Uint8Array(1 + body.length)
    bytes[0] = type
    bytes.set(body, 1)
    this.#writtenBytes += bytes.length
    this.#channel.write(bytes)
  }

  #left(): void {
    const gone = this.#writtenBytes - this.#channel.pendingBytes
    while (!this.#ended && (this.#leaving[0]?.at ?? Number.POSITIVE_INFINITY) <= gone) {
      this.#leaving.shift()?.taken()
    }
  }

  #received(bytes: Uint8Array): void {
    const body = bytes.subarray(1)
    switch (bytes[0]) {
      case TYPES.part:
      case TYPES.end:
        return this.#onPart(body, bytes[0] === TYPES.end)
      case TYPES.ping:
        // No pong is sent while the last one is still buffered, or a peer that does not read would
        // make them pile up.
        if (this.#pongAt > this.#writtenBytes - this.#channel.pendingBytes) return
        this.#pongAt = this.#writtenBytes + 1
        return this.#write(TYPES.pong)
      case TYPES.pong:
        return void this.emit('pong')
      case TYPES.close:
        return this.#onClose(body)
      case TYPES.key:
        return void this.emit('key', body)
      default:
        this.close(CLOSE.protocolError, 'a message of an unknown type')
    }
  }

  #onPart(body: Uint8Array, isLast: boolean): void {
    // This end has sent its close, and drops further messages.
    if (this.#said !== null) return
    this.#partBytes += body.length
    if (this.#partBytes > this.#messageBytesMax) {
      this.#parts = []
      return this.close(CLOSE.tooBig, 'a message is too large')
    }
    if (body.length > 0) this.#parts.push(body)
    if (!isLast) return
    const [only = body] = this.#parts
    const message =
      this.#parts.length === 1
        ? Buffer.from(only.buffer, only.byteOffset, only.length)
        : Buffer.concat(this.#parts)
    this.#parts = []
    this.#partBytes = 0
    this.emit('message', message, true)
  }

  #onClose(body: Uint8Array): void {
    const code = body.length < 2 ? CLOSE.noClose : ((body[0] as number) << 8) | (body[1] as number)
    this.#said ??= { code, reason: new TextDecoder().decode(body.subarray(2)) }
    this.terminate()
  }

  #end(): void {
    if (this.#ended) return
    this.#ended = true
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#parts = []
    this.#leaving = []
    const { code, reason } = this.#said ?? { code: CLOSE.noClose, reason: '' }
    // As with a real socket, `close` is emitted after the call has returned.
    queueMicrotask(() => this.emit('close', code, reason))
  }
}
