/**
 * Gives a server of `node:http` the event `upgrade`, on which `ws` and Socket.IO rely. They expect
 * the bytes of a connection, but workerd has only messages. So this file frames them (RFC 6455).
 */
import { randomBytes } from 'node:crypto'
import { IncomingMessage, type Server } from 'node:http'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { addressOf } from '../listeners.ts'
import { acceptSocket } from '../sockets.ts'

const OPCODE = { text: 1, binary: 2, close: 8, ping: 9, pong: 10 }
const FINAL = 0x80
const MASKED = 0x80
const CLOSE_CODE = { none: 1005, lost: 1006 }
const HANDSHAKE = /^(connection|upgrade|sec-websocket-accept|content-length)$/i

export function socketFieldsOf(request: Request): object {
  function ignore(this: unknown): unknown {
    return this
  }
  return {
    remoteAddress: addressOf(request),
    encrypted: request.url.startsWith('https:'),
    setTimeout: ignore,
    setNoDelay: ignore,
    setKeepAlive: ignore,
    ref: ignore,
    unref: ignore,
  }
}

export function upgrade(server: Server, request: Request): Promise<Response> {
  return new Promise((resolve) => {
    const socket = Object.assign(new Connection(resolve), socketFieldsOf(request))
    const { pathname, search } = new URL(request.url)
    // workerd negotiates compression with the caller.
    const { 'sec-websocket-extensions': _, ...given } = Object.fromEntries(
      request.headers as unknown as Iterable<[string, string]>,
    )
    const key = randomBytes(16).toString('base64')
    const headers = { 'sec-websocket-key': key, 'sec-websocket-version': '13', ...given }
    const incoming = Object.assign(new IncomingMessage(socket as unknown as Socket), {
      method: 'GET',
      url: pathname + search,
      headers,
      rawHeaders: Object.entries(headers).flat(),
    })
    Object.defineProperties(incoming, { socket: { value: socket }, connection: { value: socket } })
    server.emit('upgrade', incoming, socket, Buffer.alloc(0))
  })
}

class Connection extends Duplex {
  readonly #answer: (response: Response) => void
  #socket: WebSocket | null = null
  #unread: Buffer = Buffer.alloc(0)
  #fragments: Buffer[] = []
  #isText = false

  constructor(answer: (response: Response) => void) {
    super()
    this.#answer = answer
  }

  override _read(): void {}

  override _write(bytes: Buffer, _: string, done: () => void): void {
    this.#unread = Buffer.concat([this.#unread, bytes])
    if (this.#socket === null) this.#takeHead()
    while (this.#socket !== null && this.#takeFrame(this.#socket));
    done()
  }

  override _final(done: () => void): void {
    this.push(null)
    this.resume()
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (this.#socket === null) this.#answer(new Response(null, { status: 400 }))
    else if (this.#socket.readyState === WebSocket.OPEN) this.#socket.close(1001)
    done(error)
  }

  #takeHead(): void {
    const end = this.#unread.indexOf('\r\n\r\n')
    if (end === -1) return
    const head = this.#unread.toString('latin1', 0, end)
    this.#unread = this.#unread.subarray(end + 4)
    const headers = [...head.matchAll(/\n([^:]+):(.*)/g)]
      .map(([, name = '', value = '']): [string, string] => [name, value])
      .filter(([name]) => !HANDSHAKE.test(name))
    const status = Number.parseInt(head.split(' ')[1] ?? '', 10)
    if (status !== 101) return this.#answer(new Response(`${this.#unread}`, { status, headers }))
    const { socket, response } = acceptSocket(headers)
    this.#socket = socket
    socket.addEventListener('message', ({ data }) =>
      this.#give(typeof data === 'string' ? OPCODE.text : OPCODE.binary, Buffer.from(data)),
    )
    socket.addEventListener('error', () => this.destroy())
    socket.addEventListener('close', ({ code, reason }) => {
      if (code === CLOSE_CODE.lost) return void this.destroy()
      const bytes = code === CLOSE_CODE.none ? [] : [code >> 8, code, ...Buffer.from(reason)]
      this.#give(OPCODE.close, Buffer.from(bytes))
    })
    this.#answer(response)
  }

  /** Returns false if no whole frame has been written. */
  #takeFrame(socket: WebSocket): boolean {
    const bytes = this.#unread
    const [first = 0, short = 0] = bytes
    const start = { 126: 4, 127: 10 }[short] ?? 2
    if (bytes.length < start) return false
    const size = start === 2 ? short : start === 4 ? bytes.readUInt16BE(2) : bytes.readUIntBE(4, 6)
    if (bytes.length < start + size) return false
    const opcode = first & 0x0f
    const payload = bytes.subarray(start, start + size)
    this.#unread = bytes.subarray(start + size)
    if (socket.readyState !== WebSocket.OPEN || opcode === OPCODE.pong) return true
    // workerd cannot send a ping. The host's TCP keep-alive finds a caller that has vanished.
    if (opcode === OPCODE.ping) setTimeout(() => this.#give(OPCODE.pong, payload))
    else if (opcode !== OPCODE.close) this.#addFragment(socket, first, payload)
    else if (size === 0) socket.close()
    else socket.close(payload.readUInt16BE(), `${payload.subarray(2)}`)
    return true
  }

  #addFragment(socket: WebSocket, first: number, payload: Buffer): void {
    if (this.#fragments.push(payload) === 1) this.#isText = (first & 0x0f) === OPCODE.text
    if ((first & FINAL) === 0) return
    const message = Buffer.concat(this.#fragments.splice(0))
    socket.send(this.#isText ? `${message}` : message)
  }

  /** The frame has a mask of zeros, which leaves its payload as it is. */
  #give(opcode: number, payload: Buffer): void {
    if (this.writableEnded) return
    const isShort = payload.length < 126
    const head = Buffer.alloc(isShort ? 6 : 14)
    head.set([FINAL | opcode, MASKED | (isShort ? payload.length : 127)])
    if (!isShort) head.writeUIntBE(payload.length, 4, 6)
    try {
      this.push(Buffer.concat([head, payload]))
    } catch (error) {
      // The program's parser has stopped in the middle of a frame, and would read no further one.
      this.destroy()
      reportError(error)
    }
  }
}
