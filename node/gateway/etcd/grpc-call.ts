/**
 * One gRPC call on an HTTP/2 stream: reads its requests, runs the handler, and sends the responses
 * and then at most one status.
 */
import { BULK_BYTES_MIN } from '../../../base/turn-budget.ts'
import type { Caller } from '../access/access.ts'
import type { Call } from '../requests/call.ts'
import type { Job } from '../requests/long-reads.ts'
import type { Reader } from '../requests/read-scheduler.ts'
import { refuse } from '../requests/refusal.ts'
import { decodeMessage, encodeMessage, requestBytesMax } from './codec.ts'
import type { Taken } from './http2/frame-writer.ts'
import { WINDOW_DEFAULT } from './http2/frames.ts'
import { encodeHeaders } from './http2/hpack.ts'
import type { Http2Stream, StreamListener } from './http2/stream.ts'
import { Intake, MessageReader } from './inbox.ts'
import { protobufParts } from './long-codec.ts'
import { type FrontParts, type Method, type Streaming, StreamRpc, type Unary } from './rpc.ts'
import { Status, statusOf } from './status.ts'

const HEADERS = encodeHeaders({ ':status': '200', 'content-type': 'application/grpc' })
const SUCCESS = encodeHeaders({ 'grpc-status': '0' })
/**
 * The most characters of a status message. Percent-encoded, they still fit the 8 KiB that clients
 * accept as trailers.
 */
const STATUS_TEXT_MAX = 800
const INCOMPLETE = new Status('internal', 'grpc: the stream ended inside a message')
const DEADLINE_EXCEEDED = new Status('deadlineExceeded', 'context deadline exceeded')
const UNITS_MS: Readonly<Record<string, number>> = {
  H: 36e5,
  M: 6e4,
  S: 1e3,
  m: 1,
  u: 1e-3,
  n: 1e-6,
}
/** The longest delay of `setTimeout`, which fires at once for a longer one. */
const TIMER_MS_MAX = 2 ** 31 - 1

/** What the calls of one connection share. */
export interface CallParts extends FrontParts {
  /**
   * The account that all unary calls share in the read budget, which limits the answers that
   * clients have not read (requests/read-scheduler.ts). Each streaming call has its own account, so
   * that its unread responses block no other call.
   */
  readonly reader: Reader
  readonly intake: Intake
  readonly address: string | undefined
  readonly watches: { count: number }
  readonly closed: (call: GrpcCall) => void
}

export class GrpcCall implements StreamListener {
  readonly method: Method
  readonly stream: Http2Stream
  caller: Caller | null = null
  readonly #parts: CallParts
  readonly #messages: MessageReader
  /**
   * The state is `held` until the caller is admitted, and while a large request waits for the
   * connection's memory budget (`Intake`, inbox.ts).
   */
  #state: 'held' | 'receiving' | 'running' | 'finished' = 'held'
  #call: Call | null = null
  #rpc: StreamRpc | null = null
  /**
   * Frees what the call holds: its reservation in the `Intake` or, for a streaming call, its own
   * `Reader`.
   */
  #release: (() => void) | null = null
  /** Wakes the handler of a streaming call that waits for its next request. */
  #wake: (() => void) | null = null
  #hasResponded = false
  #deadline: ReturnType<typeof setTimeout> | undefined

  constructor(stream: Http2Stream, method: Method, parts: CallParts) {
    this.stream = stream
    this.method = method
    this.#parts = parts
    this.#messages = new MessageReader(requestBytesMax(method, parts.limits))
  }

  /** Whether the call's final gRPC status has been queued, or its stream has closed. */
  get isFinished(): boolean {
    return this.#state === 'finished'
  }

  get isRunning(): boolean {
    return this.#state === 'running'
  }

  /**
   * Fails the call when the time in its `grpc-timeout` header has passed. That is a number and a
   * unit, such as `500m`.
   */
  setDeadline(timeout: string): void {
    const [, amount, unit = ''] = /^(\d{1,8})(.)$/.exec(timeout) ?? []
    const ms = Math.ceil(Number(amount) * Number(UNITS_MS[unit]))
    if (Number.isNaN(ms)) this.fail(new Status('internal', `malformed grpc-timeout: ${timeout}`))
    else if (ms <= TIMER_MS_MAX) this.#deadline = setTimeout(() => this.fail(DEADLINE_EXCEEDED), ms)
  }

  start(caller: Caller | null): void {
    this.caller = caller
    if (this.method.streaming) this.#serveStream(this.method.streaming)
    else this.#receive()
  }

