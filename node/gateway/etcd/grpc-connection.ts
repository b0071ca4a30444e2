/** One HTTP/2 connection of a gRPC client: who calls, how many calls it may have, and when it is closed. */
import {
  constants,
  createServer,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { TokenEpochs } from '../../options/client-tokens.ts'
import { type Caller, isExpired } from '../access/access.ts'
import { callerOf } from './callers.ts'
import { type CallParts, GrpcCall } from './grpc-call.ts'
import { Intake } from './inbox.ts'
import { grpcMethod } from './methods.ts'
import { type FrontParts, requireRole } from './rpc.ts'
import { INVALID_TOKEN, STOPPED, Status, TOO_MANY_REQUESTS } from './status.ts'

/** Beyond the limit of calls, so that the first calls above it get a status. A client queues the rest. */
const SPARE_STREAMS = 256
/** Open calls of Authenticate on a connection that has shown no credentials. */
const STRANGERS_MAX = 64
/** All streams together. Node takes what arrives at once, so this holds no memory. */
const CONNECTION_WINDOW_BYTES = 4 * 1024 * 1024
/** In MB. The read budget bounds unsent responses; Node's own limit of 10 would refuse calls beside one large response. */
const SESSION_MEMORY_MAX = 1024
const HEAD_BYTES_MAX = 16 * 1024
const LATE = new Status('deadlineExceeded', 'the request did not arrive in time')

export class GrpcConnection {
  readonly #socket: Socket
  readonly #parts: CallParts
  readonly #calls = new Map<GrpcCall, ServerHttp2Stream>()
  #session: ServerHttp2Session | null = null
  /** The last headers that were judged, and the result. Most clients send the same with every call. */
  #known: { readonly headers: IncomingHttpHeaders; caller: Caller | Promise<Caller> } | null = null
  /** Calls that were admitted and are open. */
  readonly #open = { unary: 0, streaming: 0 }
  #strangers = 0
  #isProved = false
  #isPingDue = false
  /** Calls that were not running at the last check. */
  #stalled: readonly GrpcCall[] = []

  /** `bytes` is the socket, or a stream over it. It begins with the client's preface. */
  constructor(socket: Socket, bytes: Duplex, parts: FrontParts) {
    const { limits } = parts
    const reader = parts.backend.store.reads.open(() => this.#destroy())
    this.#socket = socket
    this.#parts = {
      ...parts,
      reader,
      intake: new Intake(2 * limits.frameBytesMax),
      watches: { count: 0 },
    }
    const checking = setInterval(() => this.#check(), limits.silenceMsMax)
    const proving = setTimeout(() => this.#isProved || this.#sendAway(), limits.headerTimeoutMs)
    // The port keeps half-closed connections open, as HTTP/1.1 needs.
    socket.on('end', () => this.#destroy())
    socket.on('close', () => {
      clearInterval(checking)
      clearTimeout(proving)
      reader.end()
      this.#destroy()
    })
    const maxConcurrentStreams = limits.inFlightMax + SPARE_STREAMS
    const settings = { maxConcurrentStreams, maxHeaderListSize: HEAD_BYTES_MAX }
    // A server of its own, since only so a session tells on every runtime which socket it has.
    createServer({ settings, maxSessionMemory: SESSION_MEMORY_MAX })
      .on('session', (session) => {
        this.#session = session
        session.on('error', () => {}).on('close', () => bytes.end())
        // After this call Bun stops renewing the windows of streams.
        if (!('Bun' in globalThis)) session.setLocalWindowSize(CONNECTION_WINDOW_BYTES)
      })
      .on('stream', (stream, headers) => this.#opened(stream, headers))
      .emit('connection', bytes)
  }

  /** Calls that have no end of their own end with their token. */
  renewTokens(tokens: TokenEpochs): void {
    this.#known = null
    for (const call of this.#calls.keys()) {
      if (call.method.streaming && isExpired(call.caller?.epoch, tokens)) call.fail(INVALID_TOKEN)
    }
  }

  /** The client is to make its next calls elsewhere. The connection ends with its last call. */
  drain(): void {
    this.#session?.close()
  }

  close(): void {
    for (const call of this.#calls.keys()) call.fail(STOPPED)
    this.#sendAway()
  }

  #opened(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
    stream.on('error', ignore)
    if (headers[':method'] !== 'POST' || !headers['content-type']?.startsWith('application/grpc')) {
      if (!stream.closed) stream.respond({ ':status': 415 }, { endStream: true })
      return
    }
    const method = grpcMethod(headers[':path'] ?? '')
    const call = new GrpcCall(stream, headers, method, this.#parts)
    let leave: (() => void) | null = null
    this.#calls.set(call, stream)
    stream.on('close', () => {
      this.#calls.delete(call)
      call.closed()
      leave?.()
    })
    const admit = (caller: Caller | null): void => {
      if (call.isFinished) return
      try {
        leave = caller === null ? this.#admitStranger() : this.#admit(call, caller)
        call.start(caller)
      } catch (error) {
        call.fail(error)
      }
    }
    const caller = method.role === null ? null : this.#callerOf(headers)
    if (caller instanceof Promise) caller.then(admit, (error: unknown) => call.fail(error))
    else admit(caller)
  }

  #callerOf(headers: IncomingHttpHeaders): Caller | Promise<Caller> {
    if (this.#known !== null && haveSameClaim(this.#known.headers, headers))
      return this.#known.caller
    const socket = this.#socket
    this.#parts.connections.asked(socket)
    // The version tells of an old proxy, which cannot pass gRPC on.
    const asking = {
      headers: { ...headers, host: headers[':authority'] },
      socket,
      httpVersion: '1.1',
    }
    const judged = callerOf(this.#parts.access, asking)
    const known: { headers: IncomingHttpHeaders; caller: Caller | Promise<Caller> } = {
      headers,
      caller: judged,
    }
    this.#known = known
    judged.then((caller) => Object.assign(known, { caller }), ignore)
    return judged
  }

  /** Returns what to call at the end of the call. Throws a Status. */
  #admit({ method }: GrpcCall, caller: Caller): () => void {
    const { limits, shares, connections } = this.#parts
    const open = this.#open
    const kind = method.unary ? 'unary' : 'streaming'
    this.#isProved = true
    requireRole(caller.role, method.role ?? 'read')
    const hasRoom = method.unary ? shares.admits(open.unary) : open.streaming < limits.watchesMax
    if (!hasRoom || open.unary + open.streaming >= limits.inFlightMax) throw TOO_MANY_REQUESTS
    if (!this.#parts.admit(this.#socket, caller)) throw TOO_MANY_REQUESTS
    const count = (change: number): void => {
      if (kind === 'unary') shares.count(open.unary, open.unary + change)
      open[kind] += change
      if (open.unary + open.streaming === 0) connections.rest(this.#socket)
    }
    count(1)
    return () => count(-1)
  }

  #admitStranger(): () => void {
    if (this.#strangers >= STRANGERS_MAX && !this.#isProved) throw TOO_MANY_REQUESTS
    this.#strangers++
    return () => this.#strangers--
  }

  /** Ends a connection that answers no ping, and calls whose request, or whose end, has not arrived since the last check. */
  #check(): void {
    const session = this.#session
    if (this.#isPingDue || session === null || session.destroyed) return this.#destroy()
    this.#isPingDue = true
    session.ping((error) => {
      this.#isPingDue = Boolean(error)
    })
    for (const call of this.#stalled) {
      if (call.isRunning) continue
      if (call.isFinished) this.#calls.get(call)?.close(constants.NGHTTP2_CANCEL)
      else call.fail(LATE)
    }
    this.#stalled = [...this.#calls.keys()].filter((call) => !call.isRunning)
  }

  /** With GOAWAY, after which a client connects again when it needs to. */
  #sendAway(): void {
    const wasProved = this.#isProved
    this.drain()
    const cut = () => (wasProved || !this.#isProved) && this.#destroy()
    setTimeout(cut, this.#parts.limits.lingerMs).unref()
  }

  #destroy(): void {
    this.#session?.destroy()
    this.#socket.destroy()
  }
}

/** Equal but for what changes from call to call. */
function haveSameClaim(known: IncomingHttpHeaders, given: IncomingHttpHeaders): boolean {
  let count = 0
  for (const name in given) {
    if (name === ':path' || name === 'grpc-timeout') continue
    if (given[name] !== known[name]) return false
    count++
  }
  for (const name in known) if (name !== ':path' && name !== 'grpc-timeout') count--
  return count === 0
}

function ignore(): void {}
