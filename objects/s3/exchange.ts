/**
 * Moves the bytes of one HTTP request and its answer. Its time limits measure a client's lack of
 * progress, so a slow transfer is not cut off.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { TurnQueue } from '../../base/turn-queue.ts'
import { hasGone } from '../../node/gateway/http/wire/half-close.ts'
import { staleHeadersOf } from '../../protocol/objects.ts'
import { ObjectError } from '../errors.ts'
import type { StaleReads } from '../stale-reads.ts'
import type { Answer, AnswerHeaders } from './request.ts'
import { defined } from './values.ts'

const SILENCE_MS_MAX = 60_000
/**
 * Most clients read an early refusal only after they have sent the whole body. So the body is
 * discarded, but no longer than this.
 */
const LINGER_MS = 30_000
const PIECE_BYTES = 256 * 1024

export class S3Exchange {
  readonly request: IncomingMessage
  /** The headers of any answer, errors included. */
  readonly headers: AnswerHeaders = { vary: 'Origin', 'x-content-type-options': 'nosniff' }
  /** The bytes of the two bodies so far. */
  receivedBytes = 0
  sentBytes = 0
  /** It is set if the request may fall back to stale reads. The answer then says so. */
  reads: StaleReads | null = null
  readonly #response: ServerResponse
  readonly #turns: TurnQueue
  #awaitsContinue: boolean
  #isGone = false

  constructor(
    request: IncomingMessage,
    response: ServerResponse,
    awaitsContinue: boolean,
    turns: TurnQueue,
  ) {
    this.#turns = turns
    this.request = request
    this.#response = response
    this.#awaitsContinue = awaitsContinue
    request.on('error', () => {})
    response.on('close', () => {
      this.#isGone = true
    })
  }

  /** Whether the client has closed the connection without an answer. */
  async hasGivenUp(): Promise<boolean> {
    return !this.#response.writableEnded && hasGone(this.request.socket)
  }

  /** Yields the body of the request. A caller that stops early can still answer. */
  async *body(): AsyncGenerator<Uint8Array> {
    const { request } = this
    if (this.#awaitsContinue) this.#response.writeContinue()
    this.#awaitsContinue = false
    // A small body has mostly arrived with its head, and then needs no listeners and no timer.
    const { readableLength, headers } = request
    const isWhole = headers['content-length'] === `${readableLength}`
    if (isWhole && readableLength > 0 && headers['transfer-encoding'] === undefined) {
      const whole: Uint8Array | null = request.read(readableLength)
      if (whole !== null) {
        this.receivedBytes += whole.length
        await this.#turns.wait(whole.length)
        return yield whole
      }
    }
    let isWaiting = true
    const timer = setTimeout(() => isWaiting && request.socket.destroy(), SILENCE_MS_MAX)
    try {
      for await (const piece of request.iterator({ destroyOnReturn: false })) {
        isWaiting = false
        this.receivedBytes += piece.length
        await this.#turns.wait(piece.length)
        yield piece
        isWaiting = true
        timer.refresh()
      }
      if (!request.complete) throw new Error('aborted')
    } catch {
      throw new ObjectError(
        'IncompleteBody',
        'the connection ended before the body did, and nothing was stored; send the request again',
      )
    } finally {
      clearTimeout(timer)
    }
  }

  /**
   * Sends the answer. Its head is written only when the first bytes of the body are there, so an
   * object that cannot be read still gets an error status. If a head has been sent already, a
   * second call closes the connection.
   */
  async send({ status = 200, headers = {}, body = [] }: Answer): Promise<void> {
    const response = this.#response
    if (response.headersSent) return void this.request.socket.destroy()
    if (typeof body === 'string') {
      const xml = Buffer.from(body)
      const described = {
        ...headers,
        'content-type': 'application/xml',
        'content-length': xml.length,
      }
      return this.send({
        status,
        headers: described,
        body: this.request.method === 'HEAD' ? [] : [xml],
      })
    }
    for await (const bytes of body) {
      if (!response.headersSent) this.#writeHead(status, headers)
      for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
        if (this.#isGone || this.request.socket.destroyed) return
        this.sentBytes += Math.min(PIECE_BYTES, bytes.length - at)
        if (!response.write(bytes.subarray(at, at + PIECE_BYTES))) await this.#drained()
      }
    }
    if (!response.headersSent)
      this.#writeHead(status, status === 200 ? { 'content-length': 0, ...headers } : headers)
    response.end()
    this.#discardBody()
  }

  #writeHead(status: number, headers: AnswerHeaders): void {
    // A client that got no `100 Continue` may or may not send its body. It is then unknown where
    // its next request begins, so the connection is closed.
    const connection = this.#awaitsContinue ? 'close' : undefined
    const { 'content-length': length, ...others } = headers
    // Node encodes a Content-Disposition again if it follows the Content-Length.
    this.#response.writeHead(
      status,
      defined({
        ...this.headers,
        ...staleHeadersOf(this.reads?.staleness),
        ...others,
        connection,
        'content-length': length,
      }),
    )
  }

  #drained(): Promise<void> {
    const response = this.#response
    const { socket } = this.request
    return new Promise((resolve) => {
      const done = (): void => {
        clearTimeout(timer)
        response.off('drain', done).off('close', done)
        resolve()
      }
      const timer = setTimeout(() => {
        socket.destroy()
        done()
      }, SILENCE_MS_MAX).unref()
      response.on('drain', done).on('close', done)
    })
  }

  #discardBody(): void {
    const { request } = this
    request.resume()
    if (request.complete) return
    const timer = setTimeout(() => request.complete || request.socket.destroy(), LINGER_MS).unref()
    request.once('close', () => clearTimeout(timer))
  }
}
