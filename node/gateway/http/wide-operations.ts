/** Transactions, range deletes and leases over HTTP (docs/reference/http.md). */
import { decodeJsonObject } from '../../../protocol/json.ts'
import { outcomeJson, parseTransaction } from '../../../protocol/kv/kv-json.ts'
import { resultsFrom, toTransaction } from '../../../protocol/kv/transaction.ts'
import {
  decodeLeaseResult,
  decodeRangeDeleteResult,
  decodeTransactionResult,
  encodeWideOperation,
  errorOfRefusal,
  LEASE_TTL_MS_MAX,
  type ResultRefusal,
  rangeOf,
  type WideOperation,
} from '../../../protocol/protocol.ts'
import type { Effect } from '../../service.ts'
import { Refusal, refuse } from '../problem.ts'
import { checkedOperation, requireSteps, wellFormed } from '../requests/request-checks.ts'
import type { Exchange } from './exchange.ts'
import { answerList, type KvParts, limitOf, numberOf, writeEncoded } from './kv.ts'
import { leaseListPieces } from './list-json.ts'

/** The largest value fits in as base64. More would hold up the node while it reads the JSON. */
const BODY_VALUES_MAX = 2
/** Converted from or to JSON at once. More waits for its share of a turn. */
const BRIEF_BYTES_MAX = 2048
const TTL_MS_TOO_LONG = LEASE_TTL_MS_MAX + 1

type Refusable = { readonly refused?: ResultRefusal }

export async function runTransaction(parts: KvParts, exchange: Exchange): Promise<void> {
  const { transaction, encoded } = await readBody(parts, exchange, (json) => {
    // Counted first: to parse all steps that fit into a body takes too long.
    requireSteps([json.compare, json.then, json.else], parts.limits)
    const parsed = wellFormed(() => parseTransaction(json))
    return { transaction: parsed, encoded: encode(parts, toTransaction(parsed)) }
  })
  const body = await writeEncoded(parts, exchange, encoded)
  const result = accepted(decodeTransactionResult(body))
  await convert(exchange, 'write', body, () => {
    exchange.json(outcomeJson(resultsFrom(transaction, result)))
  })
}

export async function deleteKeys(parts: KvParts, exchange: Exchange): Promise<void> {
  const prefix = exchange.target.query.get('prefix')
  // An empty variable in a script must not delete everything.
  if (prefix === undefined || prefix.length === 0) throw refuse('bad-request', 'prefix is missing')
  const range = { type: 'deleteRange', ...rangeOf(prefix) } as const
  const { revision, deleted, more } = await write(parts, exchange, range, decodeRangeDeleteResult)
  exchange.json({ revision, deleted, more })
}

/** By the last word of the path: the number in the body, and the operation. */
const LEASE_VERBS = {
  // A longer life than the longest is refused behind the encoding, which has no room for every number.
  grant: ['ttlMs', (ms: number) => ({ type: 'grantLease', ttlMs: Math.min(ms, TTL_MS_TOO_LONG) })],
  keepalive: ['lease', (lease: number) => ({ type: 'keepLease', lease })],
  revoke: ['lease', (lease: number) => ({ type: 'revokeLease', lease })],
} as const satisfies Record<string, readonly [string, (number: number) => WideOperation]>

export const LEASE_VERB_NAMES = Object.keys(LEASE_VERBS) as (keyof typeof LEASE_VERBS)[]

export async function changeLease(
  parts: KvParts,
  exchange: Exchange,
  verb: keyof typeof LEASE_VERBS,
): Promise<void> {
  const [field, operationFor] = LEASE_VERBS[verb]
  const number = await readBody(parts, exchange, (json) => json[field])
  if (typeof number !== 'number' || !Number.isSafeInteger(number) || number < 1) {
    throw refuse('bad-request', `the number ${field} is missing`)
  }
  const { lease, ttlMs } = await write(parts, exchange, operationFor(number), decodeLeaseResult)
  exchange.json({ lease, ttlMs })
}

export async function listLeases(parts: KvParts, exchange: Exchange): Promise<void> {
  const after = numberOf(exchange.target, 'after') ?? 0
  const limit = limitOf(exchange, parts.limits)
  await answerList(parts, exchange, { type: 'leases', after, limit }, leaseListPieces)
}

async function readBody<T>(
  { limits }: KvParts,
  exchange: Exchange,
  read: (json: Record<string, unknown>) => T,
): Promise<T> {
  const bytes = await exchange.body('the body', BODY_VALUES_MAX * limits.valueBytesMax)
  return convert(exchange, 'read', bytes, () => {
    const json = decodeJsonObject(bytes)
    if (json === null) throw refuse('bad-request', 'the body is not JSON, or not one JSON object')
    return read(json)
  })
}

/** Runs `work`, whose cost grows with `input`. */
function convert<T>(
  exchange: Exchange,
  effect: Effect,
  input: Uint8Array,
  work: () => T,
): T | Promise<T> {
  if (input.length <= BRIEF_BYTES_MAX) return work()
  return exchange.whenRoom(effect, work, () => input.length)
}

async function write<Result extends Refusable>(
  parts: KvParts,
  exchange: Exchange,
  operation: WideOperation,
  decode: (body: Uint8Array) => Result,
): Promise<Result> {
  return accepted(decode(await writeEncoded(parts, exchange, encode(parts, operation))))
}

function encode({ limits }: KvParts, operation: WideOperation): Uint8Array {
  return checkedOperation(() => encodeWideOperation(operation), limits)
}

function accepted<Result extends Refusable>(result: Result): Result {
  if (result.refused !== undefined) throw new Refusal(errorOfRefusal(result.refused))
  return result
}
