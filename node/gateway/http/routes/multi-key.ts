/** Transactions, range deletes and leases over HTTP (docs/reference/http.md). */
import { isUtf8 } from 'node:buffer'
import { decodeJsonObject } from '../../../../base/json.ts'
import { outcomeJson, parseTransaction } from '../../../../protocol/kv/kv-json.ts'
import { resultsFrom, toTransaction } from '../../../../protocol/kv/transaction.ts'
import { type LeaseOperation, rangeOf } from '../../../../protocol/protocol.ts'
import { requireBoundedJson } from '../../requests/json-bounds.ts'
import { invalidField, refuse } from '../../requests/refusal.ts'
import { requireSteps, wellFormed } from '../../requests/request-checks.ts'
import type { Store } from '../../requests/store.ts'
import { requireDeclaredFields } from '../openapi/declared-inputs.ts'
import type { Exchange } from '../wire/exchange.ts'

/**
 * A body may be this many times `valueBytesMax`, which fits the largest value as base64. Parsing
 * more JSON would stall the node.
 */
const BODY_VALUES_MAX = 2

export async function runTransaction(store: Store, exchange: Exchange): Promise<void> {
  const { transaction, checked } = await jsonBody(store, exchange, (json) => {
    // Check the number of comparisons and operations first, because converting as many as fit into
    // a body takes too long.
    requireSteps([json.compare, json.then, json.else], store.limits)
    const parsed = wellFormed(() => parseTransaction(json))
    return { transaction: parsed, checked: store.checkTransaction(toTransaction(parsed)) }
  })
  await store.transact(exchange.call, checked, (result) => {
    exchange.json(outcomeJson(resultsFrom(transaction, result)))
  })
}

export async function deleteKeys(store: Store, exchange: Exchange): Promise<void> {
  const prefix = exchange.target.query.get('prefix')
  // An empty prefix, as from an unset variable in a script, would delete all keys.
  if (prefix === undefined || prefix.length === 0)
    throw invalidField('prefix', 'a non-empty string', prefix && '')
  const { revision, deleted, more } = await store.deleteRange(exchange.call, rangeOf(prefix))
  exchange.json({ revision, deleted, more })
}

export async function changeLease(
  store: Store,
  exchange: Exchange,
  type: LeaseOperation['type'],
): Promise<void> {
  const field = type === 'grantLease' ? 'ttlMs' : 'lease'
  const body = await jsonBody(store, exchange, (json) => json)
  const number = body[field]
  if (typeof number !== 'number' || !Number.isSafeInteger(number) || number < 1) {
    throw invalidField(field, 'an integer of at least 1', number)
  }
  if (field === 'lease' && 'ttlMs' in body) await requireTtl(store, exchange, number, body.ttlMs)
  const { lease, ttlMs } = await store[type](exchange.call, number)
  exchange.json({ lease, ttlMs })
}

/**
 * Refuses a `ttlMs` other than the lease's own, which cannot change. The field is allowed because
 * programs send back the whole answer of a grant.
 */
function requireTtl(store: Store, { call }: Exchange, id: number, ttlMs: unknown): Promise<void> {
  const page = { after: id - 1, limit: 1, consistency: 'linearizable' } as const
  return store.listLeases(call, page, ({ value }) => {
    const [found] = value.leases
    if (found?.lease !== id || found.ttlMs === ttlMs) return []
    throw refuse(
      'bad-request',
      `the ttlMs of this lease is ${found.ttlMs}, and cannot change: leave ttlMs out, or grant a new lease`,
    )
  })
}

/**
 * Reads the body as one JSON object, and returns the result of `parse`. A large body waits for the
 * read budget (requests/read-scheduler.ts) before it is parsed.
 */
export async function jsonBody<T>(
  { limits }: Store,
  exchange: Exchange,
  parse: (json: Record<string, unknown>) => T,
): Promise<T> {
  const bytes = await exchange.body('the body', BODY_VALUES_MAX * limits.valueBytesMax)
  return exchange.call.convert('read', bytes.length, () => {
    if (bytes.length === 0 && exchange.operation?.isBodyOptional === true) return parse({})
    requireBoundedJson(bytes, limits)
    const json = decodeJsonObject(bytes)
    if (json === null) {
      const reason = isUtf8(bytes) ? 'not JSON, or not one JSON object' : 'not JSON in UTF-8'
      throw refuse('bad-request', `the body is ${reason}`)
    }
    requireDeclaredFields(json, exchange.operation)
    return parse(json)
  })
}
