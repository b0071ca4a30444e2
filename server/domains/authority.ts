/** Requests to an ACME server (RFC 8555, 6): signatures, nonces, errors and short retries. */
import { createHash, createPublicKey, sign } from 'node:crypto'
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { Agent, request } from 'node:https'
import { setTimeout as pause } from 'node:timers/promises'
import { getProxyForUrl } from 'proxy-from-env'
import { decodeJson } from '../../base/json.ts'
import { type Checked, objectOf, optional, type Shape, text } from '../../base/pure/shapes.ts'
import { inNetworks } from '../../discovery/addresses.ts'
import { proxyAgent } from './proxy-agent.ts'

const ANSWER_MS_MAX = 30_000
const ANSWER_BYTES_MAX = 256 * 1024
const RETRIES_MAX = 3
const BAD_NONCES_MAX = 20
/**
 * The longest pause before a retry. If a longer one is needed, the attempt ends, so that other
 * domains get their turn.
 */
const PAUSE_MS_MAX = 30_000
/**
 * The longest `Retry-After` that is obeyed. The longest rate limit of Let's Encrypt lasts a week.
 */
const RETRY_AFTER_MS_MAX = 7 * 86_400_000

const url = text(2048)
const isDirectory = objectOf({
  newNonce: url,
  newAccount: url,
  newOrder: url,
  renewalInfo: optional(url),
})
const isProblem = objectOf({ type: url, detail: optional(text(ANSWER_BYTES_MAX)) })

export interface Answer {
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
  /** The pause that `Retry-After` asks for. */
  readonly waitMs: number | undefined
}

/** A failed ACME request. Its message is for the operator. */
export class AcmeError extends Error {
  /** The last word of the problem's type, such as `badNonce`. */
  readonly kind: string
  /** Whether a repetition would fail too. Only such an error discards an order. */
  readonly isFinal: boolean
  readonly waitMs: number | undefined

  constructor(message: string, more: Partial<Pick<AcmeError, 'kind' | 'isFinal' | 'waitMs'>>) {
    super(message)
    this.kind = more.kind ?? ''
    this.isFinal = more.isFinal ?? false
    this.waitMs = more.waitMs
  }
}

export function bodyOf<T>({ body }: Answer, fits: Shape<T>, what: string): T {
  const value = decodeJson(body)
  if (fits(value)) return value
  throw new Error(
    `the authority must send ${what}, but sent ${JSON.stringify(`${body}`.slice(0, 80))}`,
  )
}

export class Authority {
  readonly #url: string
  readonly #signal: AbortSignal
  #directory: Checked<typeof isDirectory> | undefined
  #nonce: IncomingHttpHeaders[string]
  #key = ''
  #signer: { readonly jwk: object } | { readonly kid: string } | undefined

  constructor(directoryUrl: string, signal: AbortSignal) {
    this.#url = directoryUrl
    this.#signal = signal
  }

  async directory(): Promise<Checked<typeof isDirectory>> {
    this.#directory ??= bodyOf(
      await this.get(this.#url),
      isDirectory,
      `an ACME directory at ${this.#url}`,
    )
    return this.#directory
  }

  /** Finds or creates the account of a P-256 key, and returns the key's thumbprint (RFC 7638). */
  async logIn(key: string, email: string | undefined): Promise<string> {
    const { crv, kty, x, y } = createPublicKey(key).export({ format: 'jwk' })
    const jwk = { crv, kty, x, y }
    this.#key = key
    this.#signer = { jwk }
    const contact = email ? { contact: [`mailto:${email}`] } : {}
    const { newAccount } = await this.directory()
    const { headers, body } = await this.post(newAccount, {
      termsOfServiceAgreed: true,
      ...contact,
    })
    const kid = `${headers.location}`
    this.#signer = { kid }
    // The CA ignores the contact in a `newAccount` request if the account exists, so it is updated
    // separately.
    if (email && !body.includes(`"mailto:${email}"`)) await this.post(kid, contact)
    return createHash('sha256').update(JSON.stringify(jwk)).digest('base64url')
  }

  get(url: string): Promise<Answer> {
    return this.#retrying(() => this.#send('GET', url))
  }

  /** Without a payload it reads the resource (POST-as-GET). */
  post(url: string, payload?: object): Promise<Answer> {
    const encode = (value: object): string =>
      Buffer.from(JSON.stringify(value)).toString('base64url')
    return this.#retrying(async () => {
      if (this.#nonce === undefined) await this.#send('HEAD', (await this.directory()).newNonce)
      const head = encode({ alg: 'ES256', nonce: this.#nonce, url, ...this.#signer })
      this.#nonce = undefined
      const content = payload === undefined ? '' : encode(payload)
      const signature = sign('sha256', Buffer.from(`${head}.${content}`), {
        key: this.#key,
        dsaEncoding: 'ieee-p1363',
      }).toString('base64url')
      return this.#send(
        'POST',
        url,
        JSON.stringify({ protected: head, payload: content, signature }),
      )
    })
  }

