/**
 * Locks, elections and `once` over HTTP (docs/reference/http.md). The node waits on behalf of the
 * caller, who then keeps the lease alive.
 */
import { isUtf8 } from 'node:buffer'
import { decodeJson } from '../../../../base/json.ts'
import type { Delegate } from '../../../../client/coordination/delegate.ts'
import { RaftError } from '../../../../protocol/errors.ts'
import { ONCE_TYPES, RESULT_BYTES_MAX } from '../../../../protocol/kv/once-results.ts'
import { describeQueue } from '../../../../protocol/kv/queues.ts'
import { decodeUtf8, toBytes } from '../../../../protocol/kv/transaction.ts'
import {
  type ClaimKind,
  errorBodyIn,
  KEY_TTL_MS_MAX,
  LEASE_MS_DEFAULT,
  LEASE_TTL_MS_MAX,
  LEASE_TTL_MS_MIN,
  type QueuePage,
  queueNamed,
} from '../../../../protocol/protocol.ts'
import { requireBoundedJson } from '../../requests/json-bounds.ts'
import { errorBody, invalidField, Refusal, refuse } from '../../requests/refusal.ts'
import type { Store } from '../../requests/store.ts'
import type { User } from '../../requests/users/user-service.ts'
import type { Exchange } from '../wire/exchange.ts'
import { pageOf, printPage } from './kv.ts'
import { jsonBody } from './multi-key.ts'

/**
 * Returns the delegate: a client inside the node that waits on behalf of HTTP callers. Each named
 * user has its own, with its grants.
 */
export type FindDelegate = (user?: User) => Promise<Delegate>

type Fields = Readonly<Record<string, unknown>>

export async function acquireLock(
  store: Store,
  exchange: Exchange,
  find: FindDelegate,
): Promise<void> {
  const body = await jsonBody(store, exchange, (json) => json)
  const name = nameIn(body, 'name')
  const places = wholeIn(body, 'places', 1) ?? 1
  const options = { ...holdingIn(body), caller: textIn(body, 'caller') }
  const handed = await delegated(exchange, find, (delegate, signal) =>
    delegate.lock(name, places, { ...options, signal }),
  )
  exchange.json({ ...handed, ttlMs: options.ttlMs })
}

export async function campaign(
  store: Store,
  exchange: Exchange,
  find: FindDelegate,
): Promise<void> {
  const body = await jsonBody(store, exchange, (json) => json)
  const name = nameIn(body, 'name')
  const value = nameIn(body, 'value')
  const options = holdingIn(body)
  const handed = await delegated(exchange, find, (delegate, signal) =>
    delegate.elect(name, value, { ...options, signal }),
  )
  exchange.json({ ...handed, ttlMs: options.ttlMs })
}

export function listQueues(store: Store, exchange: Exchange, kind: ClaimKind): Promise<void> {
  const { name, after } = queryOf(exchange)
  const prefix = toBytes(name === undefined ? `${kind}/` : queueNamed(kind, name))
  const last = after === undefined ? null : toBytes(queueNamed(kind, after))
  const print = printPage(exchange, pageJson)
  return store.listQueues(exchange.call, { prefix, after: last, ...pageOf(exchange) }, print)
}

function pageJson({ queues, more }: QueuePage, revision: number): string[] {
  return [JSON.stringify({ queues: queues.map(describeQueue), revision, more })]
}

export async function beginOnce(
  store: Store,
  exchange: Exchange,
  find: FindDelegate,
): Promise<void> {
  const body = await jsonBody(store, exchange, (json) => json)
  const { retry = false } = body
  if (typeof retry !== 'boolean') throw invalidField('retry', 'true or false', retry)
  const name = nameIn(body, 'name')
  const options = { ...holdingIn(body), keepMs: keepMsIn(body), retry }
  const begun = await delegated(exchange, find, (delegate, signal) =>
    delegate.begin(name, { ...options, signal }),
  )
  if ('token' in begun) return exchange.json({ run: true, ...begun, ttlMs: options.ttlMs })
  const { value, mediaType } = begun
  if (mediaType === ONCE_TYPES.bytes) {
    return exchange.json({ run: false, resultBase64: Buffer.from(value).toString('base64') })
  }
  if (decodeJson(value) === undefined) return exchange.json({ run: false })
  // The result is sent as it was stored, because parsing it would round large integers.
  const text = `{"run":false,"result":${decodeUtf8(value)}}\n`
  exchange.reply({ status: 200, headers: { 'content-type': ONCE_TYPES.json }, body: text })
}

