/**
 * The route of each operation and query of the store, with its handler and its part of the OpenAPI
 * document, which lists them in this order. An operation of protocol/kv/operation-table.ts without
 * a row here fails the type check.
 */
import type { OperationType, QueryType, StepType } from '../../../../protocol/kv/operation-table.ts'
import {
  type ErrorCode,
  KEY_TTL_MS_MAX,
  type KvOperation,
  type LeaseOperation,
} from '../../../../protocol/protocol.ts'
import type { GatewayLimits } from '../../limits.ts'
import {
  ANY_WHOLE,
  bytes,
  COUNT,
  FLAG,
  IDEMPOTENCY_KEY_HEADER,
  inHeader,
  inQuery,
  type Json,
  json,
  list,
  type Operation,
  object,
  oneOfWords,
  ref,
  request,
  TEXT,
  WHOLE,
} from '../openapi/openapi-parts.ts'
import type { Method } from '../wire/exchange.ts'
import { getKey, getTtl, KEY_ROUTE, listKeys, listLeases, writeKey } from './kv.ts'
import { LOCK_ROUTES } from './lock-routes.ts'
import { changeLease, deleteKeys, runTransaction } from './multi-key.ts'
import { CONSISTENCY, LEASE_TIME, limitOf, type StoreRoute, WRITE_ERRORS } from './route-parts.ts'
import { watchKeys } from './watch-stream.ts'
import { TICKET } from './watch-tickets.ts'

/**
 * A row's `step` is the schema of the operation's fields in a transaction. The query `range` has no
 * row: the routes `get` and `list` serve it.
 */
type StoreRoutes = typeof LOCK_ROUTES & {
  readonly [Type in OperationType | Exclude<QueryType, 'range'> | 'watch']: StoreRoute &
    (Type extends StepType ? { readonly step: Json } : unknown)
}

const PREFIX = inQuery('prefix', TEXT, 'what the keys begin with')
const PAST = inQuery('revision', COUNT, 'read as of this past revision')
/** A revision, or the cursor of a watch: `17:2` is the position after two events of revision 17. */
const POSITION = { type: 'string', pattern: '^\\d+(:\\d+)?$' }
const MATCH = inHeader('If-Match', TEXT, 'only at one of these ETags; *: only if the key exists')
const NONE_MATCH = inHeader(
  'If-None-Match',
  TEXT,
  'only at none of these ETags; *: only if the key is absent',
)

const BYTES = { '*/*': {} }
const REVISION = { revision: WHOLE }
const ITEMS = object({ items: list(ref('Item')), revision: WHOLE, more: FLAG })
const KEY_TIME = { ...COUNT, maximum: KEY_TTL_MS_MAX }
const GRANTED_TIME = { ...WHOLE, description: 'as in the answer of the grant: it cannot change' }

const KEY_ERRORS: readonly ErrorCode[] = [...WRITE_ERRORS, 'compare-failed', 'not-found']

