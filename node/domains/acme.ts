/**
 * Gets one certificate by ACME (RFC 8555) with the challenge http-01. Each step follows from the
 * order's status at the authority, so another node can continue at any point.
 */
import { setTimeout as pause } from 'node:timers/promises'
import acme from 'acme-client'
import type { Domain } from '../../protocol/domains.ts'

type Order = NonNullable<Domain['order']>
type Problem = { readonly type?: string; readonly detail?: string }

export interface Ordering extends Pick<Domain, 'email' | 'order'> {
  readonly name: string
  readonly directoryUrl: string
  readonly accountKey: string
  /** Replicates a new order. It rejects if another node has come first. */
  readonly save: (order: Order) => Promise<void>
  readonly signal: AbortSignal
}

const POLL_MS = 1000
const POLLS_MAX = 180

// The interceptors are the library's own retries. They would sleep for days after a rate limit, and
// they turn a network error into a TypeError.
acme.axios.interceptors.request.clear()
acme.axios.interceptors.response.clear()
acme.axios.defaults.timeout = 30_000

export async function newKey(): Promise<string> {
  return `${await acme.crypto.createPrivateEcdsaKey()}`
}

/** Rejects with a message for the operator. */
export async function orderCertificate(
  ordering: Ordering,
): Promise<Record<'cert' | 'key', string>> {
  const { name, directoryUrl, accountKey, email, signal } = ordering
  const client = new acme.Client({ directoryUrl, accountKey })
  const contact = email ? { contact: [`mailto:${email}`] } : {}
  // The library repeats the fields of a known account as an update, which must not be empty.
  await client
    .createAccount({ onlyReturnExisting: true, ...contact })
    .catch(() => client.createAccount({ termsOfServiceAgreed: true, ...contact }))
    .catch(({ message, code }: NodeJS.ErrnoException) => {
      if (/SELF_SIGNED|UNABLE_TO_/.test(`${code}`))
        throw new Error(
          `the leader must trust the authority at ${directoryUrl}, but does not: start every node with NODE_EXTRA_CA_CERTS=FILE`,
        )
      throw new Error(`the authority at ${directoryUrl} cannot be used: ${message || code}`)
    })
  const { url, key } = ordering.order ?? (await begin(client, ordering))
  let hasAsked = false
  for (let polls = 0; polls < POLLS_MAX; polls++) {
    const order = await client.getOrder({ url } as acme.Order)
    signal.throwIfAborted()
    if (order.status === 'valid') return { cert: await client.getCertificate(order), key }
    if (order.status === 'ready') {
      const [, request] = await acme.crypto.createCsr({ altNames: [name] }, key)
      await client.finalizeOrder(order, request)
    } else if (order.status === 'invalid') {
      throw new Error(
        problemText(name, (await challengeOf(client, order))?.error ?? order.error ?? {}),
      )
    } else if (order.status === 'pending' && !hasAsked) {
      const challenge = await challengeOf(client, order)
      if (challenge?.status === 'pending') await client.completeChallenge(challenge)
      hasAsked = true
    }
    await pause(POLL_MS, null, { signal })
  }
  throw new Error(`the authority did not finish the order within ${(POLLS_MAX * POLL_MS) / 1000} s`)
}

async function begin(client: acme.Client, { name, save }: Ordering): Promise<Order> {
  const created = await client.createOrder({ identifiers: [{ type: 'dns', value: name }] })
  const challenge = await challengeOf(client, created)
  if (challenge === undefined && created.status === 'pending')
    throw new Error('the authority must offer the challenge http-01, but does not')
  const answer = challenge ? await client.getChallengeKeyAuthorization(challenge) : ''
  const order = { url: created.url, key: await newKey(), answer }
  await save(order)
  return order
}

async function challengeOf(
  client: acme.Client,
  order: acme.Order,
): Promise<acme.Authorization['challenges'][number] | undefined> {
  const [authorization] = await client.getAuthorizations(order)
  return authorization?.challenges.find(({ type }) => type === 'http-01')
}

/** The types are those of RFC 8555, 6.7. Pebble reports a missing record as `connection`. */
function problemText(name: string, { type = '', detail = 'no reason' }: Problem): string {
  const wrongServer = `the DNS record of ${name} must lead to a node with --https, but another server answers on port 80`
  const causes: Readonly<Record<string, string>> = {
    dns: `${name} needs a DNS record of type A or AAAA, but the authority found none`,
    connection: `port 80 must be open at each address in the DNS records of ${name}, but the authority could not connect`,
    unauthorized: wrongServer,
    incorrectResponse: wrongServer,
  }
  const kind = /resolv/i.test(detail) ? 'dns' : type.slice(type.lastIndexOf(':') + 1)
  return `${causes[kind] ?? 'the authority has refused the order'} (${detail})`
}
