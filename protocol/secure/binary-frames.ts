/**
 * The fast path of an open `ws` WebSocket on Node. It reads and writes binary frames (RFC 6455,
 * 5.2) directly on the TCP socket, without the stream, the vectored write and the nextTick that
 * `ws` spends on each. It must never reject a frame itself. At the first frame that is not plainly
 * valid, and at any close, text or fragmented frame, it hands the connection back to `ws`.
 */
import { Socket } from 'node:net'
import type { WebSocket } from 'ws'

/** The first byte of a frame that is not fragmented. */
const FIRST = { binary: 0x82, ping: 0x89, pong: 0x8a } as const
const MASKED = 0x80
const MASK_BYTES = 4
const SHORT_BYTES_MAX = 125
/** Up to this size, copying the payload after the header is cheaper than a vectored write. */
const COPIED_BYTES_MAX = 4000
/**
 * The chunks of a slowly arriving message are concatenated when there are this many, because each
 * has a memory overhead.
 */
const PIECES_MAX = 1024
const NOTHING = Buffer.alloc(0)
/** The fast path is only for Node: Bun has a `ws` of its own, and Deno its own sockets. */
const IS_NODE = !('Bun' in globalThis || 'Deno' in globalThis)

export interface FrameRules {
  /** The size limit of an incoming message, which is the WebSocket's `maxPayload`. */
  readonly bytesMax: number
  /**
   * If true, message boundaries are ignored: incoming bytes are passed on as they arrive, and
   * outgoing ones are split into messages of `bytesMax`.
   */
  readonly isByteStream: boolean
}

export class BinaryFrames {
  readonly #webSocket: WebSocket
  readonly #socket: Socket
  readonly #rules: FrameRules
  readonly #isServer: boolean
  /** The `data` listener that `ws` had on the socket. */
  readonly #readByWs: (chunk: Buffer) => void
  /** The start of a header that is not complete. */
  #head: Buffer | null = null
  // The frame that is being read.
  #first = 0
  #mask = 0
  #missingBytes = 0
  #pieces: Buffer[] = []

  /**
   * Installs the fast path. Call it as the WebSocket opens, without compression. Returns null when
   * this runtime or socket does not support it.
   */
  static of(webSocket: WebSocket, rules: FrameRules): BinaryFrames | null {
    if (!IS_NODE) return null
    const { _socket: socket, _isServer } = webSocket as { _socket?: unknown; _isServer?: boolean }
    if (!(socket instanceof Socket) || socket.listenerCount('data') !== 1) return null
    return new BinaryFrames(webSocket, socket, _isServer === true, rules)
  }

