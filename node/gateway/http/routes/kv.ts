/**
 * The keys over HTTP: one handler per endpoint. Each parses a request, calls the store, and prints
 * the result.
 */
import {
  type Attributes,
  type Consistency,
  type KvOperation,
  OPERATIONS,
} from '../../../../protocol/protocol.ts'
import { invalidField, refuse } from '../../requests/refusal.ts'
import { requireBound, requireKey } from '../../requests/request-checks.ts'
import { writeKeyAt } from '../../requests/revision-sets.ts'
import type { PageRequest, PrintPage, Read, Store } from '../../requests/store.ts'
import type { Exchange } from '../wire/exchange.ts'
import { decodePercent, type Target, wordOf } from '../wire/request-target.ts'
import { etagOf, readStatus, writeCondition } from './conditions.ts'
import { keyListPieces, leaseListPieces } from './list-json.ts'

export const KEY_PATH = '/v1/kv/'
/** The route of every path that begins with KEY_PATH. */
export const KEY_ROUTE = `${KEY_PATH}{key}`

/**
 * Runs the write `type` on the key in the path: put (PUT), delete (DELETE), append (POST) or
 * increment (PATCH).
 */
export async function writeKey(
  store: Store,
  exchange: Exchange,
  type: KvOperation['type'],
): Promise<void> {
  const key = keyOf(store, exchange)
  if (type !== 'put' && exchange.target.query.has('ttlMs')) {
    throw refuse('bad-request', 'only PUT takes ttlMs; POST and PATCH keep the expiry of the key')
  }
  const guard = writeCondition(exchange.request.headers)
  const condition = 'revisions' in guard ? { type: 'none' } : guard
  const body = OPERATIONS[type].hasValue
    ? await exchange.body('a value', store.limits.valueBytesMax)
    : null
  // The amount of an increment is trimmed, because a number from `echo` or a file ends with a line
  // break.
  const value = body !== null && type === 'increment' ? trimmed(body) : body
  const operation = (
    value === null ? { type, key, condition } : { type, key, condition, value }
  ) as KvOperation
  if (type === 'put') Object.assign(operation, attributesOf(exchange))
  const { revision, existed, count } = await ('revisions' in guard
    ? writeKeyAt(store, exchange.call, operation, guard)
    : store.writeKey(exchange.call, operation))
  if (type === 'delete') return exchange.json({ revision, deleted: existed })
  exchange.header({ etag: etagOf(revision) })
  exchange.json(count === undefined ? { revision } : { revision, value: count })
}

export async function getKey(store: Store, exchange: Exchange): Promise<void> {
  const key = keyOf(store, exchange)
  const consistency = consistencyOf(exchange)
  const revision = numberOf(exchange.target, 'revision')
  const read = await (revision === null
    ? store.get(exchange.call, key, consistency)
    : store.getAt(exchange.call, { key, revision }, consistency))
  tellLag(exchange, read)
  const got = read.value
  // An absent key gets 404 regardless of the conditional headers (RFC 9110, 13.2.1).
  if (got === null) throw refuse('not-found', 'no such key')
  const status = readStatus(exchange.request.headers, got.revision)
  exchange.header({ etag: etagOf(got.revision) })
  if (status === 412)
    throw refuse(
      'compare-failed',
      `the key is at revision ${got.revision}, which does not match If-Match`,
    )
  if (status === 304) return exchange.reply({ status })
  const headers = {
    'content-security-policy': SANDBOX,
    'content-type': contentTypeOf(got.mediaType),
  }
  exchange.reply({ status, headers, body: got.value })
}

/**
 * The Content-Security-Policy of stored values. A writer chooses a value and its type, so HTML or
 * SVG could otherwise read what a browser has stored for the dashboard. With this policy a browser
 * runs no script in the value, loads nothing for it, and gives it an origin of its own.
 */
const SANDBOX = "sandbox; default-src 'none'"

