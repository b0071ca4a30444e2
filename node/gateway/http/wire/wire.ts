/**
 * A request and its answer on node:http: bodies that come in pieces, `100 Continue`, early answers,
 * and streams.
 */
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import { BULK_BYTES_MIN } from '../../../../base/turn-budget.ts'
import type { ErrorBody } from '../../../../protocol/protocol.ts'
import type { Call } from '../../requests/call.ts'
import { refuse, tooLarge } from '../../requests/refusal.ts'

/**
 * After an answer that precedes the end of the request, the rest of the body is discarded. Beyond
 * this many bytes the connection is cut.
 */
const LINGER_BYTES_MAX = 8 * 1024 * 1024

const SMALL_BODY_BYTES = 64 * 1024
const NO_BODY = new Uint8Array(0)

function ignore(): void {}

export interface Reply {
  readonly status: number
  readonly headers?: OutgoingHttpHeaders
  /**
   * Pieces of the response body that precede `body`. They are written one by one, which saves
   * copying them into one buffer.
   */
  readonly parts?: readonly Uint8Array[]
  /** A string is sent as UTF-8. A stored value must be given as bytes. */
  readonly body?: Uint8Array | string
}

export interface StreamSource {
  /** The default is 200. */
  readonly status?: number
  readonly headers: OutgoingHttpHeaders
  /** The length of the body. When it is null, an empty part ends the stream. */
  readonly sizeBytes: number | null
  /**
   * Calls `give` with the next part, now or later. Null means a failure, and cuts the connection.
   */
  next(give: (bytes: Uint8Array | null) => void): void
  /**
   * Tells the stream to end, because the node closes or the caller's token has expired. A started
   * stream also gets it before `close`. A stream without this method continues: briefly when the
   * node closes, and to its end when the token has expired.
   */
  interrupt?(error: ErrorBody): void
  /** Called once, when the answer has left or the client is gone. */
  close(): void
}

export interface BodyLimit {
  readonly what: string
  /**
   * The limit after decompression, which a refusal names. `sentBytesMax` is the limit on the bytes
   * as they arrive.
   */
  readonly bytesMax: number
  readonly sentBytesMax: number
}

export function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0
}

export class Wire {
  readonly request: IncomingMessage
  /** The exchange sets this. It is called once, when the answer has left or the client is gone. */
  onClose = ignore
  readonly #response: ServerResponse
  readonly #lingerMs: number
  #continued = false

  constructor(request: IncomingMessage, response: ServerResponse, lingerMs: number) {
    this.request = request
    this.#response = response
    this.#lingerMs = lingerMs
    // A client may disconnect in the middle of a request. Without a listener Bun would end the
    // process.
    request.on('error', ignore)
    response.on('error', ignore)
    response.on('close', () => this.onClose())
  }

  /** Reads the body as it was sent. The caller has checked its announced length. */
  receive(
    call: Call,
    { what, bytesMax, sentBytesMax }: BodyLimit,
  ): Uint8Array | Promise<Uint8Array> {
    const { request } = this
    if (!hasBody(request)) return NO_BODY
    // Fast path: a small body usually arrives with the headers, and is read from the buffer without
    // stream events.
    const { readableLength } = request
    const isWhole = readableLength === Number(request.headers['content-length'])
    if (isWhole && readableLength < BULK_BYTES_MIN) return request.read(readableLength)
    return call.wait((resolve, reject, onAbandon) => {
      const chunks: Uint8Array[] = []
      let length = 0
      let resuming: ReturnType<typeof setImmediate> | undefined
      const onData = (chunk: Uint8Array): void => {
        length += chunk.length
        chunks.push(chunk)
        if (length > sentBytesMax) {
          stop()
          reject(tooLarge(what, length, bytesMax))
        } else if (length > SMALL_BODY_BYTES && !call.reader.received(chunk.length)) {
          // This turn has handled as many bytes as the read budget allows
          // (requests/read-scheduler.ts), so pause until the next turn. Node would otherwise read
          // up to 2 MiB per connection and turn.
          request.pause()
          resuming = setImmediate(() => request.resume())
        }
      }
      const onEnd = (): void => {
        stop()
        const finish = (): void => resolve(Buffer.concat(chunks, length))
        if (length < BULK_BYTES_MIN) finish()
        else call.reader.queueBulk(length, finish)
      }
      const onBroken = (): void => {
        stop()
        reject(
          refuse(
            'bad-request',
            'the body ended early: the connection closed before the client had sent all of it',
          ),
        )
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

  /** `headers` are all headers of the answer, those of the reply included. */
  send({ status, parts = [], body = '' }: Reply, headers: OutgoingHttpHeaders): void {
    const unread = hasBody(this.request) && !this.request.complete
    if (unread) headers.connection = 'close'
    this.#response.writeHead(status, headers)
    for (const part of parts) this.#response.write(part)
    if (unread && this.#expectsMore()) this.#linger(body)
    else this.#response.end(body)
  }

  stream(call: Call, source: StreamSource, headers: OutgoingHttpHeaders): void {
    const response = this.#response
    const { sizeBytes } = source
    response.writeHead(source.status ?? 200, headers)
    let left = this.request.method === 'HEAD' ? 0 : (sizeBytes ?? Number.POSITIVE_INFINITY)
    const step = (): void => {
      if (response.destroyed) return
      if (left === 0) return void response.end()
      source.next((bytes) => {
        if (response.destroyed) return
        if (bytes?.length === 0 && sizeBytes === null) return void response.end()
        if (bytes === null || bytes.length === 0) return void response.destroy()
        left -= bytes.length
        if (sizeBytes === null) call.reader.sent(bytes.length)
        const taken = () => sizeBytes === null && call.reader.taken(bytes.length)
        if (response.write(bytes, taken)) step()
        else response.once('drain', step)
      })
    }
    step()
  }

  /**
   * Returns whether the client sends its body now. It does not while it waits for a `100 Continue`
   * that has not been sent.
   */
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
   * Closing a socket with unread bytes in it resets the connection, and the client would lose the
   * answer. So the rest of the body is thrown away for a while before the connection ends.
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
