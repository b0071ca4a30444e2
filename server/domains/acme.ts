/**
 * Gets one certificate by ACME (RFC 8555), and asks when to renew it (RFC 9773). Each step follows
 * from the order's status at the CA, so another node can continue at any point.
 */
import { generateKeyPairSync } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { createSecureContext } from 'node:tls'
import { type Checked, listOf, objectOf, optional, orNull, text } from '../../base/pure/shapes.ts'
import { type Domain, type Validity, validityOf } from '../../protocol/domains.ts'
import { AcmeError, Authority, bodyOf } from './authority.ts'
import { certificateId, signingRequest } from './der.ts'

type Order = NonNullable<Domain['order']>

export interface Ordering extends Pick<Domain, 'email' | 'order' | 'challenge' | 'certificate'> {
  readonly name: string
  readonly directoryUrl: string
  readonly accountKey: string
  /** Stores a new order in the cluster. It rejects if another node has stored one first. */
  readonly save: (order: Order) => Promise<void>
  /** Resolves when the TXT record for this answer is in the DNS. */
  readonly publish: (answer: string) => Promise<void>
  readonly signal: AbortSignal
}

const POLL_MS = 1000
const WAIT_MS_MAX = 180_000

const word = text(2048)
const isProblem = objectOf({ type: optional(word), detail: optional(text(65_536)) })
const error = optional(orNull(isProblem))
const isOrderState = objectOf({
  status: word,
  authorizations: listOf(word, 100),
  finalize: word,
  certificate: optional(orNull(word)),
  expires: optional(word),
  error,
})
const isChallenge = objectOf({
  type: word,
  url: word,
  status: word,
  token: optional(text(400)),
  error,
})
const isAuthorization = objectOf({ challenges: optional(orNull(listOf(isChallenge, 100))) })
const isRenewalInfo = objectOf({
  suggestedWindow: objectOf({ start: word, end: word }),
  explanationURL: optional(orNull(word)),
})
type Problem = Checked<typeof isProblem>
type OrderState = Checked<typeof isOrderState>

export function newKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  return `${privateKey.export({ type: 'pkcs8', format: 'pem' })}`
}

/**
 * Orders a certificate, or continues the order that is under way. It rejects with a message for the
 * operator.
 */
export async function orderCertificate(
  ordering: Ordering,
): Promise<Record<'cert' | 'key', string>> {
  const { name, directoryUrl, accountKey, email, signal } = ordering
  const authority = new Authority(directoryUrl, signal)
  // A refused login says nothing about the order, so the error is not marked as final.
  const thumbprint = await authority
    .logIn(accountKey, email)
    .catch(({ message, waitMs }: AcmeError) => {
      throw new AcmeError(message, { waitMs })
    })
  const { url, key, answer } = ordering.order ?? (await begin(authority, ordering, thumbprint))
  for (let waitedMs = 0, hasAsked = false; ;) {
    let last = await authority.post(url)
    const order = bodyOf(last, isOrderState, 'an order')
    if (order.status === 'valid') return { cert: await download(authority, order, key), key }
    if (order.status === 'ready') {
      const csr = signingRequest(name, key).toString('base64url')
      last = await authority.post(order.finalize, { csr }).catch((error: AcmeError) => {
        // An earlier request to finalise the order has arrived, and only its answer was lost.
        if (error.kind === 'orderNotReady') return last
        throw error
      })
    } else if (order.status === 'pending' && !hasAsked) {
      const challenge = await challengeOf(authority, order, ordering)
      if (challenge && ordering.challenge === 'dns') await ordering.publish(answer)
      if (challenge?.status === 'pending') last = await authority.post(challenge.url, {})
      hasAsked = true
    } else if (order.status !== 'pending' && order.status !== 'processing') {
      const problem = (await challengeOf(authority, order, ordering))?.error ?? order.error ?? {}
      throw new AcmeError(problemText(ordering, problem), { isFinal: true })
    }
    const waitMs = Math.max(POLL_MS, last.waitMs ?? 0)
    waitedMs += waitMs
    if (waitedMs > WAIT_MS_MAX)
      throw new AcmeError(`the authority needs more than ${WAIT_MS_MAX / 1000} s for the order`, {
        waitMs,
      })
    await pause(waitMs, null, { signal })
  }
}

export interface RenewalInfo {
  readonly window: Validity
  readonly explanation: string | null
  /** How long to wait before asking the CA again. */
  readonly waitMs: number | undefined
}

