/** Proxies requests and WebSockets from the host (`raft-p2p serve`) to a function's process over loopback. It buffers no body and has no timeout. */
import { Agent, type IncomingMessage, request, type ServerResponse } from 'node:http'
import { connect, type Socket } from 'node:net'
import { type Duplex, PassThrough } from 'node:stream'
import { PEER_HEADER, without } from '../caller.ts'
import { HEAD_BYTES_MAX, refuseOn } from '../http-server.ts'
import { type Gate, gated } from './gate.ts'

/** The request headers that are not forwarded. `Expect` is among them because the host's server has already answered it. */
const NOT_IN_REQUEST = ['connection', 'keep-alive', 'expect', 'content-length', PEER_HEADER]
/** The response headers that are not forwarded. The host's server frames the body again, to suit the caller's HTTP version. */
const NOT_IN_RESPONSE = ['connection', 'keep-alive', 'transfer-encoding', 'content-length']
/** The methods that need no `Content-Length: 0`. For all others Node would announce a chunked body. */
const WITHOUT_BODY = ['GET', 'HEAD', 'DELETE', 'OPTIONS', 'TRACE']

/** workerd closes a connection that is idle for 5 s, or whose request has an unread body, without announcing it. So neither kind is reused. */
const WORKERD_IDLE_MS_MAX = 2000

export interface ForwarderParts {
  /** A process of the built-in engine has a port, and one of workerd a Unix socket. */
  readonly target: { readonly host: string; readonly port: number } | { readonly path: string }
  /** Returns the names and values of the headers that the host adds. */
  readonly added: (incoming: IncomingMessage) => string[]
  /** The headers that a caller may not send, beside PEER_HEADER. */
  readonly dropped?: readonly string[]
  readonly gate?: Gate | undefined
}

export class Forwarder {
  readonly #parts: ForwarderParts
  readonly #agent: Agent
  readonly #omitted: readonly string[]

