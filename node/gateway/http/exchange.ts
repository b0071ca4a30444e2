/**
 * One HTTP request and its answer. It is answered exactly once, whatever happens: by its handler, by a refusal, or by
 * `interrupt` when the node closes. Knows nothing of keys or of Raft.
 */
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import type { ErrorBody } from '../../../protocol/protocol.ts'
import type { Caller } from '../access/access.ts'
import type { Call } from '../requests/call.ts'
import { errorBody, Refusal, refuse, tooLarge } from '../requests/refusal.ts'
import { corsHeaders, EVENT_STREAM_HEADERS, retryStream } from './browsers.ts'
import { etagOf } from './conditions.ts'
import { codedBytesMax, codingOf, uncompressed } from './content-coding.ts'
import type { Operation } from './openapi-parts.ts'
import { type ProblemOptions, problemOf } from './problem.ts'
import type { Target } from './request-target.ts'

/** After an early answer the rest of the body is thrown away. Beyond this many bytes the connection is cut. */
const LINGER_BYTES_MAX = 8 * 1024 * 1024

const SMALL_BODY_BYTES = 64 * 1024

export type Method = 'GET' | 'HEAD' | 'PUT' | 'POST' | 'PATCH' | 'DELETE'

export interface Reply {
  readonly status: number
  readonly headers?: OutgoingHttpHeaders
  /** Sent before `body`, without the copy that would join them. */
  readonly parts?: readonly Uint8Array[]
  readonly body?: Uint8Array | string
}

export interface StreamSource {
  readonly headers: OutgoingHttpHeaders
  /** Null: the stream ends with an empty part. */
  readonly sizeBytes: number | null
  /** Gives the next part in a later turn; null when there is none because of a failure. */
  next(give: (bytes: Uint8Array | null) => void): void
  /**
   * The node closes, or the caller's token has expired. A stream without this may go on: for a moment when the node closes, and to its end
   * when the token has expired.
   */
  interrupt?(error: ErrorBody): void
  /** Called once, when the answer has left or the client is gone. */
  close(): void
}

interface ExchangeParts {
  readonly lingerMs: number
  readonly call: Call
}

