/**
 * Sends the requests of HTTP targets. It retries after a transient failure, gives up on a silent
 * server, and paces uploads. A target only has to sign requests and parse responses.
 */
import { setMaxListeners } from 'node:events'
import { request as httpRequest, type IncomingMessage, type RequestOptions } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { CommandError } from '../../base/command-error.ts'
import { FIRST_CONTACT_MS, persistently } from '../../client/admin/cluster-calls.ts'
import { UplinkPace } from './uplink-pace.ts'

const SILENT_MS_MAX = 120_000

export interface Answer {
  readonly status: number
  readonly headers: IncomingMessage['headers']
  readonly bytes: Buffer
}

export interface Request<T> {
  /** Builds the request line and headers. Called for each attempt, because a signature expires. */
  readonly head: () => Pick<RequestOptions, 'method' | 'path' | 'headers'>
  readonly body?: Buffer | undefined
  readonly signal?: AbortSignal | undefined
  /** Says whether to stop retrying early, given the time since the first failure. */
  readonly givesUp?: ((error: Error, failingMs: number) => boolean) | undefined
  /** Parses the response, or throws the result of `refusal`. A transient error causes a retry. */
  readonly read: (answer: Answer) => T
}

/**
 * Returns the error for an HTTP status. `hint` is used only for a permanent error, and not for a
 * full target or a transient failure.
 */
export function refusal(status: number, what: string, hint: string): CommandError {
  if (status === 507)
    return new CommandError(
      'disk-full',
      `the target is full: ${what}`,
      'Earlier backups are unharmed',
    )
  if ((status >= 500 && status !== 501) || status === 408 || status === 429)
    return new CommandError('unreachable', what, 'Repeat the command when the target works again')
  return new CommandError('io', what, hint)
}

export class HttpRequests {
  readonly #origin: string
  readonly #stop: AbortSignal | undefined
  readonly #pace = new UplinkPace()
  #hasAnswered = false

  constructor({ origin }: URL, stop?: AbortSignal) {
    this.#origin = origin
    this.#stop = stop
    // Turn off the listener limit, because each request in flight listens to the signal.
    if (stop) setMaxListeners(0, stop)
  }

  /** The request must be safe to repeat. */
  send<T>({ head, body, signal = this.#stop, givesUp, read }: Request<T>): Promise<T> {
    const attempt = async (): Promise<T> => {
      const answer = await this.#exchange({ ...head(), signal }, body).catch((error: Error) => {
        throw new CommandError(
          'unreachable',
          `${this.#origin} cannot be reached: ${error.message}`,
          'Check the address of the target',
        )
      })
      this.#hasAnswered = true
      return read(answer)
    }
    return persistently(attempt, {
      signal,
      givesUp: (error, failingMs) =>
        givesUp?.(error, failingMs) || (!this.#hasAnswered && failingMs > FIRST_CONTACT_MS),
    })
  }

  async #exchange(options: RequestOptions, body: Buffer | undefined): Promise<Answer> {
    const begin = this.#origin.startsWith('https:') ? httpsRequest : httpRequest
    const head = await new Promise<IncomingMessage>((resolve, reject) => {
      const request = begin(this.#origin, { ...options, timeout: SILENT_MS_MAX }, resolve)
      request
        .on('error', reject)
        .on('timeout', () => request.destroy(new Error('it does not answer')))
      if (body === undefined) request.end()
      else Readable.from(this.#pace.pieces(body), { highWaterMark: 1 }).pipe(request)
    })
    const { remoteAddress, remotePort } = head.socket ?? {}
    if (remoteAddress && remotePort) this.#pace.peer = { host: remoteAddress, port: remotePort }
    return { status: head.statusCode ?? 500, headers: head.headers, bytes: await buffer(head) }
  }
}
