/**
 * One HTTP/2 connection of a gRPC client: who calls, how many calls it may have, and when it is
 * closed.
 */
import type { Socket } from 'node:net'
import { ChurnMap } from '../../../base/churn-map.ts'
import { type Caller, whyExpired } from '../access/access.ts'
import type { TokenEpochs } from '../access/client-tokens.ts'
import { callerOf } from './callers.ts'
import { type CallParts, GrpcCall } from './grpc-call.ts'
import { encodeHeaders } from './http2/hpack.ts'
import type { RequestHeaders } from './http2/request-headers.ts'
import { Http2Session } from './http2/session.ts'
import type { Http2Stream } from './http2/stream.ts'
import { Intake } from './inbox.ts'
import { asServed, grpcMethod } from './methods.ts'
import { type FrontParts, requireRole } from './rpc.ts'
import { STOPPED, Status, TOO_MANY_REQUESTS } from './status.ts'

/**
 * HTTP/2 streams allowed beyond the limit of calls, so that the first excess calls get an error
 * status. A client queues the rest.
 */
const SPARE_STREAMS = 256
/**
 * The most open calls of Authenticate and of health checks on a connection that has not shown valid
 * credentials yet.
 */
const STRANGERS_MAX = 64
const TIMEOUT = 'grpc-timeout'
const NOT_GRPC = encodeHeaders({ ':status': '415' })
const LATE = new Status(
  'deadlineExceeded',
  'the request did not arrive in time: the client opened the gRPC call, but has not sent its whole message',
)

type Kind = 'unary' | 'streaming' | 'stranger'

interface Judged {
  headers: RequestHeaders
  caller: Caller | Promise<Caller>
}

export class GrpcConnection {
  readonly #socket: Socket
  readonly #parts: CallParts
  readonly #session: Http2Session
  /**
   * The open calls, each with the counter of `#open` that it counts in, or null before its
   * admission.
   */
  readonly #calls = new ChurnMap<GrpcCall, Kind | null>()
  /**
   * The last headers that were authenticated, and the result. Most clients send the same with every
   * call.
   */
  #known: Judged | null = null
  /**
   * The numbers of admitted calls that are open. `stranger` counts the calls that need no
   * credentials.
   */
  readonly #open = { unary: 0, streaming: 0, stranger: 0 }
  #isProved = false
  /**
   * The calls whose handler was not running at the last `#check`: their request was incomplete, or
   * their response had not left.
   */
  #stalled: readonly { readonly call: GrpcCall; readonly sentBytes: number }[] = []

