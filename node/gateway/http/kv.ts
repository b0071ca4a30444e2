/** The keys over HTTP: one handler an endpoint. Each turns a request into bytes of protocol/protocol.ts and an answer back. */
import {
  type Attributes,
  type Consistency,
  decodeKvGot,
  decodeKvResult,
  encodeKvOperation,
  encodeKvQuery,
  errorOfRefusal,
  KV_OPERATIONS,
  type KvOperation,
  type KvQuery,
  type KvResult,
} from '../../../protocol/protocol.ts'
import type { Service, ServiceAnswer } from '../../service.ts'
import type { GatewayLimits } from '../limits.ts'
import { errorBody, Refusal, refuse } from '../problem.ts'
import { checkedOperation, requireBound, requireKey } from '../requests/request-checks.ts'
import type { SessionWriter } from '../requests/session-writer.ts'
import { etagOf, readStatus, writeCondition } from './conditions.ts'
import type { Exchange } from './exchange.ts'
import { idempotencyKeyOf, writeKeyed } from './idempotent-writes.ts'
import { keyListPieces } from './list-json.ts'
import { decodePercent, type Target, wordOf } from './request-target.ts'

export const KEY_PATH = '/v1/kv/'

export interface KvParts {
  readonly service: Service
  readonly writer: SessionWriter
  readonly limits: GatewayLimits
}

/** Runs the operation that the request's method stands for. */
export async function writeKey(
  parts: KvParts,
  exchange: Exchange,
  type: KvOperation['type'],
): Promise<void> {
  const { limits } = parts
  const key = keyOf(parts, exchange)
  const condition = writeCondition(exchange.request.headers)
  const value = KV_OPERATIONS[type].hasValue
    ? await exchange.body('a value', limits.valueBytesMax)
    : null
  const attributes = type === 'put' ? attributesOf(exchange) : {}
  const carried = value === null ? {} : { value, ...attributes }
  const operation = { type, key, condition, ...carried } as KvOperation
  const { revision, existed, count } = await write(parts, exchange, operation)
  if (type === 'delete') return exchange.json({ revision, deleted: existed })
  exchange.header({ etag: etagOf(revision) })
  exchange.json(count === undefined ? { revision } : { revision, value: count })
}

export async function getKey(parts: KvParts, exchange: Exchange): Promise<void> {
  const key = keyOf(parts, exchange)
  const read = await prepareRead(parts, exchange, { type: 'get', key })
  const given = await exchange.whenRoom('read', read, bytesOf)
  if (!given.ok) throw new Refusal(given.error)
  const got = decodeKvGot(given.body)
  const status = readStatus(exchange.request.headers, got?.revision ?? 0)
  if (got !== null) exchange.header({ etag: etagOf(got.revision) })
  if (status === 412) throw refuse('compare-failed', 'the key is not at the revision of If-Match')
  if (got === null) throw refuse('not-found', 'no such key')
  if (status === 304) return exchange.reply({ status })
  const headers = { ...SANDBOX, 'content-type': contentTypeOf(got.mediaType) }
  // A copy, because the answer may wait for a slow client.
  exchange.reply({ status, headers, body: got.value.slice() })
}

/**
 * A writer chooses both the value and its type. As a page of this origin, HTML or SVG could use what a browser has stored for the node's own
 * pages. So a browser runs no script in it, loads nothing for it, and gives it an origin of its own.
 */
const SANDBOX = { 'content-security-policy': "sandbox; default-src 'none'" }

/**
 * `curl --data` calls every value a form, which says nothing about it. The parts of a multipart value could bring headers of their own,
 * without the sandbox.
 */
function contentTypeOf(mediaType: string): string {
  const isKept =
    mediaType !== '' && !/^\s*(multipart\/|application\/x-www-form-urlencoded)/i.test(mediaType)
  return isKept ? mediaType : 'application/octet-stream'
}

function attributesOf({ request, target }: Exchange): Attributes {
  const mediaType = request.headers['content-type'] ?? ''
  return { mediaType, lease: numberOf(target, 'lease') ?? 0 }
}

export async function listKeys(parts: KvParts, exchange: Exchange): Promise<void> {
  const { limits } = parts
  const { query } = exchange.target
  const prefix = query.get('prefix') ?? new Uint8Array(0)
  const after = query.get('after') ?? null
  requireBound(prefix, limits)
  requireBound(after, limits)
  const limit = limitOf(exchange, limits)
  const list: KvQuery = { type: 'list', prefix, after, limit, keysOnly: false }
  await answerList(parts, exchange, list, keyListPieces)
}

