/** One gRPC call on an HTTP/2 stream: reads its requests, runs the handler, and sends the responses and the status exactly once. */
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2'
import type { Caller } from '../access/access.ts'
import type { Call } from '../requests/call.ts'
import type { Reader } from '../requests/read-turns.ts'
import { decodeMessage, encodeMessage, joinMessages, requestBytesMax } from './codec.ts'
import { Intake, MessageReader } from './inbox.ts'
import { type FrontParts, type Method, type Streaming, StreamRpc, type Unary } from './rpc.ts'
import { Status, statusOf } from './status.ts'

const HEADERS = { ':status': 200, 'content-type': 'application/grpc' }
const WITH_TRAILERS = { waitForTrailers: true, sendDate: false }
const SUCCESS = { 'grpc-status': '0' }
const PART_BYTES = 1024 * 1024
const EVENTS = ['data', 'end', 'close', 'wantTrailers']
const INCOMPLETE = new Status('internal', 'grpc: the stream ended inside a message')

/** What the calls of one connection share. */
export interface CallParts extends FrontParts {
  /** The account of all single responses. A stream of responses has its own, since a client may leave one unread and go on with others. */
  readonly reader: Reader
  readonly intake: Intake
  readonly watches: { count: number }
}

export class GrpcCall {
  readonly method: Method
  caller: Caller | null = null
  readonly #stream: ServerHttp2Stream
  readonly #headers: IncomingHttpHeaders
  readonly #parts: CallParts
  #call: Call | null = null
  #rpc: StreamRpc | null = null
  /** Gives back what the call holds: room in the intake, or the account of a stream. */
  #release: (() => void) | null = null
  #unreadBytes = 0
  #trailers: object = SUCCESS
  #isFinished = false

  constructor(
    stream: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
    method: Method,
    parts: CallParts,
  ) {
    this.#stream = stream
    this.#headers = headers
    this.method = method
    this.#parts = parts
  }

  /** It has its status, or its client has gone. */
  get isFinished(): boolean {
    return this.#isFinished
  }

  get isRunning(): boolean {
    return !this.#isFinished && (this.#call !== null || this.#rpc !== null)
  }

