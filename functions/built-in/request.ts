/**
 * `Request` as in Cloudflare's runtime: it has the metadata object `cf`, takes a stream without
 * `duplex`, and lets the code set every header.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { Body, type Content, contentOf } from './body.ts'
import { fromWire, WorkerHeaders } from './headers.ts'
import { uploadOf } from './upload.ts'

export interface WorkerRequestInit extends Omit<RequestInit, 'body'> {
  readonly body?: unknown
  readonly cf?: unknown
}

/**
 * An incoming HTTP request, as input for `WorkerRequest`, which converts its headers and signal
 * only when the function reads them.
 */
export class Arrival {
  readonly adapted: Request
  readonly incoming: IncomingMessage
  readonly outgoing: ServerResponse

  constructor(adapted: Request, incoming: IncomingMessage, outgoing: ServerResponse) {
    this.adapted = adapted
    this.incoming = incoming
    this.outgoing = outgoing
  }
}

const TOKEN = /^[\w!#$%&'*+.^`|~-]+$/

export class WorkerRequest extends Body {
  readonly #url: string
  readonly #method: string
  readonly #redirect: RequestRedirect
  readonly #arrival: Arrival | undefined
  #headers: WorkerHeaders | undefined
  #signal: AbortSignal | undefined
  #cf: unknown

  constructor(input: Arrival | WorkerRequest | URL | string, init?: WorkerRequestInit | null) {
    const parts = input instanceof Arrival ? arrived(input) : merged(input, init ?? {})
    super(parts.content)
    this.#url = parts.url
    this.#method = parts.method
    this.#redirect = parts.redirect
    this.#arrival = parts.arrival
    this.#headers = parts.headers
    this.#signal = parts.signal
    this.#cf = parts.cf
  }

  get url(): string {
    return this.#url
  }

  get method(): string {
    return this.#method
  }

  get redirect(): RequestRedirect {
    return this.#redirect
  }

  get headers(): WorkerHeaders {
    this.#headers ??= fromWire(this.#arrival?.incoming.rawHeaders ?? [])
    return this.#headers
  }

  get signal(): AbortSignal {
    this.#signal ??= signalOf(this.#arrival?.adapted.signal)
    return this.#signal
  }

  /**
   * Cloudflare's request metadata. For an incoming request it is always an object, so that
   * `request.cf.country` does not throw.
   */
  get cf(): unknown {
    this.#cf ??= this.#arrival && { httpProtocol: `HTTP/${this.#arrival.incoming.httpVersion}` }
    return this.#cf
  }

  clone(): WorkerRequest {
    return new WorkerRequest(this, { body: Body.copy(this) })
  }

  [Symbol.for('nodejs.util.inspect.custom')](): unknown {
    return { method: this.method, url: this.url, headers: Object.fromEntries(this.headers) }
  }
}

interface Parts {
  readonly url: string
  readonly method: string
  readonly redirect: RequestRedirect
  readonly content: Content
  readonly arrival?: Arrival
  readonly headers?: WorkerHeaders
  readonly signal?: AbortSignal | undefined
  readonly cf?: unknown
}

function arrived(arrival: Arrival): Parts {
  const { adapted, incoming, outgoing } = arrival
  const { method } = adapted
  const isSecure = incoming.headers['x-forwarded-proto'] === 'https'
  const url = isSecure ? new URL(adapted.url.replace(/^http:/, 'https:')).href : adapted.url
  const content = method === 'GET' || method === 'HEAD' ? null : uploadOf(incoming, outgoing)
  // With `manual`, `fetch(request)` returns a redirect instead of following it, so a proxying
  // function passes it on to its caller.
  return { url, method, redirect: 'manual', content, arrival }
}

/**
 * Wraps the signal from @hono/node-server so that it aborts with an AbortError. The original reason
 * is a string, but code recognizes an abort by the error's name.
 */
function signalOf(left: AbortSignal | undefined): AbortSignal {
  const controller = new AbortController()
  const abort = (): void =>
    controller.abort(new DOMException('The client has disconnected', 'AbortError'))
  if (left?.aborted) abort()
  else left?.addEventListener('abort', abort)
  return controller.signal
}

function merged(input: WorkerRequest | URL | string, init: WorkerRequestInit): Parts {
  const base = input instanceof WorkerRequest ? input : undefined
  const url = base?.url ?? new URL(`${input}`).href
  const method = (init.method ?? base?.method ?? 'GET').toUpperCase()
  if (!TOKEN.test(method))
    throw new TypeError(`Invalid HTTP method string: ${method}. It must be one word, such as GET.`)
  const redirect = init.redirect ?? base?.redirect ?? 'follow'
  if (!['follow', 'manual', 'error'].includes(redirect)) {
    throw new TypeError(
      `Invalid redirect value: ${redirect}. It must be "follow", "manual" or "error".`,
    )
  }
  const headers = new WorkerHeaders(init.headers ?? base?.headers)
  const hasNoBody = method === 'GET' || method === 'HEAD'
  let content: Content = null
  if (init.body !== undefined) content = contentOf(init.body, headers)
  else if (base !== undefined && !hasNoBody) content = Body.take(base)
  if (hasNoBody && content !== null) {
    throw new TypeError('Request with a GET or HEAD method cannot have a body.')
  }
  const signal = init.signal === undefined ? base?.signal : (init.signal ?? undefined)
  return { url, method, redirect, content, headers, signal, cf: init.cf ?? base?.cf }
}