  /** The socket's next bytes are the client's preface. */
  constructor(socket: Socket, parts: FrontParts) {
    const { limits } = parts
    const reader = parts.backend.store.reads.open(() => socket.destroy())
    this.#socket = socket
    this.#parts = {
      ...parts,
      address: socket.remoteAddress,
      reader,
      intake: new Intake(2 * limits.frameBytesMax),
      watches: { count: 0 },
      closed: (call) => this.#closed(call),
    }
    const checking = setInterval(() => this.#check(), limits.silenceMsMax)
    const proving = setTimeout(() => this.#isProved || this.#sendAway(), limits.headerTimeoutMs)
    // The port keeps half-closed connections open, as HTTP/1.1 needs. HTTP/2 has no use for them,
    // so close it here.
    socket.on('end', () => socket.destroy())
    socket.on('close', () => {
      clearInterval(checking)
      clearTimeout(proving)
      reader.end()
    })
    this.#session = new Http2Session(socket, limits.inFlightMax + SPARE_STREAMS, {
      opened: (stream) => this.#opened(stream),
      ended: () => this.#isProved || this.#cutLater(),
      failed: parts.failed,
    })
  }

  /**
   * Called after the tokens or users have changed. Drops the cached authentication, and expires the
   * calls whose credentials became invalid.
   */
  renewTokens(tokens: TokenEpochs): void {
    this.#known = null
    for (const call of this.#calls.keys()) {
      const reason = whyExpired(call.caller, tokens)
      if (reason !== null) call.expire(reason)
    }
  }

  /**
   * Sends GOAWAY, so that the client starts no more calls on this connection. The connection ends
   * with its last call.
   */
  drain(): void {
    this.#session.drain()
  }

  close(): void {
    for (const call of this.#calls.keys()) call.fail(STOPPED)
    this.#sendAway()
  }

  #opened(stream: Http2Stream): void {
    const { headers } = stream
    const isGrpc = headers.get('content-type')?.startsWith('application/grpc')
    if (headers.get(':method') !== 'POST' || !isGrpc) return stream.end(NOT_GRPC)
    const method = asServed(grpcMethod(headers.get(':path') ?? ''), this.#parts)
    const call = new GrpcCall(stream, method, this.#parts)
    stream.listener = call
    this.#calls.set(call, null)
    const timeout = headers.get(TIMEOUT)
    if (timeout !== undefined) call.setDeadline(timeout)
    let caller = method.role === null ? null : this.#callerOf(headers)
    if (caller !== null && method.role === 'admin') caller = this.#confirmed(caller)
    if (!(caller instanceof Promise)) return this.#start(call, caller)
    caller.then(
      (judged) => this.#start(call, judged),
      (error: unknown) => call.fail(error),
    )
  }

  async #confirmed(judged: Caller | Promise<Caller>): Promise<Caller> {
    const caller = await judged
    await this.#parts.confirmAdmin(caller)
    return caller
  }

  #start(call: GrpcCall, caller: Caller | null): void {
    if (call.isFinished) return
    try {
      const kind = caller === null ? this.#admitStranger() : this.#admit(call, caller)
      this.#calls.set(call, kind)
      this.#count(kind, 1)
      call.start(caller)
    } catch (error) {
      call.fail(error)
    }
  }

  #closed(call: GrpcCall): void {
    const kind = this.#calls.get(call)
    this.#calls.delete(call)
    if (kind) this.#count(kind, -1)
  }

  #count(kind: Kind, change: number): void {
    const { shares, connections } = this.#parts
    const open = this.#open
    if (kind === 'unary') shares.count(open.unary, open.unary + change)
    open[kind] += change
    if (open.unary + open.streaming === 0) connections.rest(this.#socket)
  }

  #callerOf(headers: RequestHeaders): Caller | Promise<Caller> {
    if (this.#known !== null && haveSameClaim(this.#known.headers, headers)) {
      // The next call probably comes with this same Map object, and comparing by identity is the
      // cheapest.
      this.#known.headers = headers
      return this.#known.caller
    }
    const socket = this.#socket
    this.#parts.connections.asked(socket)
    // The access rules take HTTP/1.0 as a sign of a proxy. Such a proxy cannot forward gRPC, so
    // report 1.1, which they accept.
    const asking = {
      headers: { ...Object.fromEntries(headers), host: headers.get(':authority') },
      socket,
      httpVersion: '1.1',
    }
    const judged = callerOf(this.#parts.access, asking)
    const known: Judged = { headers, caller: judged }
    this.#known = known
    judged.then(
      (caller) => Object.assign(known, { caller }),
      (error: unknown) => {
        // Cache only a rejection of the credentials (a Status). Another failure, such as a failed
        // lookup of the user, may be temporary.
        if (!(error instanceof Status)) this.#known = null
      },
    )
    return judged
  }

  /**
   * Checks the caller's role and the limits on calls and clients, and returns whether the call
   * counts as unary or streaming. Throws a Status.
   */
  #admit({ method }: GrpcCall, caller: Caller): Kind {
    const { limits, shares } = this.#parts
    const open = this.#open
    this.#isProved = true
    requireRole(caller.role, method.role ?? 'read')
    const hasRoom = method.unary ? shares.admits(open.unary) : open.streaming < limits.watchesMax
    if (!hasRoom || open.unary + open.streaming >= limits.inFlightMax) throw TOO_MANY_REQUESTS
    if (!this.#parts.admit(this.#socket, caller)) throw TOO_MANY_REQUESTS
    return method.unary ? 'unary' : 'streaming'
  }

  #admitStranger(): Kind {
    if (this.#open.stranger >= STRANGERS_MAX && !this.#isProved) throw TOO_MANY_REQUESTS
    return 'stranger'
  }

  /**
   * Ends a connection that answers no ping, and calls whose request has not arrived, or whose
   * response has not advanced, since the last check.
   */
  #check(): void {
    if (!this.#session.ping()) return void this.#socket.destroy()
    for (const { call, sentBytes } of this.#stalled) {
      if (call.isRunning || call.stream.sentBytes > sentBytes) continue
      if (call.isFinished) call.stream.reset('cancel')
      else call.fail(LATE)
    }
    this.#stalled = this.#calls
      .keys()
      .filter((call) => !call.isRunning)
      .map((call) => ({ call, sentBytes: call.stream.sentBytes }))
  }

  /** Sends GOAWAY and starts `#cutLater`. The client reconnects when it needs to. */
  #sendAway(): void {
    this.drain()
    this.#cutLater()
  }

  /**
   * Destroys the socket after `lingerMs`, unless an unauthenticated client authenticates in the
   * meantime.
   */
  #cutLater(): void {
    const wasProved = this.#isProved
    const cut = () => (wasProved || !this.#isProved) && this.#socket.destroy()
    setTimeout(cut, this.#parts.limits.lingerMs).unref()
  }
}

/**
 * Returns whether the headers are equal apart from the path and the timeout, which change from call
 * to call.
 */
function haveSameClaim(known: RequestHeaders, given: RequestHeaders): boolean {
  if (given === known) return true
  for (const name of given.keys()) {
    if (name !== ':path' && name !== TIMEOUT && given.get(name) !== known.get(name)) return false
  }
  return given.size - Number(given.has(TIMEOUT)) === known.size - Number(known.has(TIMEOUT))
}
