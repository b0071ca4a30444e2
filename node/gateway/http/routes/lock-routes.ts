/** The routes of locks, elections and `once`, with their part of the OpenAPI document. */
import { ONCE_TYPES } from '../../../../protocol/kv/once-results.ts'
import {
  CLAIM_KINDS,
  type ClaimKind,
  KEY_TTL_MS_MAX,
  LEASE_MS_DEFAULT,
  LEASE_TTL_MS_MIN,
} from '../../../../protocol/protocol.ts'
import {
  BASE64,
  COUNT,
  FLAG,
  IDEMPOTENCY_KEY_HEADER,
  inQuery,
  type Json,
  json,
  list,
  object,
  oneOfWords,
  request,
  TEXT,
  WHOLE,
} from '../openapi/openapi-parts.ts'
import { acquireLock, beginOnce, campaign, finishOnce, listQueues } from './locks.ts'
import { changeLease } from './multi-key.ts'
import { CONSISTENCY, LEASE_TIME, limitOf, type StoreRoute, WRITE_ERRORS } from './route-parts.ts'

const NAME = { ...TEXT, minLength: 1 }
const HOLDING = {
  ttlMs: {
    ...LEASE_TIME,
    default: LEASE_MS_DEFAULT,
    description: 'keep the lease alive within this time: POST /v1/leases/keepalive',
  },
  waitMs: {
    ...WHOLE,
    description: 'answer `timeout` after this time; by default the wait has no limit',
  },
}
const HANDED = {
  lease: COUNT,
  token: { ...COUNT, description: 'the fencing token' },
  key: {
    ...TEXT,
    description: 'its createRevision is the token, for as long as the caller holds the claim',
  },
  ttlMs: COUNT,
}
const KEEP = {
  anyOf: [
    { type: 'integer', minimum: LEASE_TTL_MS_MIN, maximum: KEY_TTL_MS_MAX },
    oneOfWords('forever'),
  ],
}
const CLAIMANTS = list(object({ token: COUNT, lease: COUNT, value: TEXT }))
const QUEUE = object({
  kind: oneOfWords(...CLAIM_KINDS),
  name: TEXT,
  holders: CLAIMANTS,
  waiters: CLAIMANTS,
  count: {
    ...COUNT,
    description: 'the number of holders and waiters, including those beyond the limit',
  },
})

export const LOCK_ROUTES = {
  claim: waitingRoute('/v1/locks/acquire', acquireLock, {
    summary: 'wait for a lock, or for a permit of a semaphore',
    body: request(
      { name: NAME },
      { ...HOLDING, places: { ...COUNT, default: 1, description: 'permits' }, caller: TEXT },
    ),
    answer: object(HANDED),
  }),
  release: endingRoute('/v1/locks/release', 'free the lock; not-found: it was lost before'),
  queues: listingRoute('/v1/locks', 'lock'),
  campaign: waitingRoute('/v1/elections/campaign', campaign, {
    summary: 'wait to be elected',
    body: request({ name: NAME, value: NAME }, HOLDING),
    answer: object(HANDED),
  }),
  resign: endingRoute('/v1/elections/resign', 'end the leadership'),
  elections: listingRoute('/v1/elections', 'election'),
  beginOnce: waitingRoute('/v1/once/begin', beginOnce, {
    summary: 'wait for the result of a job, or until this caller is the one to run it',
    body: request({ name: NAME }, { ...HOLDING, retry: { ...FLAG, default: false }, keepMs: KEEP }),
    answer: object(
      { run: { ...FLAG, description: 'true: run the job, then POST /v1/once/finish' } },
      { ...HANDED, result: {}, resultBase64: BASE64 },
    ),
  }),
  finishOnce: {
    method: 'POST',
    path: '/v1/once/finish',
    role: 'write',
    run: finishOnce,
    describe: () => ({
      summary: 'store the result of a job, and end its lease; may be repeated',
      parameters: [
        { ...inQuery('name', NAME, 'the name given to POST /v1/once/begin'), required: true },
        { ...inQuery('lease', COUNT, 'from POST /v1/once/begin'), required: true },
        { ...inQuery('token', COUNT, 'from POST /v1/once/begin'), required: true },
        inQuery('keepMs', KEEP, 'how long the result is kept: forever by default'),
      ],
      body: { [ONCE_TYPES.json]: { schema: {} }, [ONCE_TYPES.bytes]: {} },
      isBodyOptional: true,
      answer: json(object({ token: COUNT })),
      errors: ['lock-lost', 'too-large'],
    }),
  },
} satisfies Record<string, StoreRoute>

function waitingRoute(
  path: string,
  run: StoreRoute['run'],
  {
    summary,
    body,
    answer,
  }: { readonly summary: string; readonly body: Json; readonly answer: Json },
): StoreRoute {
  const errors = run === beginOnce ? (['too-large', 'unfinished'] as const) : ['too-large' as const]
  const describe = () => ({ summary, body: json(body), answer: json(answer), errors })
  return { method: 'POST', path, role: 'write', run, describe }
}

function endingRoute(path: string, summary: string): StoreRoute {
  return {
    method: 'POST',
    path,
    role: 'write',
    run: (store, exchange) => changeLease(store, exchange, 'revokeLease'),
    describe: () => ({
      summary,
      parameters: [IDEMPOTENCY_KEY_HEADER],
      body: json(request({ lease: COUNT })),
      answer: json(object({ lease: COUNT, ttlMs: WHOLE })),
      errors: [...WRITE_ERRORS, 'not-found'],
    }),
  }
}

function listingRoute(path: string, kind: ClaimKind): StoreRoute {
  return {
    method: 'GET',
    hasHead: true,
    path,
    role: 'read',
    run: (store, exchange) => listQueues(store, exchange, kind),
    describe: (limits) => ({
      summary: `who holds each ${kind}, and who waits`,
      parameters: [
        inQuery('name', TEXT, 'this one only'),
        inQuery('after', TEXT, 'start after this name'),
        limitOf(limits),
        CONSISTENCY,
      ],
      answer: json(object({ queues: list(QUEUE), revision: WHOLE, more: FLAG })),
      headers: ['Raft-Lag-Ms'],
      errors: ['too-large'],
    }),
  }
}