function keyOf({ limits }: KvParts, exchange: Exchange): Uint8Array {
  const key = decodePercent(exchange.target.path.slice(KEY_PATH.length), 'path')
  requireKey(key, limits)
  return key
}

export function limitOf(exchange: Exchange, limits: GatewayLimits): number {
  const limit = numberOf(exchange.target, 'limit') ?? limits.listItemsDefault
  // A larger one is no mistake: the answer says `more`.
  return Math.min(limit, limits.listItemsMax)
}

/** Null when the parameter is absent. */
export function numberOf(target: Target, name: string): number | null {
  const word = wordOf(target, name)
  if (word === null) return null
  const number = /^\d{1,15}$/.test(word) ? Number(word) : 0
  if (number > 0) return number
  throw refuse('bad-request', `${name} is a number of at least 1`)
}

function consistencyOf(exchange: Exchange): Consistency {
  const word = wordOf(exchange.target, 'consistency')
  if (word === null || word === 'linearizable') return 'linearizable'
  if (word === 'stale') return 'stale'
  throw refuse('bad-request', 'consistency is linearizable or stale')
}

type Answered = ServiceAnswer & { readonly revision: number }

/** Waits until the query may be answered. The returned function reads the answer from the state of that moment. */
async function prepareRead(
  { service, limits }: KvParts,
  exchange: Exchange,
  query: KvQuery,
): Promise<() => Answered> {
  const consistency = consistencyOf(exchange)
  const { requestTimeoutMs: timeoutMs } = limits
  const encoded = encodeKvQuery(query)
  const isDeferred = true
  const answer = await exchange.askMachine('read', (done) =>
    service.request({ type: 'query', query: encoded, consistency, timeoutMs, isDeferred }, done),
  )
  if (!answer.ok) throw new Refusal(answer.error)
  return () => {
    // Both in one step: a watch that begins behind this revision must miss no change.
    const given = { revision: service.revision(), ...(answer.read?.() ?? answer) }
    const lagMs = given.ok && consistency === 'stale' ? service.lagMs() : null
    if (lagMs !== null) exchange.header({ 'raft-lag-ms': String(Math.round(lagMs)) })
    return given
  }
}

/** The state is read in one step, so the answer is of one revision. Its JSON is made in slices. */
export async function answerList(
  parts: KvParts,
  exchange: Exchange,
  query: KvQuery,
  piecesOf: (body: Uint8Array, revision: number) => Iterable<string>,
): Promise<void> {
  const read = await prepareRead(parts, exchange, query)
  function* answer(): Generator<number, void> {
    const given = read()
    if (!given.ok) throw new Refusal(given.error)
    yield given.body.length
    yield* exchange.jsonInSlices(piecesOf(given.body, given.revision))
  }
  await exchange.inSlices(answer())
}

function bytesOf(answer: ServiceAnswer): number {
  return answer.ok ? answer.body.length : 0
}

async function write(
  parts: KvParts,
  exchange: Exchange,
  operation: KvOperation,
): Promise<KvResult> {
  const encoded = checkedOperation(() => encodeKvOperation(operation), parts.limits)
  const result = decodeKvResult(await writeEncoded(parts, exchange, encoded))
  if (result.succeeded) return result
  if (result.revision !== 0) exchange.header({ etag: etagOf(result.revision) })
  if (result.refused !== undefined) throw new Refusal(errorOfRefusal(result.refused))
  const present = result.revision === 0 ? 'absent' : `at revision ${result.revision}`
  throw new Refusal(errorBody('compare-failed', `the key is ${present}`))
}

/** Returns the machine's result. */
export async function writeEncoded(
  { service, writer, limits }: KvParts,
  exchange: Exchange,
  operation: Uint8Array,
): Promise<Uint8Array> {
  const { requestTimeoutMs: timeoutMs } = limits
  const name = idempotencyKeyOf(exchange.request.headers['idempotency-key'])
  if (name !== null) return writeKeyed(service, exchange, { name, operation, timeoutMs })
  const answer = await exchange.askMachine('write', (done) =>
    writer.write({ operation, timeoutMs }, done),
  )
  if (!answer.ok) throw new Refusal(answer.error)
  return answer.body
}