export class Exchange {
  readonly request: IncomingMessage
  readonly #response: ServerResponse
  readonly #lingerMs: number
  readonly call: Call
  target: Target = { path: '', query: new Map() }
  /** What its route declares. Null until the route is found. */
  operation: Operation | null = null
  /** Null for requests that are open to every caller. */
  caller: Caller | null = null
  #headers: OutgoingHttpHeaders = {
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
  }
  #continued = false
  #source: StreamSource | null = null
  #expired: ErrorBody | null = null

  constructor(
    request: IncomingMessage,
    response: ServerResponse,
    { lingerMs, call }: ExchangeParts,
  ) {
    this.request = request
    this.#response = response
    this.#lingerMs = lingerMs
    this.call = call
    // A client may go in the middle of a request. Without a listener Bun would end the process.
    request.on('error', () => {})
    response.on('error', () => {})
    response.on('close', () => {
      call.end()
      this.#source?.interrupt?.(errorBody('closing', 'the client has gone'))
    })
  }

  get answered(): boolean {
    return this.call.isOver
  }

  get hasBody(): boolean {
    const { headers } = this.request
    return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0
  }

  /** Headers of every answer, errors included. */
  header(headers: OutgoingHttpHeaders): void {
    this.#headers = { ...this.#headers, ...headers }
  }

  /** The whole body, decoded, which is `what`. Refuses before it holds much more than `bytesMax`. */
  async body(what: string, bytesMax: number): Promise<Uint8Array> {
    const coding = this.hasBody ? codingOf(this.request.headers) : ''
    if (coding === '') return this.#receive(what, bytesMax, bytesMax)
    const coded = await this.#receive(what, bytesMax, codedBytesMax(bytesMax))
    const decode = (): Uint8Array => uncompressed(coded, coding, { what, bytesMax })
    return this.call.whenRoom('read', decode, ({ length }) => length)
  }

  /** `bytesMax` is the limit that a refusal names. */
  #receive(what: string, bytesMax: number, sentBytesMax: number): Promise<Uint8Array> {
    const { request } = this
    const announced = Number(request.headers['content-length'] ?? 0)
    if (announced > sentBytesMax) throw tooLarge(what, announced, bytesMax)
    return this.call.wait((resolve, reject, onAbandon) => {
      const chunks: Uint8Array[] = []
      let length = 0
      let resuming: ReturnType<typeof setImmediate> | undefined
      const onData = (chunk: Uint8Array): void => {
        length += chunk.length
        chunks.push(chunk)
        if (length > sentBytesMax) {
          stop()
          reject(tooLarge(what, length, bytesMax))
        } else if (length > SMALL_BODY_BYTES && !this.call.reader.received(chunk.length)) {
          // Node would read up to 2 MiB of each connection in one turn.
          request.pause()
          resuming = setImmediate(() => request.resume())
        }
      }
      const onEnd = (): void => {
        stop()
        resolve(Buffer.concat(chunks, length))
      }
      const onBroken = (): void => {
        stop()
        reject(refuse('bad-request', 'the body ended early'))
      }
      const stop = (): void => {
        clearImmediate(resuming)
        request.pause()
        request.off('data', onData).off('end', onEnd).off('close', onBroken).off('error', onBroken)
      }
      onAbandon(stop)
      this.#continue()
      request.on('data', onData).on('end', onEnd).on('close', onBroken).on('error', onBroken)
    }, false)
  }

  reply(reply: Reply): void {
    if (this.answered) return
    this.call.answered()
    const { parts = [], body = '' } = reply
    const partBytes = parts.reduce((sum, { length }) => sum + length, 0)
    const headers: OutgoingHttpHeaders = { ...this.#headers, ...reply.headers }
    // These two have no body, and a length would be wrong for the one and is forbidden for the other.
    if (reply.status !== 204 && reply.status !== 304) {
      headers['content-length'] = partBytes + Buffer.byteLength(body)
    }
    this.call.reader.sent(partBytes + body.length)
    const unread = this.hasBody && !this.request.complete
    if (unread) headers.connection = 'close'
    this.#response.writeHead(reply.status, headers)
    for (const part of parts) this.#response.write(part)
    if (unread && this.#expectsMore()) this.#linger(body)
    else this.#response.end(body)
  }

  /** A body in parts, each made when the one before has left. It is cut off when a part cannot be made. */
  stream(source: StreamSource): void {
    if (this.answered) return source.close()
    this.call.answered()
    const response = this.#response
    const { sizeBytes } = source
    const headers = {
      ...this.#headers,
      ...source.headers,
      ...(sizeBytes !== null && { 'content-length': sizeBytes }),
    }
    response.writeHead(200, headers)
    response.once('close', () => source.close())
    this.#source = source
    if (this.#expired !== null) source.interrupt?.(this.#expired)
    let left = this.request.method === 'HEAD' ? 0 : (sizeBytes ?? Number.POSITIVE_INFINITY)
    const step = (): void => {
      if (response.destroyed) return
      if (left === 0) return void response.end()
      source.next((bytes) => {
        if (response.destroyed) return
        if (bytes?.length === 0 && sizeBytes === null) return void response.end()
        if (bytes === null || bytes.length === 0) return void response.destroy()
        left -= bytes.length
        if (sizeBytes === null) this.call.reader.sent(bytes.length)
        const taken = () => sizeBytes === null && this.call.reader.taken(bytes.length)
        if (response.write(bytes, taken)) step()
        else response.once('drain', step)
      })
    }
    step()
  }

  json(value: unknown, more: { readonly headers?: OutgoingHttpHeaders } = {}): void {
    const headers = { 'content-type': 'application/json', ...more.headers }
    this.reply({ status: 200, headers, body: `${JSON.stringify(value)}\n` })
  }

  /** As `json`, from pieces of the text. Each piece is a slice. */
  *jsonInSlices(pieces: Iterable<string>): Generator<number, void> {
    const parts: Uint8Array[] = []
    for (const piece of pieces) {
      const part = Buffer.from(piece)
      parts.push(part)
      yield part.length
    }
    const headers = { 'content-type': 'application/json' }
    this.reply({ status: 200, headers, parts, body: '\n' })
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

  /** The node closes: answers now, and gives up what the handler waits for. */
  interrupt(): void {
    this.header({ connection: 'close' })
    const refusal = new Refusal(errorBody('closing', 'the node is stopping'))
    if (this.#source !== null) this.#source.interrupt?.(refusal.body)
    else if (!this.call.abandon(refusal)) this.refuse(refusal)
  }

  /** The caller's token is not valid any more. What it has asked for is still answered, but a stream that has no end of its own ends. */
  expire(error: ErrorBody): void {
    this.#expired = error
    this.#source?.interrupt?.(error)
  }

  /** True unless the client waits for `100 Continue`, which it will not get any more. */
  #expectsMore(): boolean {
    // HTTP/1.0 has no interim answers (RFC 9110, 10.1.1).
    const { headers, httpVersion } = this.request
    return headers.expect === undefined || httpVersion === '1.0' || this.#continued
  }

  #continue(): void {
    if (this.#expectsMore()) return
    this.#continued = true
    this.#response.writeContinue()
  }

  /**
   * Closing a socket with unread bytes in it resets the connection, and the client would lose the answer. So the rest of the
   * body is thrown away for a while before the connection ends.
   */
  #linger(body: Uint8Array | string): void {
    const { request } = this
    let left = LINGER_BYTES_MAX
    const end = (): void => {
      clearTimeout(timer)
      this.#response.end()
    }
    const timer = setTimeout(end, this.#lingerMs)
    this.#response.write(body)
    this.#response.once('close', () => clearTimeout(timer))
    request.once('end', end)
    request.on('data', (chunk: Uint8Array) => {
      left -= chunk.length
      if (left < 0) request.socket.destroy()
    })
  }
}
