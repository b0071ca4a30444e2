/**
 * `Response` as in Cloudflare's runtime: it has `webSocket` with the status 101, `encodeBody`, and
 * the metadata object `cf`.
 */
import { Body, contentOf, lengthOf } from './body.ts'
import { WorkerHeaders } from './headers.ts'
import type { PairedSocket } from './web-socket.ts'

export interface WorkerResponseInit extends ResponseInit {
  readonly webSocket?: PairedSocket | null
  /** `manual`: the body is already compressed as its Content-Encoding says. */
  readonly encodeBody?: 'automatic' | 'manual'
  readonly cf?: unknown
}

const WITHOUT_BODY = [101, 204, 205, 304]
const REDIRECTS = [301, 302, 303, 307, 308]

export class WorkerResponse extends Body {
  readonly status: number
  readonly statusText: string
  readonly headers: WorkerHeaders
  readonly webSocket: PairedSocket | null
  readonly cf: unknown
  readonly url: string = ''
  readonly redirected: boolean = false
  readonly type: string = 'default'
  readonly #encodeBody: 'automatic' | 'manual'

  constructor(body?: unknown, init?: WorkerResponseInit | null) {
    if (init !== undefined && init !== null && Object(init) !== init) {
      throw new TypeError(
        `The options of a Response must be an object such as { status: 401 }, but have the type ${typeof init}.`,
      )
    }
    const headers = new WorkerHeaders(init?.headers)
    const status = Math.trunc(init?.status ?? 200)
    const webSocket = init?.webSocket ?? null
    if (webSocket === null ? !(status >= 200 && status <= 599) : status !== 101) {
      throw new RangeError(
        `The status must be from 200 to 599, or 101 with a webSocket, but is ${status}.`,
      )
    }
    const mayHaveBody = !WITHOUT_BODY.includes(status)
    if (!mayHaveBody && !isEmpty(body)) {
      throw new TypeError(`A Response with the status ${status} cannot have a body.`)
    }
    if (init?.statusText && /[^\t -~\x80-\uffff]/.test(init.statusText)) {
      throw new TypeError(
        'Invalid statusText: it must not contain line breaks or other control characters',
      )
    }
    super(mayHaveBody ? contentOf(body, headers) : null)
    this.status = status
    this.statusText = init?.statusText ?? ''
    this.headers = headers
    this.webSocket = webSocket
    this.cf = init?.cf
    this.#encodeBody =
      (init instanceof WorkerResponse ? init.#encodeBody : init?.encodeBody) ?? 'automatic'
  }

  static json(value: unknown, init?: WorkerResponseInit): WorkerResponse {
    const response = new WorkerResponse(JSON.stringify(value) ?? 'undefined', init)
    if (!new WorkerHeaders(init?.headers).has('content-type')) {
      response.headers.set('content-type', 'application/json')
    }
    return response
  }

  static redirect(url: string | URL, status = 302): WorkerResponse {
    if (!REDIRECTS.includes(status))
      throw new RangeError(
        `${status} is not a redirect status. Use one of ${REDIRECTS.join(', ')}.`,
      )
    return new WorkerResponse(null, { status, headers: { location: new URL(url).href } })
  }

  static error(): WorkerResponse {
    return Object.assign(new WorkerResponse(), { status: 0, type: 'error' })
  }

  static encodesItself(response: WorkerResponse): boolean {
    return response.#encodeBody === 'manual'
  }

  get ok(): boolean {
    return this.status >= 200 && this.status <= 299
  }

  clone(): WorkerResponse {
    if (this.webSocket !== null) throw new TypeError('Cannot clone a response with a webSocket.')
    const { url, redirected } = this
    return Object.assign(new WorkerResponse(Body.copy(this), this), { url, redirected })
  }
}

/** A stream never counts as empty, as on workerd. */
function isEmpty(body: unknown): boolean {
  const content = contentOf(body, new WorkerHeaders())
  return content === null || (!(content instanceof ReadableStream) && lengthOf(content) === 0)
}
