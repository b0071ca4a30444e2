/**
 * Serves simple requests for keys (simple-request.ts) straight from the socket, because the streams and events of node:http cost more than
 * all the rest of a get. Routes, checks and limits are the same. At the first other request the connection goes to node:http for good.
 */
import { type OutgoingHttpHeaders, STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import { readSimpleRequest, type SimpleRequest } from './simple-request.ts'
import type { Reply, RequestHead, Wire } from './wire.ts'

export interface FastPathParts {
  readonly keepAliveMs: number
  readonly requested: (wire: Wire) => void
  /** Gives the socket to node:http. It is paused, and its next bytes begin a request. */
  readonly handOver: (socket: Socket) => void
}

/** An idle connection is closed this much later than announced, as Node does. */
const KEEP_ALIVE_GRACE_MS = 1000
const NOT_IN_HEADERS = /[^\t -~\x80-\xff]/

/** One connection, with one request at a time. */
export class FastPath {
  readonly #socket: Socket
  readonly #parts: FastPathParts
  readonly #keepAlive: string
  #idle: NodeJS.Timeout | null = null
  #current: Wire | null = null

  /** The socket has bytes to read. */
  constructor(socket: Socket, parts: FastPathParts) {
    this.#socket = socket
    this.#parts = parts
    this.#keepAlive = `Connection: keep-alive\r\nKeep-Alive: timeout=${Math.floor(parts.keepAliveMs / 1000)}\r\n`
    socket.on('data', this.#onData).on('end', this.#onEnd).on('close', this.#onClose)
  }

  /** For FastWire alone. */
  send({ status, parts, body = '', encoding }: Reply, headers: OutgoingHttpHeaders): void {
    const socket = this.#socket
    const isLast = headers.connection === 'close'
    const head = `${headOf(status, headers)}${isLast ? '' : this.#keepAlive}\r\n`
    if (!socket.writable) return
    if (typeof body === 'string' && parts === undefined) {
      socket.write(head + body, encoding ?? 'utf8', this.#onSent)
    } else {
      socket.cork()
      socket.write(head, 'latin1')
      for (const part of parts ?? []) socket.write(part)
      socket.write(body, encoding ?? 'utf8', this.#onSent)
      socket.uncork()
    }
    if (isLast) socket.end(() => socket.destroy())
  }

  readonly #onData = (bytes: Buffer): void => {
    const socket = this.#socket
    if (!socket.writable) return
    // A pipelined request waits in the socket until the answer before it has left.
    if (this.#current !== null) return socket.pause().unshift(bytes)
    const request = readSimpleRequest(bytes)
    if (request !== null) {
      this.#current = new FastWire(this, socket, request)
      return this.#parts.requested(this.#current)
    }
    this.#onClose()
    socket.off('data', this.#onData).off('end', this.#onEnd).off('close', this.#onClose)
    socket.pause().unshift(bytes)
    this.#parts.handOver(socket)
    socket.resume()
  }

  readonly #onSent = (): void => {
    const socket = this.#socket
    this.#release()
    if (socket.destroyed) return
    const idleMs = this.#parts.keepAliveMs + KEEP_ALIVE_GRACE_MS
    if (this.#idle === null) this.#idle = setTimeout(this.#onIdle, idleMs)
    else this.#idle.refresh()
    if (socket.isPaused()) socket.resume()
  }

  readonly #onIdle = (): void => {
    this.#idle = null
    if (this.#current === null) this.#socket.destroy()
  }

  /** As node:http, which gives up the request of a client that has closed its half. */
  readonly #onEnd = (): void => void this.#socket.end()

  readonly #onClose = (): void => {
    clearTimeout(this.#idle ?? undefined)
    this.#release()
  }

  #release(): void {
    const wire = this.#current
    this.#current = null
    wire?.onClose()
  }
}

class FastWire implements Wire {
  readonly request: RequestHead
  onClose = ignore
  readonly #path: FastPath
  readonly #body: Uint8Array

  constructor(path: FastPath, socket: Socket, { method, url, headers, body }: SimpleRequest) {
    this.request = { method, url, httpVersion: '1.1', headers, socket, complete: true }
    this.#path = path
    this.#body = body
  }

  receive(): Uint8Array {
    return this.#body
  }

  send(reply: Reply, headers: OutgoingHttpHeaders): void {
    this.#path.send(reply, headers)
  }

  stream(): void {
    throw new Error('bug: the route of a key answers with a stream')
  }
}

function ignore(): void {}

function headOf(status: number, headers: OutgoingHttpHeaders): string {
  let head = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n`
  for (const name in headers) {
    const value = `${headers[name]}`
    if (NOT_IN_HEADERS.test(value))
      throw new Error(`bug: a control character in the header ${name}`)
    head += `${name}: ${value}\r\n`
  }
  return head + dateLine()
}

let date = { second: 0, line: '' }

function dateLine(): string {
  const second = Math.floor(Date.now() / 1000)
  if (second !== date.second) {
    date = { second, line: `Date: ${new Date(second * 1000).toUTCString()}\r\n` }
  }
  return date.line
}