  start(caller: Caller | null): void {
    this.caller = caller
    const { method } = this
    const messages = new MessageReader(requestBytesMax(method, this.#parts.limits))
    if (method.unary) this.#receiveOne(messages, method.unary)
    else this.#serveStream(messages, method.streaming)
  }

  /** Ends the call with this error, and gives up what it waits for. */
  fail(error: unknown): void {
    if (this.#isFinished) return
    const { code, message } = statusOf(error, this.#parts.failed)
    const text = message.replace(/[^ -$&-~]+/g, (other) =>
      Buffer.from(other).toString('hex').replace(/../g, '%$&'),
    )
    this.#trailers = { 'grpc-status': String(code), 'grpc-message': text }
    this.#finish()
  }

  /** The stream is gone. */
  closed(): void {
    this.#stop()
    this.#release?.()
    if (this.#unreadBytes > 0) this.#parts.reader.taken(this.#unreadBytes)
    // A closed stream survives a collection of young objects. What its listeners hold would too.
    if (this.method.unary) for (const event of EVENTS) this.#stream.removeAllListeners(event)
  }

  #receiveOne(messages: MessageReader, handler: Unary<never>): void {
    this.#stream.on('data', (chunk: Buffer) => {
      if (this.#isFinished || this.#call !== null) return
      try {
        messages.add(chunk)
        const bytes = messages.take()
        if (bytes !== null) void this.#answer(handler, bytes)
        else if (this.#release === null) this.#reserve(messages.announcedBytes ?? 0)
      } catch (error) {
        this.fail(error)
      }
    })
    this.#stream.on('end', () => this.#call === null && this.fail(INCOMPLETE))
  }

  #reserve(bytes: number): void {
    if (!Intake.isNeededFor(bytes)) return
    this.#stream.pause()
    this.#release = this.#parts.intake.reserve(bytes, () => this.#stream.resume())
  }

  async #answer(handler: Unary<never>, bytes: Uint8Array): Promise<void> {
    const { backend, limits, reader, traces } = this.#parts
    const { request: requestType, response: responseType } = this.method
    const call = backend.store.begin({
      cutOff: reader.cutOff,
      reader,
      traced: traces && ((effect, ask) => traces.ofHttp(effect, this.#headers, ask)),
    })
    this.#call = call
    try {
      const decoded = call.convert('read', bytes.length, () =>
        decodeMessage(requestType, bytes, limits),
      )
      const request = decoded instanceof Promise ? await decoded : decoded
      const encode = (response: object): Uint8Array => encodeMessage(responseType, response)
      const role = this.caller?.role ?? null
      const response = await handler(
        { backend, call, role, encode, join: joinMessages },
        request as never,
      )
      if (this.#isFinished) return
      this.#unreadBytes = response.length
      reader.sent(response.length)
      this.#finish(response)
    } catch (error) {
      this.fail(error)
    }
  }

  #serveStream(messages: MessageReader, handler: Streaming<never>): void {
    const { backend, watches } = this.#parts
    const reader = backend.store.reads.open(this.#parts.reader.cutOff)
    this.#release = () => reader.end()
    this.#rpc = new StreamRpc({
      backend,
      role: this.caller?.role ?? null,
      reader,
      requiresLeader: this.#headers.hasleader === 'true',
      watches,
      encode: (response) => encodeMessage(this.method.response, response),
      write: (bytes, taken) => {
        if (!this.#respond()) return
        reader.sent(bytes.length)
        this.#stream.write(bytes, () => {
          reader.taken(bytes.length)
          taken()
        })
      },
      ended: (error) => (error === undefined ? this.#finish() : this.fail(error)),
    })
    void this.#rpc.run(handler, this.#requests(messages))
  }

  /** The stream is read only while the handler waits for a request. */
  async *#requests(messages: MessageReader): AsyncIterable<object> {
    const stream = this.#stream
    let wake = (): void => {}
    let isEnded = false
    const end = (): void => {
      isEnded = true
      wake()
    }
    stream.on('end', end).on('close', end)
    stream.on('data', (chunk: Buffer) => {
      if (this.#isFinished) return
      messages.add(chunk)
      stream.pause()
      wake()
    })
    while (!this.#isFinished) {
      const bytes = messages.take()
      if (bytes !== null) yield decodeMessage(this.method.request, bytes, this.#parts.limits)
      else if (isEnded && messages.isEmpty) return
      else if (isEnded) throw INCOMPLETE
      else {
        await new Promise<void>((resolve) => {
          wake = resolve
          stream.resume()
        })
      }
    }
  }

  /** False: the client has reset the stream. */
  #respond(): boolean {
    const stream = this.#stream
    if (stream.destroyed || stream.closed) return false
    if (stream.headersSent) return true
    stream.respond(HEADERS, WITH_TRAILERS)
    stream.on('wantTrailers', () => {
      if (!stream.destroyed && !stream.closed)
        stream.sendTrailers(this.#trailers as IncomingHttpHeaders)
    })
    return true
  }

  #finish(response?: Uint8Array): void {
    if (this.#isFinished) return
    this.#stop()
    const stream = this.#stream
    if (stream.destroyed || stream.closed) return
    if (response === undefined && !stream.headersSent) {
      stream.respond({ ...HEADERS, ...this.#trailers }, { endStream: true })
    } else if (this.#respond()) this.#end(response)
    // What the client still sends is thrown away.
    stream.resume()
  }

  /** A large response leaves in parts, so that the read budget sees a slow client take it. */
  #end(bytes: Uint8Array | undefined): void {
    const stream = this.#stream
    if (bytes === undefined || bytes.length <= PART_BYTES) return void stream.end(bytes)
    stream.write(bytes.subarray(0, PART_BYTES), () => {
      if (stream.destroyed || stream.closed) return
      this.#unreadBytes -= PART_BYTES
      this.#parts.reader.taken(PART_BYTES)
      this.#end(bytes.subarray(PART_BYTES))
    })
  }

  #stop(): void {
    this.#isFinished = true
    this.#call?.end()
    this.#rpc?.end()
  }
}