  constructor(parts: ForwarderParts) {
    this.#parts = parts
    this.#omitted = [...NOT_IN_REQUEST, ...(parts.dropped ?? [])]
    this.#agent = new Agent({
      keepAlive: true,
      noDelay: true,
      ...('path' in parts.target && { timeout: WORKERD_IDLE_MS_MAX }),
    })
  }

  /** Forwards a request. Calls `done` once, when the exchange with the process is over. */
  request(incoming: IncomingMessage, outgoing: ServerResponse, done: () => void): void {
    const { target, added, gate } = this.#parts
    const { method = 'GET', url: path } = incoming
    const isChunked = incoming.headers['transfer-encoding'] !== undefined
    const length = incoming.headers['content-length']
    const headers = headersOf(incoming, this.#omitted)
    headers.push(...added(incoming))
    const hasBody = isChunked || length !== undefined
    if (!hasBody && !WITHOUT_BODY.includes(method)) headers.push('content-length', '0')
    const mayClose = 'path' in target && (isChunked || Number(length) > 0)
    let isAnswered = false
    const hop = request({
      ...('path' in target ? { socketPath: target.path } : target),
      ...(mayClose
        ? { createConnection: () => connectForUpload(target.path) }
        : { agent: this.#agent }),
      maxHeaderSize: HEAD_BYTES_MAX,
      method,
      path,
      headers,
    })
    hop.maxHeadersCount = 0
    // Otherwise Deno resends the request when the connection closes, whatever its method.
    hop.reusedSocket = false
    hop.on('error', (error) => {
      if (!isAnswered && !outgoing.headersSent) refuse(outgoing, 502, problemOf(error))
    })
    hop.on('response', (answer) => {
      isAnswered = true
      // If the function's response is cut short, drop the caller's connection, so that the truncated body does not look complete.
      answer.on('error', () => outgoing.destroy())
      if (gate === undefined || gate.isOpen) return passBack(answer, outgoing, gate)
      gate.opened().then(
        () => passBack(answer, outgoing, gate),
        ({ message }: Error) => {
          refuse(outgoing, 503, message)
          answer.resume()
        },
      )
    })
    hop.on('close', () => {
      done()
      // Discard the rest of an upload that was answered early, or it would block the caller's next request.
      if (hasBody) incoming.unpipe(hop).resume()
    })
    outgoing.on('close', () => {
      if (!outgoing.writableFinished || !hop.writableFinished) hop.destroy()
    })
    if (!hasBody) return void hop.end()
    // An empty write sends the request head at once, without garbling bytes beyond ASCII.
    hop.write('', 'latin1')
    incoming.pipe(hop)
  }

  /** Tunnels a WebSocket upgrade to the process, which answers the handshake itself. */
  upgrade(incoming: IncomingMessage, socket: Duplex, head: Buffer, done: () => void): void {
    const { target, added, dropped = [], gate } = this.#parts
    const headers = without(incoming.rawHeaders, [PEER_HEADER, ...dropped])
    headers.push(...added(incoming))
    const lines = headers.map((text, at) => (at % 2 === 0 ? `${text}: ` : `${text}\r\n`)).join('')
    const hop = connect({ ...target, noDelay: true })
    hop.write(`${incoming.method} ${incoming.url} HTTP/1.1\r\n${lines}\r\n`, 'latin1')
    hop.write(head)
    const answers = gate === undefined ? new PassThrough() : gated(gate)
    socket.pipe(hop).pipe(answers, { end: false }).pipe(socket, { end: false })
    answers
      .on('error', () => socket.destroy())
      .once('end', () => socket.end(() => socket.destroy()))
    socket.once('close', () => hop.destroy())
    hop.on('error', () => {})
    hop.once('close', () => {
      done()
      if (hop.bytesRead > 0) answers.end()
      else refuseOn(socket, 502, ENDED)
    })
  }
}

/** workerd closes the connection when it answers before the end of an upload. A failed write would discard that answer unread, so only reads can fail. */
function connectForUpload(path: string): Socket {
  const socket = connect(path)
  const { _write: write } = socket
  socket._write = (bytes, encoding, done) => write.call(socket, bytes, encoding, () => done())
  return Object.assign(socket, { _writev: null })
}

const ENDED = 'the function ended before it answered'

export function refuse(outgoing: ServerResponse, status: number, text: string): void {
  outgoing.statusCode = status
  outgoing.setHeader('content-type', 'text/plain').end(`${text}\n`)
}

function passBack(answer: IncomingMessage, outgoing: ServerResponse, gate: Gate | undefined): void {
  const headers = headersOf(answer, NOT_IN_RESPONSE)
  try {
    outgoing.writeHead(answer.statusCode ?? 502, answer.statusMessage, headers)
  } catch {
    // Node parses some response heads that it refuses to write. Drop the connection, so that the exception does not end the host.
    return void outgoing.destroy()
  }
  if (answer.headers['content-length'] === undefined) sendHead(outgoing)
  else setImmediate(() => outgoing.writableEnded || sendHead(outgoing))
  const body =
    gate === undefined ? answer : answer.pipe(gated(gate)).on('error', () => outgoing.destroy())
  body.pipe(outgoing)
}

/** Returns the headers to forward, with `Content-Length` last: Node re-encodes a `Content-Disposition` that follows it. */
function headersOf({ rawHeaders, headers }: IncomingMessage, omitted: readonly string[]): string[] {
  const kept = without(rawHeaders, omitted)
  const length = headers['content-length']
  if (length !== undefined) kept.push('content-length', length)
  return kept
}

/** Sends the response head at once, by an empty write: on Node 20 `flushHeaders` garbles bytes beyond ASCII. On Bun only `flushHeaders` works. */
function sendHead(outgoing: ServerResponse): void {
  if ('Bun' in globalThis) outgoing.flushHeaders()
  else outgoing.write('', 'latin1')
}

function problemOf({ code }: NodeJS.ErrnoException): string {
  if (code !== 'HPE_HEADER_OVERFLOW') return ENDED
  return `the headers of a response must total at most ${HEAD_BYTES_MAX} bytes, but the function sent more`
}