/** Fetches the certificate's renewal window (RFC 9773). Returns null if the CA offers none. */
export async function renewalInfo(
  directoryUrl: string,
  cert: string,
  signal: AbortSignal,
): Promise<RenewalInfo | null> {
  const authority = new Authority(directoryUrl, signal)
  const base = (await authority.directory()).renewalInfo
  const id = base && certificateId(cert)
  if (!id) return null
  const answer = await authority.get(`${base.replace(/\/$/, '')}/${id}`)
  const {
    suggestedWindow: { start, end },
    explanationURL = null,
  } = bodyOf(answer, isRenewalInfo, 'a renewal window')
  const window = { fromMs: Date.parse(start), toMs: Date.parse(end) }
  if (window.fromMs < window.toMs)
    return { window, explanation: explanationURL, waitMs: answer.waitMs }
  throw new Error(`a renewal window must end after its start, but is from ${start} to ${end}`)
}

async function begin(authority: Authority, ordering: Ordering, thumbprint: string): Promise<Order> {
  const { name, certificate, directoryUrl } = ordering
  const { newOrder, renewalInfo } = await authority.directory()
  const identifiers = [{ type: 'dns', value: name }]
  const replaces =
    renewalInfo && certificate?.acme === directoryUrl && certificateId(certificate.cert)
  const created = await authority
    .post(newOrder, { identifiers, ...(replaces && { replaces }) })
    .catch((error: AcmeError) => {
      // `replaces` names the certificate that this order renews. The CA may refuse that field as
      // `alreadyReplaced`, or because the certificate is unknown or belongs to a former account.
      // The order is then made without it.
      if (replaces && error.isFinal) return authority.post(newOrder, { identifiers })
      throw error
    })
  const state = bodyOf(created, isOrderState, 'an order')
  const url = created.headers.location
  if (!word(url)) throw new Error("the authority must send the order's URL, but does not")
  const challenge = await challengeOf(authority, state, ordering)
  if (challenge === undefined && state.status === 'pending')
    throw new Error(
      `the authority must offer the challenge ${ordering.challenge ?? 'http'}-01, but does not`,
    )
  const order = { url, key: newKey(), answer: challenge ? `${challenge.token}.${thumbprint}` : '' }
  await ordering.save(order)
  return order
}

/**
 * Downloads an issued certificate. It counts against the CA's rate limits, so a failed download is
 * retried until the order expires, instead of ordering a new one.
 */
async function download(
  authority: Authority,
  { certificate, expires = '' }: OrderState,
  key: string,
): Promise<string> {
  try {
    const cert = `${(await authority.post(`${certificate}`)).body}`
    // These two calls throw if the answer is not a usable certificate, which must not replace a
    // working one.
    validityOf(cert)
    createSecureContext({ cert, key })
    return cert
  } catch (error) {
    const { message, waitMs } = error as AcmeError
    throw new AcmeError(`the certificate is issued, but its download has failed: ${message}`, {
      waitMs,
      isFinal: /key.values.mismatch/i.test(message) || Date.parse(expires) < Date.now(),
    })
  }
}

async function challengeOf(
  authority: Authority,
  { authorizations: [url] }: OrderState,
  { challenge }: Ordering,
): Promise<Checked<typeof isChallenge> | undefined> {
  if (url === undefined) return undefined
  const { challenges } = bodyOf(await authority.post(url), isAuthorization, 'an authorization')
  return challenges?.find(({ type }) => type === `${challenge ?? 'http'}-01`)
}

/**
 * Words an ACME problem for the operator. The types are those of RFC 8555, 6.7. Pebble, the test
 * CA, reports a missing record as `connection`.
 */
function problemText(
  { name, challenge }: Ordering,
  { type = '', detail = 'no reason' }: Problem,
): string {
  if (challenge === 'dns' && /:(dns|unauthorized|incorrectResponse)$/.test(type))
    return `the program of --dns-hook must set the TXT record in the public DNS, but the authority did not find it (${detail})`
  const wrongServer = `the DNS record of ${name} must lead to a node with --https, but another server answers on port 80`
  const causes: Readonly<Record<string, string>> = {
    dns: `${name} needs a DNS record of type A or AAAA, but the authority found none`,
    connection: `port 80 must be open at each address in the DNS records of ${name}, but the authority could not connect; --challenge dns needs no open port`,
    unauthorized: wrongServer,
    incorrectResponse: wrongServer,
  }
  const kind = /resolv/i.test(detail) ? 'dns' : type.slice(type.lastIndexOf(':') + 1)
  return `${causes[kind] ?? 'the authority has refused the order'} (${detail})`
}