  async #retrying(attempt: () => Promise<Answer>): Promise<Answer> {
    for (let retries = 0, badNonces = 0; ;) {
      try {
        return await attempt()
      } catch (error) {
        if (!(error instanceof AcmeError) || error.isFinal) throw error
        if (error.kind === 'badNonce' && badNonces++ < BAD_NONCES_MAX) continue
        const isLimited = error.kind === 'rateLimited' && error.waitMs === undefined
        const waitMs = Math.max(error.waitMs ?? 0, 500 * 2 ** retries)
        if (isLimited || waitMs > PAUSE_MS_MAX || retries++ === RETRIES_MAX) throw error
        await pause(waitMs, null, { signal: this.#signal })
      }
    }
  }

  async #send(method: string, url: string, content?: string, redirects = 5): Promise<Answer> {
    this.#signal.throwIfAborted()
    const [{ statusCode = 0, headers }, body] = await exchange(
      method,
      url,
      content,
      this.#signal,
    ).catch(({ message, code }: NodeJS.ErrnoException) => {
      if (/SELF_SIGNED|UNABLE_TO_/.test(`${code}`))
        throw new Error(
          `the leader must trust the authority at ${this.#url}, but does not: start every node with NODE_EXTRA_CA_CERTS=FILE`,
        )
      throw new AcmeError(`the authority at ${this.#url} cannot be used: ${message || code}`, {})
    })
    this.#nonce = headers['replay-nonce']
    const waitMs = retryAfterMs(headers)
    if (statusCode < 300) return { headers, body, waitMs }
    if (statusCode < 400 && headers.location && method !== 'POST' && redirects > 0)
      return this.#send(method, new URL(headers.location, url).href, content, redirects - 1)
    const problem = decodeJson(body)
    const { type = '', detail = 'no reason' } = isProblem(problem) ? problem : {}
    const kind = statusCode === 429 ? 'rateLimited' : type.slice(type.lastIndexOf(':') + 1)
    const isFinal =
      statusCode < 500 && statusCode !== 408 && !['badNonce', 'rateLimited'].includes(kind)
    throw new AcmeError(`the authority at ${this.#url} has answered ${statusCode} (${detail})`, {
      kind,
      isFinal,
      waitMs,
    })
  }
}

/**
 * Parses `Retry-After`. A date in it is compared with the answer's own `Date`, because the clocks
 * of the CA and this machine may differ.
 */
function retryAfterMs({
  'retry-after': given = '',
  date = '',
}: IncomingHttpHeaders): number | undefined {
  const ms = /^\d+$/.test(given)
    ? Number(given) * 1000
    : Date.parse(given) - (Date.parse(date) || Date.now())
  return Number.isNaN(ms) ? undefined : Math.min(Math.max(ms, 0), RETRY_AFTER_MS_MAX)
}

/**
 * Whether the URL's address is in a CIDR range of NO_PROXY. The proxy library matches only names
 * and single addresses.
 */
function isInExemptRange(url: string): boolean {
  const host = new URL(url).hostname.replace(/^\[|\]$/g, '')
  return (process.env.no_proxy || process.env.NO_PROXY || '').split(/[,\s]+/).some((entry) => {
    try {
      return /\/\d+$/.test(entry) && inNetworks([entry.replace(/[[\]]/g, '')])(host)
    } catch {
      // A malformed entry is ignored, because other programs read NO_PROXY too, and may accept
      // other forms.
      return false
    }
  })
}

/** Sends one HTTP request, through a proxy if one is set. */
async function exchange(
  method: string,
  url: string,
  content: string | undefined,
  signal: AbortSignal,
): Promise<[IncomingMessage, Buffer]> {
  const proxy: string = isInExemptRange(url) ? '' : getProxyForUrl(url)
  const agent = proxy ? await proxyAgent(proxy, signal, ANSWER_MS_MAX) : new Agent()
  let late: NodeJS.Timeout | undefined
  return new Promise<[IncomingMessage, Buffer]>((resolve, reject) => {
    const headers = {
      'user-agent': 'raft-p2p',
      ...(content && { 'content-type': 'application/jose+json', 'content-length': content.length }),
    }
    const sent = request(url, { method, headers, agent, signal }, (answer) => {
      let body = Buffer.alloc(0)
      answer.on('error', reject).on('end', () => resolve([answer, body]))
      answer.on('data', (piece: Buffer) => {
        body = Buffer.concat([body, piece])
        if (body.length > ANSWER_BYTES_MAX) giveUp(`its answer exceeds ${ANSWER_BYTES_MAX} bytes`)
      })
    })
    const giveUp = (reason: string): void => {
      reject(new Error(reason))
      sent.destroy()
    }
    late = setTimeout(giveUp, ANSWER_MS_MAX, `it has not answered within ${ANSWER_MS_MAX / 1000} s`)
    sent.on('error', reject).end(content)
  }).finally(() => clearTimeout(late))
}