/**
 * Returns the Content-Type to serve. It is application/octet-stream when the stored type is empty;
 * or x-www-form-urlencoded, which `curl --data` sends by default; or multipart, whose parts could
 * bring headers of their own without the sandbox.
 */
function contentTypeOf(mediaType: string): string {
  const isKept =
    mediaType !== '' && !/^\s*(multipart\/|application\/x-www-form-urlencoded)/i.test(mediaType)
  return isKept ? mediaType : 'application/octet-stream'
}

function attributesOf({ request, target }: Exchange): Attributes {
  const mediaType = request.headers['content-type'] ?? ''
  const ttlMs = numberOf(target, 'ttlMs')
  const lease = numberOf(target, 'lease') ?? 0
  return ttlMs === null ? { mediaType, lease } : { mediaType, lease, ttlMs }
}

export async function getTtl(store: Store, exchange: Exchange): Promise<void> {
  const key = exchange.target.query.get('key') ?? new Uint8Array(0)
  const read = await store.ttl(exchange.call, key, consistencyOf(exchange))
  tellLag(exchange, read)
  if (read.value === null) throw refuse('not-found', 'no such key')
  exchange.json({ remainingMs: Number.isFinite(read.value) ? read.value : null })
}

export async function listKeys(store: Store, exchange: Exchange): Promise<void> {
  const { query } = exchange.target
  const prefix = query.get('prefix') ?? new Uint8Array(0)
  const after = query.get('after') ?? null
  // The store checks `prefix` and `after` too. Checking them here gives their errors precedence
  // over those of the other parameters.
  requireBound(prefix, store.limits)
  requireBound(after, store.limits)
  const print = printPage(exchange, keyListPieces)
  const request = { prefix, after, ...pageOf(exchange) }
  const from = query.get('from') ?? null
  const to = query.get('to') ?? null
  const revision = numberOf(exchange.target, 'revision') ?? 0
  if (from === null && to === null && revision === 0)
    await store.list(exchange.call, request, print)
  else await store.listRange(exchange.call, { ...request, from, to, revision }, print)
}

export async function listLeases(store: Store, exchange: Exchange): Promise<void> {
  const after = numberOf(exchange.target, 'after') ?? 0
  const print = printPage(exchange, leaseListPieces)
  await store.listLeases(exchange.call, { after, ...pageOf(exchange) }, print)
}

function trimmed(text: Uint8Array): Uint8Array {
  return Buffer.from(Buffer.from(text).toString().trim())
}

function keyOf({ limits }: Store, exchange: Exchange): Uint8Array {
  const key = decodePercent(exchange.target.path.slice(KEY_PATH.length), 'path')
  // The store checks this too, but no body should be read for a key that is refused.
  requireKey(key, limits)
  return key
}

export function pageOf(exchange: Exchange): PageRequest {
  return { limit: numberOf(exchange.target, 'limit'), consistency: consistencyOf(exchange) }
}

/** Parses a positive integer parameter. Returns null when it is absent. */
function numberOf(target: Target, name: string): number | null {
  const word = wordOf(target, name)
  if (word === null) return null
  const number = /^\d+$/.test(word) ? Number(word) : 0
  if (number > 0 && Number.isSafeInteger(number)) return number
  throw invalidField(name, 'an integer of at least 1', word === '0' ? 0 : word)
}

function consistencyOf(exchange: Exchange): Consistency {
  const word = wordOf(exchange.target, 'consistency')
  if (word === null || word === 'linearizable') return 'linearizable'
  if (word === 'stale') return 'stale'
  throw invalidField('consistency', 'linearizable or stale', word)
}

export function printPage<Page>(
  exchange: Exchange,
  piecesOf: (page: Page, revision: number) => Iterable<string>,
): PrintPage<Page> {
  return (read) => {
    tellLag(exchange, read)
    return exchange.jsonInSlices(piecesOf(read.value, read.revision))
  }
}

function tellLag(exchange: Exchange, { lagMs }: Read<unknown>): void {
  if (lagMs !== null) exchange.header({ 'raft-lag-ms': String(Math.round(lagMs)) })
}