export const STORE_ROUTES: StoreRoutes = {
  list: {
    method: 'GET',
    hasHead: true,
    path: '/v1/kv',
    role: 'read',
    run: listKeys,
    describe: (limits) => ({
      summary: 'keys and values, ordered by the bytes of the key',
      parameters: [
        PREFIX,
        limitOf(limits),
        inQuery('after', TEXT, 'start after this key'),
        inQuery('from', TEXT, 'the lowest key'),
        inQuery('to', TEXT, 'only keys below this one'),
        PAST,
        CONSISTENCY,
      ],
      answer: json(ITEMS),
      headers: ['Raft-Lag-Ms'],
      errors: ['too-large', 'compacted'],
    }),
    step: { ...bytes('prefix'), ...bytes('after'), limit: COUNT },
  },
  deleteRange: {
    method: 'DELETE',
    path: '/v1/kv',
    role: 'write',
    run: deleteKeys,
    describe: () => ({
      summary: 'delete all keys that begin with the prefix; repeat while `more` is true',
      parameters: [{ ...PREFIX, required: true }, IDEMPOTENCY_KEY_HEADER],
      answer: json(object({ ...REVISION, deleted: WHOLE, more: FLAG })),
      errors: WRITE_ERRORS,
    }),
    step: { ...bytes('prefix'), ...bytes('from'), ...bytes('to') },
  },
  transaction: {
    method: 'POST',
    path: '/v1/txn',
    role: 'write',
    run: runTransaction,
    describe: (limits) => ({
      summary: 'several keys change together, or none does',
      parameters: [IDEMPOTENCY_KEY_HEADER],
      body: json(request({}, transactionFields(limits))),
      answer: json(
        object({
          succeeded: { ...FLAG, description: 'true: `then` ran; false: `else` ran' },
          ...REVISION,
          results: {
            ...list({ type: ['object', 'null'] }),
            description: 'the result of each step that ran',
          },
        }),
      ),
      errors: [...WRITE_ERRORS, 'not-found', 'unsupported'],
    }),
  },
  ttl: {
    method: 'GET',
    hasHead: true,
    path: '/v1/ttl',
    role: 'read',
    run: getTtl,
    describe: () => ({
      summary: 'the time until a key expires, by its ttlMs or its lease',
      parameters: [{ ...inQuery('key', TEXT, 'the key'), required: true }, CONSISTENCY],
      answer: json(
        object({
          remainingMs: {
            ...WHOLE,
            type: ['integer', 'null'],
            description: 'null: it does not expire',
          },
        }),
      ),
      headers: ['Raft-Lag-Ms'],
      errors: ['not-found', 'too-large'],
    }),
  },
  leases: {
    method: 'GET',
    hasHead: true,
    path: '/v1/leases',
    role: 'read',
    run: listLeases,
    describe: (limits) => ({
      summary: 'all granted leases',
      parameters: [inQuery('after', COUNT, 'start after this lease'), limitOf(limits), CONSISTENCY],
      answer: json(
        object({
          leases: list(object({ lease: COUNT, ttlMs: WHOLE, remainingMs: WHOLE, keys: WHOLE })),
          more: FLAG,
        }),
      ),
      headers: ['Raft-Lag-Ms'],
    }),
  },
  grantLease: leaseRoute('grantLease', '/v1/leases/grant', 'begin a lease', { ttlMs: LEASE_TIME }),
  keepLease: leaseRoute('keepLease', '/v1/leases/keepalive', 'restart the TTL of a lease', {
    lease: COUNT,
  }),
  revokeLease: leaseRoute('revokeLease', '/v1/leases/revoke', 'end a lease now', { lease: COUNT }),
  watch: {
    method: 'GET',
    hasHead: true,
    path: '/v1/watch',
    role: 'read',
    run: watchKeys,
    describe: () => ({
      summary:
        'server-sent events: {type, key, value, revision} for each change, until the client disconnects',
      parameters: [
        PREFIX,
        inQuery('key', TEXT, 'one key only'),
        inQuery(
          'from',
          { anyOf: [WHOLE, POSITION] },
          'the first revision of interest, or the cursor of an event',
        ),
        inQuery('cursors', oneOfWords('true', 'false'), 'the id of each event is its cursor'),
        inQuery('previous', oneOfWords('true', 'false'), 'with what the key held before'),
        TICKET,
        inHeader('Last-Event-ID', TEXT, 'the id of an event: resume after it'),
      ],
      answer: { 'text/event-stream': {} },
      errors: ['compacted', 'too-large'],
    }),
  },
  get: {
    method: 'GET',
    hasHead: true,
    path: KEY_ROUTE,
    role: 'read',
    run: getKey,
    describe: () => ({
      summary: 'the value, as it was put, with its Content-Type',
      parameters: [PAST, CONSISTENCY, MATCH, NONE_MATCH],
      answer: BYTES,
      headers: ['ETag', 'Raft-Lag-Ms'],
      unchanged: 'the key is at the revision of If-None-Match',
      errors: ['not-found', 'compare-failed', 'too-large', 'compacted'],
    }),
    step: bytes('key'),
  },
  put: {
    ...keyRoute('put', 'PUT', {
      summary: 'write a value',
      parameters: [
        inQuery('lease', COUNT, 'the key is deleted when this lease ends'),
        inQuery('ttlMs', KEY_TIME, 'the key is deleted after this time; not together with lease'),
      ],
      body: BYTES,
      errors: [...KEY_ERRORS, 'unsupported'],
    }),
    step: { ...bytes('key'), ...bytes('value'), lease: WHOLE, ttlMs: KEY_TIME, mediaType: TEXT },
  },
  delete: {
    ...keyRoute('delete', 'DELETE', {
      summary: 'delete a key, if it exists',
      answer: json(object({ ...REVISION, deleted: FLAG })),
      headers: [],
    }),
    step: bytes('key'),
  },
  append: {
    ...keyRoute('append', 'POST', {
      summary: 'add to the end of a value; an absent key is made',
      body: BYTES,
    }),
    step: { ...bytes('key'), ...bytes('value') },
  },
  increment: {
    ...keyRoute('increment', 'PATCH', {
      summary: 'add an integer to a counter; an absent key counts as 0',
      body: { 'text/plain': { schema: { type: 'string', pattern: '^-?\\d+$' } } },
      answer: json(object({ ...REVISION, value: ANY_WHOLE })),
    }),
    step: { ...bytes('key'), by: ANY_WHOLE },
  },
  ...LOCK_ROUTES,
}

/**
 * Builds the route of a write on one key. `own` overrides parts of the description that such writes
 * share.
 */
function keyRoute(
  type: KvOperation['type'],
  method: Method,
  own: Pick<Operation, 'summary'> & Partial<Operation>,
): StoreRoute {
  return {
    method,
    path: KEY_ROUTE,
    role: 'write',
    run: (store, exchange) => writeKey(store, exchange, type),
    describe: () => ({
      answer: json(object(REVISION)),
      headers: ['ETag'],
      errors: KEY_ERRORS,
      ...own,
      parameters: [MATCH, NONE_MATCH, IDEMPOTENCY_KEY_HEADER, ...(own.parameters ?? [])],
    }),
  }
}

function leaseRoute(
  type: LeaseOperation['type'],
  path: string,
  summary: string,
  body: Json,
): StoreRoute {
  return {
    method: 'POST',
    path,
    role: 'write',
    run: (store, exchange) => changeLease(store, exchange, type),
    describe: () => ({
      summary,
      parameters: [IDEMPOTENCY_KEY_HEADER],
      body: json(request(body, type === 'grantLease' ? {} : { ttlMs: GRANTED_TIME })),
      answer: json(object({ lease: COUNT, ttlMs: WHOLE })),
      errors: [...WRITE_ERRORS, 'not-found'],
    }),
  }
}

function transactionFields({ stepsMax }: GatewayLimits): Json {
  const steps = { ...list(ref('Step')), maxItems: stepsMax }
  const comparisons = { ...list(ref('Comparison')), maxItems: stepsMax }
  return Object.fromEntries([
    ['compare', comparisons],
    ['then', steps],
    ['else', steps],
  ])
}
