/**
 * The listening port, which HTTP/1.1 shares with the HTTP/2 of gRPC clients. The first bytes of a
 * connection decide. Under TLS the server prefers HTTP/1.1, so a client that offers both, as
 * browsers and curl do, never gets HTTP/2.
 */

import {
  createServer as createHttpServer,
  type IncomingMessage,
  type Server,
  type ServerOptions,
  type ServerResponse,
} from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { createServer, type Server as NetServer, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import {
  createServer as createTlsServer,
  type SecureContext,
  type SecureContextOptions,
  type TlsOptions,
} from 'node:tls'
import { rememberVerdicts } from './access/resumed-tls.ts'
import { allowHalfClosed, answerHalfClosed } from './http/wire/half-close.ts'

const IS_BUN = 'Bun' in globalThis
/** The start of the HTTP/2 connection preface. No request of HTTP/1.1 has this method. */
const PREFACE = Buffer.from('PRI ')
const TIMED_OUT = Object.assign(new Error('request timeout'), { code: 'ERR_HTTP_REQUEST_TIMEOUT' })

/**
 * The TLS certificate and key, in PEM. Clients are asked for a certificate only when `clientCa` is
 * given.
 */
export interface PortTls {
  readonly cert: string | Uint8Array
  readonly key: string | Uint8Array
  readonly clientCa?: string | Uint8Array | undefined
}

/** Chooses the certificate by the name in the handshake, which fails without one. */
export interface NamedTls {
  readonly contextOf: (name: string) => SecureContext | undefined
}

type Settings = ServerOptions &
  Readonly<Record<'headersTimeout' | 'requestTimeout' | 'keepAliveTimeout', number>>

export interface PortEvents {
  /** May take a paused socket with its first bytes away from the HTTP server. */
  readonly takes?: (socket: Socket) => boolean
  /** Called with a paused socket whose next bytes are the HTTP/2 preface. */
  readonly http2: (socket: Socket) => void
  /** Called when an HTTP/1.1 request is malformed or times out. */
  readonly unparsed: (error: Error, socket: Duplex) => void
}

export interface Port {
  /** Listens, and emits `connection` and `secureConnection`. */
  readonly listener: NetServer
  /** Emits the requests of HTTP/1.1. It is the listener itself, except on Bun. */
  readonly http: Server
}

export function createPort(
  settings: Settings,
  tls: PortTls | NamedTls | null,
  events: PortEvents,
): Port {
  const secure = tls && {
    ...certificatesOf(tls),
    ALPNProtocols: ['http/1.1', 'h2'],
    rejectUnauthorized: false,
    handshakeTimeout: settings.headersTimeout,
  }
  const sortWith = (serveHttp1: (socket: Socket) => void) => (socket: Socket) =>
    sort(socket, settings.headersTimeout, { ...events, serveHttp1 })
  if (IS_BUN) {
    // Bun's HTTP server accepts and reads its connections natively, and has no ALPN. So a plain
    // server listens, and hands them over.
    const http = createHttpServer(settings).on('clientError', events.unparsed)
    allowHalfClosed(http)
    const accept = sortWith(timedHttp1(http, settings))
    if (secure === null)
      return { listener: createServer({ noDelay: true, allowHalfOpen: true }, accept), http }
    const listener = createTlsServer({ ...secure, noDelay: true }, accept)
    return { listener: listener.on('tlsClientError', (_error, socket) => socket.destroy()), http }
  }
  const http =
    secure === null
      ? createHttpServer(settings)
      : (createHttpsServer({ ...settings, ...secure }) as Server)
  allowHalfClosed(http)
  const event = secure === null ? 'connection' : 'secureConnection'
  const [serveHttp1] = http.listeners(event) as [(socket: Socket) => void]
  http.off(event, serveHttp1).on(event, sortWith(serveHttp1.bind(http)))
  http.on('clientError', events.unparsed)
  if (secure?.requestCert) rememberVerdicts(http)
  return { listener: http, http }
}

function certificatesOf(tls: PortTls | NamedTls): TlsOptions {
  if ('cert' in tls) return { ...secureContextOf(tls), requestCert: tls.clientCa !== undefined }
  return {
    SNICallback(name, done): void {
      const context = tls.contextOf(name)
      done(context ? null : new Error('there is no certificate for this name'), context)
    },
  }
}

export function secureContextOf({ cert, key, clientCa }: PortTls): SecureContextOptions {
  const ca = clientCa === undefined ? {} : { ca: Buffer.from(clientCa) }
  return { cert: Buffer.from(cert), key: Buffer.from(key), ...ca }
}

/**
 * Reads until the first bytes tell HTTP/2 from HTTP/1.1, puts them back, and passes the socket to
 * that protocol's server.
 */
function sort(
  socket: Socket,
  timeoutMs: number,
  to: PortEvents & { readonly serveHttp1: (socket: Socket) => void },
): void {
  let first: Buffer = Buffer.alloc(0)
  const timer = setTimeout(() => {
    socket.off('data', onData)
    to.unparsed(TIMED_OUT, socket)
  }, timeoutMs)
  const onEnd = (): void => void socket.destroy()
  const onData = (chunk: Buffer): void => {
    first = first.length === 0 ? chunk : Buffer.concat([first, chunk])
    const isHttp2 = PREFACE.subarray(0, first.length).equals(first.subarray(0, PREFACE.length))
    if (isHttp2 && first.length < PREFACE.length) return
    clearTimeout(timer)
    socket.off('data', onData).off('end', onEnd).pause().unshift(first)
    if (isHttp2) return to.http2(socket)
    if (!to.takes?.(socket)) setImmediate(handOver, socket, to.serveHttp1)
  }
  socket
    .on('data', onData)
    .on('end', onEnd)
    .on('error', () => {})
  socket.on('close', () => clearTimeout(timer))
}

/**
 * Node's HTTP parser reads from the socket's handle, past the stream's buffer. If it pauses the
 * socket while chunks are still buffered, later bytes overtake them. So the parser gets all
 * buffered bytes as one chunk, in a turn in which no read is under way.
 */
function handOver(socket: Socket, serveHttp1: (socket: Socket) => void): void {
  if (socket.destroyed) return
  socket.unshift(socket.read(socket.readableLength))
  // Deno's TLS sockets send nothing once they have got a FIN.
  answerHalfClosed(socket, !('Deno' in globalThis && 'encrypted' in socket))
  serveHttp1(socket)
  socket.resume()
}

/**
 * Hands sockets to an HTTP server of Bun, and enforces the timeouts, which Bun does not apply to
 * such sockets.
 */
function timedHttp1(http: Server, settings: Settings): (socket: Socket) => void {
  const states = new WeakMap<Duplex, { timer?: NodeJS.Timeout; last?: IncomingMessage }>()
  const limit = (socket: Duplex, ms: number, expire: () => void): void => {
    const state = states.get(socket) ?? {}
    clearTimeout(state.timer)
    if (!socket.destroyed) state.timer = setTimeout(expire, ms)
  }
  const late = (socket: Duplex): void => void http.emit('clientError', TIMED_OUT, socket)
  const onRequest = (request: IncomingMessage, response: ServerResponse): void => {
    const { socket } = request
    const state = states.get(socket) ?? {}
    state.last = request
    limit(socket, settings.requestTimeout, () => request.complete || late(socket))
    response.on('finish', () => {
      if (state.last !== request) return
      // The socket closes one second after the announced keep-alive timeout, as in Node.
      limit(socket, settings.keepAliveTimeout + 1000, () => socket.destroy())
      // The parser has already seen these bytes. If they started no new request, the head of the
      // next request is incomplete.
      socket.once('data', () => {
        if (state.last === request) limit(socket, settings.headersTimeout, () => late(socket))
      })
    })
  }
  http.on('request', onRequest).on('checkContinue', onRequest)
  http.on('upgrade', (_request, socket) => {
    clearTimeout(states.get(socket)?.timer)
    delete states.get(socket)?.last
  })
  return (socket) => {
    states.set(socket, {})
    limit(socket, settings.headersTimeout, () => late(socket))
    socket.on('close', () => clearTimeout(states.get(socket)?.timer))
    http.emit('connection', socket)
  }
}
