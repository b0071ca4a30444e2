/**
 * One HTTP request and its answer. Unless the client disconnects first, it is answered exactly
 * once: by its handler, by a refusal, or by `interrupt` when the node closes. Knows nothing of keys
 * or of Raft.
 */
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import type { ErrorBody } from '../../../../protocol/protocol.ts'
import type { Caller } from '../../access/access.ts'
import type { Call } from '../../requests/call.ts'
import { errorBody, Refusal, tooLarge } from '../../requests/refusal.ts'
import type { Operation } from '../openapi/openapi-parts.ts'
import { etagOf } from '../routes/conditions.ts'
import { corsHeaders, EVENT_STREAM_HEADERS, retryStream } from './browsers.ts'
import { codedBytesMax, codingOf, uncompressed } from './content-coding.ts'
import { type ProblemOptions, problemOf } from './problem.ts'
import { NO_QUERY, type Target } from './request-target.ts'
import { hasBody, type Reply, type StreamSource, type Wire } from './wire.ts'

const NO_TARGET: Target = { path: '', query: NO_QUERY }
const JSON_TYPE = { 'content-type': 'application/json' }

export type Method = 'GET' | 'HEAD' | 'PUT' | 'POST' | 'PATCH' | 'DELETE'

export class Exchange {
  readonly request: IncomingMessage
  readonly #wire: Wire
  readonly call: Call
  target: Target = NO_TARGET
  /** The OpenAPI description of the request's route, or null until the route is found. */
  operation: Operation | null = null
  /**
   * Who sent the request. It is null before authentication, and for routes that are open to every
   * caller.
   */
  #caller: Caller | null = null
  readonly hasBody: boolean
  readonly #headers: OutgoingHttpHeaders = {
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
  }
  #source: StreamSource | null = null
  #expired: ErrorBody | null = null

  /** `closed` is called when the answer has left, or the client is gone. */
  constructor(wire: Wire, call: Call, closed: (exchange: Exchange) => void) {
    this.request = wire.request
    this.#wire = wire
    this.call = call
    this.hasBody = hasBody(wire.request)
    wire.onClose = () => {
      call.end()
      this.#source?.interrupt?.(errorBody('closing', 'the client has gone'))
      closed(this)
      this.#source?.close()
    }
  }

  get caller(): Caller | null {
    return this.#caller
  }

  /** Records the authenticated caller, whose grants then limit the call. */
  identify(caller: Caller): void {
    this.#caller = caller
    this.call.user = caller.user
    this.call.isAdmin = caller.role === 'admin'
  }

  get answered(): boolean {
    return this.call.isOver
  }

  /** Adds headers to the answer, whether it is a success or an error. */
  header(headers: OutgoingHttpHeaders): void {
    Object.assign(this.#headers, headers)
  }

  /**
   * Reads and decodes the whole body, and refuses it before holding much more than `bytesMax`.
   * `what` names the body in the error.
   */
  async body(what: string, bytesMax: number): Promise<Uint8Array> {
    const coding = this.hasBody ? codingOf(this.request.headers) : ''
    if (coding === '') return this.#receive(what, bytesMax, bytesMax)
    const coded = await this.#receive(what, bytesMax, codedBytesMax(bytesMax))
    const decode = (): Uint8Array => uncompressed(coded, coding, { what, bytesMax })
    return this.call.whenRoom('read', decode, ({ length }) => length)
  }

  /**
   * Reads the body as it was sent, up to `sentBytesMax`. A refusal names `bytesMax`, the limit
   * after decompression.
   */
  #receive(what: string, bytesMax: number, sentBytesMax: number): Uint8Array | Promise<Uint8Array> {
    const announced = Number(this.request.headers['content-length'] ?? 0)
    if (announced > sentBytesMax) throw tooLarge(what, announced, bytesMax)
    return this.#wire.receive(this.call, { what, bytesMax, sentBytesMax })
  }

  reply(reply: Reply): void {
    if (this.answered) return
    this.call.answered()
    const { parts, body = '' } = reply
    const partBytes = parts?.reduce((sum, { length }) => sum + length, 0) ?? 0
    const headers = Object.assign(this.#headers, reply.headers)
    // 204 and 304 have no body. Content-Length is forbidden for 204, and would be wrong for 304.
    if (reply.status !== 204 && reply.status !== 304) {
      headers['content-length'] = partBytes + Buffer.byteLength(body)
    }
    this.call.reader.sent(partBytes + body.length)
    this.#wire.send(reply, headers)
  }

  /**
   * Sends a body in parts, each made when the socket has room for it. The connection is cut when a
   * part cannot be made.
   */
  stream(source: StreamSource): void {
    if (this.answered) return source.close()
    this.call.answered()
    const { sizeBytes } = source
    const headers = {
      ...this.#headers,
      ...source.headers,
      ...(sizeBytes !== null && { 'content-length': sizeBytes }),
    }
    this.#source = source
    if (this.#expired !== null) source.interrupt?.(this.#expired)
    this.#wire.stream(this.call, source, headers)
  }

  json(value: unknown, more?: { readonly headers: OutgoingHttpHeaders }): void {
    const headers = more === undefined ? JSON_TYPE : { ...JSON_TYPE, ...more.headers }
    this.reply({ status: 200, headers, body: `${JSON.stringify(value)}\n` })
  }

  /**
   * Works like `json`, but takes the text in pieces. It yields the size of each, so that the read
   * budget (requests/read-scheduler.ts) can pause it between them.
   */
  *jsonInSlices(pieces: Iterable<string>): Generator<number, void> {
    const parts: Uint8Array[] = []
    for (const piece of pieces) {
      const part = Buffer.from(piece)
      parts.push(part)
      yield part.length
    }
    this.reply({ status: 200, headers: JSON_TYPE, parts, body: '\n' })
  }

  refuse(refusal: Refusal, options?: ProblemOptions): void {
    const body = retryStream(this.request, this.operation, refusal.body)
    if (body !== null) {
      const headers = { ...EVENT_STREAM_HEADERS, ...corsHeaders(this.request) }
      return this.reply({ status: 200, headers, body })
    }
    const { revision } = refusal.details
    if (revision !== undefined) this.header({ etag: etagOf(revision) })
    const { status, headers, text } = problemOf(refusal, options)
    this.reply({ status, headers, body: text })
  }

  /**
   * Called when the node closes. It refuses the request with `closing` and cancels what the handler
   * waits for, or interrupts a running stream.
   */
  interrupt(): void {
    this.header({ connection: 'close' })
    const refusal = new Refusal(errorBody('closing', 'the node is stopping'))
    if (this.#source !== null) this.#source.interrupt?.(refusal.body)
    else if (!this.call.abandon(refusal)) this.refuse(refusal)
  }

  /**
   * Called when the caller's token expires. An ordinary request is still answered, but an endless
   * stream or a wait for a lock is ended.
   */
  expire(error: ErrorBody): void {
    this.#expired = error
    this.call.expire(new Refusal(error))
    this.#source?.interrupt?.(error)
  }
}