  /** Ends the call with this error, and gives up what it waits for. */
  fail(error: unknown): void {
    if (this.isFinished) return
    const { code, message } = statusOf(error, this.#parts.failed)
    // No status can follow a response that was sent in part.
    if (this.method.unary && this.#hasResponded) return this.stream.reset('internal')
    const text = message
      .slice(0, STATUS_TEXT_MAX)
      .replace(/[^ -$&-~]+/g, (other) => Buffer.from(other).toString('hex').replace(/../g, '%$&'))
    this.#finish(encodeHeaders({ 'grpc-status': String(code), 'grpc-message': text.trim() }))
  }

  /**
   * Ends the call, because its credentials have expired. A unary call whose handler is already
   * running may finish, unless it waits for a lock.
   */
  expire(reason: string): void {
    if (this.#call === null) this.fail(refuse('unauthorised', reason))
    else this.#call.expire(refuse('unauthorised', reason))
  }

  received(chunk: Buffer): void {
    if (this.isFinished || this.#call !== null) return
    this.#messages.add(chunk)
    this.#look()
  }

  ended(): void {
    this.#look()
  }

  closed(): void {
    this.#stop()
    this.#release?.()
    this.#parts.closed(this)
  }

  #receive(): void {
    if (this.isFinished) return
    this.#state = 'receiving'
    this.#look()
  }

  #look(): void {
    const { unary } = this.method
    if (unary === undefined) return this.#wake?.()
    if (this.#state !== 'receiving') return
    try {
      const bytes = this.#messages.take()
      if (bytes !== null) return void this.#answer(unary, bytes)
      if (this.stream.isEnded) throw INCOMPLETE
      const announced = this.#messages.announcedBytes ?? 0
      if (this.#release !== null) this.stream.allow(this.#messages.missingBytes)
      else if (Intake.isNeededFor(announced)) this.#reserve(announced)
    } catch (error) {
      this.fail(error)
    }
  }

  #reserve(bytes: number): void {
    this.#state = 'held'
    // Resume in a microtask, so that `#release` is set by then, and so that no call begins while
    // another one is ending.
    this.#release = this.#parts.intake.reserve(bytes, () => queueMicrotask(() => this.#receive()))
  }

  async #answer(handler: Unary<never>, bytes: Uint8Array): Promise<void> {
    const { backend, limits, reader, traces } = this.#parts
    const { request: requestType, response: responseType } = this.method
    const call = backend.store.begin({
      cutOff: reader.cutOff,
      user: this.caller?.user,
      isAdmin: this.caller?.role === 'admin',
      address: this.#parts.address,
      reader,
      traced:
        traces &&
        ((effect, ask) => traces.ofHttp(effect, Object.fromEntries(this.stream.headers), ask)),
    })
    this.#call = call
    this.#state = 'running'
    try {
      const decoded = call.convert('read', bytes.length, () =>
        decodeMessage(requestType, bytes, limits),
      )
      const request = decoded instanceof Promise ? await decoded : decoded
      // This wait comes last, because requests would pile up again in a later one.
      if (bytes.length >= BULK_BYTES_MIN) await call.bulkTurn(bytes.length)
      const encode = (response: object): Uint8Array => encodeMessage(responseType, response)
      const role = this.caller?.role ?? null
      const response = await handler(
        { backend, call, role, encode, sendLong: (long, job) => this.#sendLong(long, job) },
        request as never,
      )
      if (this.isFinished) return
      if (response !== null) {
        reader.sent(response.length)
        this.#write(response, (part) => reader.taken(part))
      }
      this.#finish(SUCCESS)
    } catch (error) {
      this.fail(error)
    }
  }

  async #sendLong(response: object, job: Job): Promise<null> {
    await job.send(protobufParts(this.method.response, response), (bytes, taken) =>
      this.#write(bytes, taken),
    )
    return null
  }

  #serveStream(handler: Streaming<never>): void {
    const { backend, watches } = this.#parts
    const reader = backend.store.reads.open(this.#parts.reader.cutOff)
    this.#release = () => reader.end()
    this.#state = 'running'
    this.#rpc = new StreamRpc({
      backend,
      role: this.caller?.role ?? null,
      user: this.caller?.user,
      reader,
      requiresLeader: this.stream.headers.get('hasleader') === 'true',
      watches,
      encode: (response) => encodeMessage(this.method.response, response),
      write: (bytes, taken) => {
        let unreadBytes = bytes.length
        reader.sent(unreadBytes)
        this.#write(bytes, (part) => {
          reader.taken(part)
          unreadBytes -= part
          if (unreadBytes === 0) taken()
        })
      },
      encodeLong: (response) => protobufParts(this.method.response, response),
      writeLong: (bytes, taken) => this.#write(bytes, taken),
      cut: () => this.stream.reset('internal'),
      ended: (error) => (error === undefined ? this.#finish(SUCCESS) : this.fail(error)),
    })
    void this.#rpc.run(handler, this.#requests())
  }

  /**
   * Yields the requests of a streaming call. The client's flow-control window is refilled only
   * while the handler waits for a request.
   */
  async *#requests(): AsyncIterable<object> {
    const { stream } = this
    const messages = this.#messages
    while (!this.isFinished) {
      const bytes = messages.take()
      if (bytes !== null) yield decodeMessage(this.method.request, bytes, this.#parts.limits)
      else if (stream.isEnded && messages.isEmpty) return
      else if (stream.isEnded) throw INCOMPLETE
      else {
        stream.allow(WINDOW_DEFAULT)
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
      }
    }
  }

  #write(bytes: Uint8Array, taken: Taken): void {
    if (!this.#hasResponded) this.stream.respond(HEADERS)
    this.#hasResponded = true
    this.stream.write(bytes, taken)
  }

  #finish(status: Buffer): void {
    if (this.isFinished) return
    this.#stop()
    this.stream.end(this.#hasResponded ? status : Buffer.concat([HEADERS, status]))
  }

  #stop(): void {
    if (this.isFinished) return
    this.#state = 'finished'
    clearTimeout(this.#deadline)
    this.#call?.end()
    this.#rpc?.end()
    this.#wake?.()
  }
}