export async function finishOnce(
  store: Store,
  exchange: Exchange,
  find: FindDelegate,
): Promise<void> {
  const query = queryOf(exchange)
  const numbers = Object.fromEntries(
    Object.entries(query).map(([name, word]) => [name, /^\d+$/.test(word) ? Number(word) : word]),
  )
  const lease = wholeIn(numbers, 'lease', 1)
  const token = wholeIn(numbers, 'token', 1)
  if (lease === undefined || token === undefined) {
    throw refuse(
      'bad-request',
      'both "lease" and "token" are required: use those from POST /v1/once/begin',
    )
  }
  const name = nameIn(query, 'name')
  const keepMs = keepMsIn(numbers)
  const value = await exchange.body('a result', RESULT_BYTES_MAX)
  const isBytes = exchange.request.headers['content-type']?.startsWith(ONCE_TYPES.bytes) === true
  if (!isBytes && value.length > 0) {
    requireBoundedJson(value, store.limits)
    if (decodeJson(value) === undefined) {
      throw refuse(
        'bad-request',
        `the result is not valid JSON: send JSON, no body, or Content-Type: ${ONCE_TYPES.bytes}`,
      )
    }
  }
  const result = { value, mediaType: isBytes ? ONCE_TYPES.bytes : ONCE_TYPES.json }
  await delegated(exchange, find, (delegate, signal) =>
    delegate.finish({ name, lease, token, result }, { keepMs, signal }),
  )
  exchange.json({ token })
}

/**
 * Calls `run` with the delegate, and with a signal that aborts when the client disconnects, its
 * credentials expire, or the node closes.
 */
function delegated<T>(
  { call }: Exchange,
  find: FindDelegate,
  run: (delegate: Delegate, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  call.becomeOpenEnded()
  return call.wait((resolve, reject, onAbandon) => {
    const stop = new AbortController()
    onAbandon(() => stop.abort())
    const failed = (error: unknown): void => {
      if (!(error instanceof RaftError)) return reject(error)
      reject(new Refusal(errorBodyIn(error) ?? errorBody('closing', error.message, true)))
    }
    find(call.user)
      .then((delegate) => run(delegate, stop.signal))
      .then(resolve, failed)
  }, true)
}

// --- fields: each of these throws a Refusal ------------------------------------------------------

function queryOf({ target }: Exchange): Readonly<Record<string, string>> {
  return Object.fromEntries([...target.query].map(([name, bytes]) => [name, utf8Of(name, bytes)]))
}

function utf8Of(name: string, bytes: Uint8Array): string {
  if (isUtf8(bytes)) return decodeUtf8(bytes)
  throw refuse('bad-request', `"${name}" must be valid UTF-8 after percent-decoding`)
}

function holdingIn(body: Fields): { readonly ttlMs: number; readonly waitMs: number | undefined } {
  const ttlMs = wholeIn(body, 'ttlMs', LEASE_TTL_MS_MIN, LEASE_TTL_MS_MAX) ?? LEASE_MS_DEFAULT
  return { ttlMs, waitMs: wholeIn(body, 'waitMs', 0) }
}

function keepMsIn(fields: Fields): number | undefined {
  if (fields.keepMs === 'forever') return Number.POSITIVE_INFINITY
  return wholeIn(fields, 'keepMs', LEASE_TTL_MS_MIN, KEY_TTL_MS_MAX)
}

/**
 * Reads a required string. An empty one is refused, or all scripts with an unset variable would
 * share one lock.
 */
function nameIn(fields: Fields, name: string): string {
  const text = textIn(fields, name)
  if (text === undefined || text === '') throw invalidField(name, 'a non-empty string', text)
  return text
}

function textIn(fields: Fields, name: string): string | undefined {
  const value = fields[name]
  if (value === undefined || (typeof value === 'string' && !/\p{Surrogate}/u.test(value))) {
    return value
  }
  throw invalidField(name, 'a string without unpaired surrogates', value)
}

function wholeIn(
  fields: Fields,
  name: string,
  min: number,
  max = Number.MAX_SAFE_INTEGER,
): number | undefined {
  const value = fields[name]
  if (value === undefined) return undefined
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) {
    return value
  }
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`
  throw invalidField(name, `an integer ${range}`, value)
}
