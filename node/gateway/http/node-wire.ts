/** A request and its answer on node:http: bodies that come in pieces, `100 Continue`, early answers, and streams. */
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import type { Call } from '../requests/call.ts'
import { refuse, tooLarge } from '../requests/refusal.ts'
import { type BodyLimit, hasBody, type Reply, type StreamSource, type Wire } from './wire.ts'

/** After an early answer the rest of the body is thrown away. Beyond this many bytes the connection is cut. */
const LINGER_BYTES_MAX = 8 * 1024 * 1024

const SMALL_BODY_BYTES = 64 * 1024

export class NodeWire implements Wire {
  readonly request: IncomingMessage
  onClose = (): void => {}
  readonly #response: ServerResponse
  readonly #lingerMs: number
  #continued = false

  constructor(request: IncomingMessage, response: ServerResponse, lingerMs: number) {
    this.request = request
    this.#response = response
    this.#lingerMs = lingerMs
    // A client may go in the middle of a request. Without a listener Bun would end the process.
    request.on('error', () => {})
    response.on('error', () => {})
    response.on('close', () => this.onClose())
  }

  receive(call: Call, { what, bytesMax, sentBytesMax }: BodyLimit): Promise<Uint8Array> {
    const { request } = this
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

  send({ status, parts = [], body = '', encoding }: Reply, headers: OutgoingHttpHeaders): void {
    const unread = hasBody(this.request) && !this.request.complete
    if (unread) headers.connection = 'close'
    this.#response.writeHead(status, headers)
    for (const part of parts) this.#response.write(part)
    if (unread && this.#expectsMore()) this.#linger(body, encoding ?? 'utf8')
    else this.#response.end(body, encoding ?? 'utf8')
  }

  stream(call: Call, source: StreamSource, headers: OutgoingHttpHeaders): void {
    const response = this.#response
    const { sizeBytes } = source
    response.writeHead(200, headers)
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
  #linger(body: Uint8Array | string, encoding: BufferEncoding): void {
    const { request } = this
    let left = LINGER_BYTES_MAX
    const end = (): void => {
      clearTimeout(timer)
      this.#response.end()
    }
    const timer = setTimeout(end, this.#lingerMs)
    this.#response.write(body, encoding)
    this.#response.once('close', () => clearTimeout(timer))
    request.once('end', end)
    request.on('data', (chunk: Uint8Array) => {
      left -= chunk.length
      if (left < 0) request.socket.destroy()
    })
  }
}