  private constructor(webSocket: WebSocket, socket: Socket, isServer: boolean, rules: FrameRules) {
    this.#webSocket = webSocket
    this.#socket = socket
    this.#isServer = isServer
    this.#rules = rules
    this.#readByWs = socket.listeners('data')[0] as (chunk: Buffer) => void
    socket.off('data', this.#readByWs).on('data', this.#read)
    socket.prependListener('close', this.#readRest)
  }

  /**
   * Sends a message, with a zero mask on a client. The WebSocket must be open. Returns true when
   * the kernel has taken the bytes. Otherwise `sent` is called once it has, and the bytes must not
   * change until then.
   */
  send(bytes: Uint8Array, sent?: (error?: Error | null) => void): boolean {
    const socket = this.#socket
    // A TLS write never finishes synchronously, so it needs the write callback. Plain TCP writes
    // get none, because a callback costs a nextTick.
    const callback = 'encrypted' in socket ? sent : undefined
    if (bytes.length <= COPIED_BYTES_MAX) {
      const frame = this.#header(bytes.length, bytes.length)
      frame.set(bytes, frame.length - bytes.length)
      socket.write(frame, callback)
    } else {
      const stepBytes = this.#rules.isByteStream ? this.#rules.bytesMax : bytes.length
      socket.cork()
      for (let at = 0; at < bytes.length; at += stepBytes) {
        const part = bytes.subarray(at, at + stepBytes)
        socket.write(this.#header(part.length, 0))
        socket.write(part, at + stepBytes < bytes.length ? undefined : callback)
      }
      socket.uncork()
    }
    if (callback !== undefined) return false
    if (socket.writableLength === 0) return true
    if (sent !== undefined) socket.write(NOTHING, sent)
    return false
  }

  /** Returns a buffer with the frame header, followed by `roomBytes` of space for the payload. */
  #header(length: number, roomBytes: number): Buffer {
    const lengthBytes = length <= SHORT_BYTES_MAX ? 0 : length <= 0xffff ? 2 : 8
    const size = 2 + lengthBytes + (this.#isServer ? 0 : MASK_BYTES)
    const frame = Buffer.allocUnsafe(size + roomBytes)
    const code = lengthBytes === 0 ? length : lengthBytes === 2 ? 126 : 127
    frame[0] = FIRST.binary
    frame[1] = this.#isServer ? code : code | MASKED
    for (let at = 2; at < size; at++) frame[at] = 0
    for (let at = 1 + lengthBytes, left = length; at > 1; at--, left >>>= 8) frame[at] = left
    return frame
  }

  readonly #read = (next: Buffer): void => {
    const chunk = this.#head === null ? next : Buffer.concat([this.#head, next])
    this.#head = null
    for (let at = 0; at < chunk.length;) {
      if (this.#missingBytes === 0) at = this.#readHeader(chunk, at)
      if (at < 0) return
      const end = Math.min(chunk.length, at + this.#missingBytes)
      this.#missingBytes -= end - at
      this.#readBody(chunk.subarray(at, end))
      at = end
    }
  }

  /**
   * Returns the offset of the payload, or -1 when the header is incomplete and was buffered, or the
   * connection was handed back to `ws`.
   */
  #readHeader(chunk: Buffer, from: number): number {
    const first = chunk[from] as number
    const second = chunk[from + 1] ?? 0
    const code = second & ~MASKED
    const isMasked = second >= MASKED
    const maskAt = from + 2 + (code <= SHORT_BYTES_MAX ? 0 : code === 126 ? 2 : 8)
    const bodyAt = maskAt + (isMasked ? MASK_BYTES : 0)
    let length = code <= SHORT_BYTES_MAX ? code : 0
    // Length bytes that have not arrived count as zero, so an oversized frame is detected from the
    // first bytes of its length.
    for (let at = from + 2; at < maskAt; at++) length = length * 256 + (chunk[at] ?? 0)
    const isRight =
      first === FIRST.binary
        ? length <= this.#rules.bytesMax
        : (first === FIRST.ping || first === FIRST.pong) && code <= SHORT_BYTES_MAX
    if (!isRight || (isMasked !== this.#isServer && from + 1 < chunk.length)) {
      this.#giveBack(chunk.subarray(from))
      return -1
    }
    if (bodyAt > chunk.length) {
      this.#head = Buffer.from(chunk.subarray(from))
      return -1
    }
    this.#first = first
    this.#mask = isMasked ? chunk.readInt32LE(maskAt) : 0
    this.#missingBytes = length
    return bodyAt
  }

  #readBody(piece: Buffer): void {
    const isBinary = this.#first === FIRST.binary
    const mask = this.#mask
    const mayPass = this.#rules.isByteStream && isBinary && mask === 0
    let body = piece
    if (!mayPass && (this.#missingBytes > 0 || this.#pieces.length > 0)) {
      if (this.#pieces.push(piece) === PIECES_MAX) this.#pieces = [Buffer.concat(this.#pieces)]
      if (this.#missingBytes > 0) return
      body = Buffer.concat(this.#pieces.splice(0))
    }
    if (mask !== 0) unmask(body, mask)
    if (isBinary) this.#webSocket.emit('message', body, true)
    else if (this.#first === FIRST.pong) this.#webSocket.emit('pong', body)
    else this.#webSocket.pong(body)
  }

  #giveBack(rest: Buffer): void {
    const socket = this.#socket
    socket.off('close', this.#readRest).off('data', this.#read).on('data', this.#readByWs)
    this.#readByWs.call(socket, rest)
  }

  /**
   * Reads what is still buffered when a paused socket closes. Otherwise `ws` would read it,
   * starting in the middle of a frame.
   */
  readonly #readRest = (): void => {
    const socket = this.#socket.off('data', this.#read)
    if (socket.readableLength > 0) this.#read(socket.read(socket.readableLength))
  }
}

function unmask(body: Buffer, mask: number): void {
  const words = new DataView(body.buffer, body.byteOffset, body.length)
  let at = 0
  for (; at + MASK_BYTES <= body.length; at += MASK_BYTES)
    words.setInt32(at, words.getInt32(at, true) ^ mask, true)
  for (; at < body.length; at++) body[at] = (body[at] as number) ^ (mask >>> (8 * (at & 3)))
}

/**
 * Puts the messages of an open WebSocket on the fast path, if it is supported. They then arrive as
 * Buffers, and the callback of `send` may come before it returns. With `needsMask`, outgoing
 * messages still go through `ws`, which masks them.
 */
export function useBinaryFrames(
  webSocket: WebSocket,
  { bytesMax, needsMask = false }: { readonly bytesMax: number; readonly needsMask?: boolean },
): void {
  const frames = BinaryFrames.of(webSocket, { bytesMax, isByteStream: false })
  if (frames === null || needsMask) return
  const sendByWs = webSocket.send.bind(webSocket)
  const send = (bytes: Uint8Array, options: object, sent?: () => void): void => {
    if (webSocket.readyState !== webSocket.OPEN) sendByWs(bytes, options, sent)
    else if (frames.send(bytes, sent)) sent?.()
  }
  Object.assign(webSocket, { send })
}
