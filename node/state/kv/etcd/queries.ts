/**
 * Answers an etcd request on this node alone. A query is first tried in one turn. If it needs too
 * much work or has a large answer, it fails as `long`, and the gateway asks it again as a long
 * read, which runs in slices on a frozen part of the state. Pure.
 */
import { type LongList, longList } from '../../../../base/pure/long-list.ts'
import { runWhole, type Sliced } from '../../../../base/pure/slices.ts'
import type {
  KvRequest,
  LeaseStatus,
  RangeRequest,
  Span,
} from '../../../../protocol/etcd/messages.ts'
import { type EtcdRequest, rangeOfSpan } from '../../../../protocol/etcd/requests.ts'
import {
  beginEtcdResult,
  encodeEtcdFailure,
  encodeLeaseIds,
  encodeLeaseStatus,
  encodeRevisions,
  writeHead,
  writeKeyValue,
} from '../../../../protocol/etcd/results.ts'
import type { LongAnswer, LongRead } from '../../machine.ts'
import { unpackBytes } from '../../sessions/kept-reply.ts'
import type { Keyspace } from '../keyspace.ts'
import { freeze } from '../reading/source.ts'
import { ALLOWANCES, Answer, answerOfFailure, keyValueOf } from './answer.ts'
import { selectsOneItem } from './ranges.ts'
import { queryKv } from './transactions.ts'

/**
 * A query fails as `long` beyond BRIEF_SLICES_MAX slices, or BRIEF_LIST_MAX leases or keys of a
 * lease. Each is about a millisecond of work.
 */
const BRIEF_SLICES_MAX = 32
const BRIEF_LIST_MAX = 512
/**
 * The assumed size of a listed lease id, and the overhead of a listed key. It is used to estimate
 * memory and to cut the answer into chunks.
 */
const ELEMENT_BYTES = 32

/**
 * `logTimeMs` is this node's estimate of log time. With a `user`, a list of leases has only those
 * of that user.
 */
export function queryEtcd(
  keyspace: Keyspace,
  request: EtcdRequest,
  logTimeMs: number,
  user?: number,
): Uint8Array {
  const { revision, leases, leaseIds } = keyspace
  if (revision === 0) return encodeEtcdFailure('misrouted')
  switch (request.type) {
    case 'range':
      return selectsOneItem(request) ? getAlone(keyspace, request) : queryBriefly(keyspace, request)
    case 'txn':
      return queryBriefly(keyspace, request)
    case 'revisions':
      return encodeRevisions({ revision, compactRevision: keyspace.compactedRevision })
    case 'leases':
      if (leases.count > BRIEF_LIST_MAX) return encodeEtcdFailure('long')
      return encodeLeaseIds({
        revision,
        ids: leases.ids(user).map((lease) => leaseIds.shown(lease)),
      })
    case 'timeToLive': {
      const listed = request.keys ? leaseIds.find(request.id, leases) : 0
      if (leases.keysOf(listed) > BRIEF_LIST_MAX) return encodeEtcdFailure('long')
      const keys = runWhole(leases.keysIn(listed)).map(unpackBytes)
      return encodeLeaseStatus({ ...leaseStatusOf(keyspace, request.id, logTimeMs), keys })
    }
    default:
      return encodeEtcdFailure('misrouted')
  }
}

/** The fast path for the present item of one key, which most reads ask for. It needs no View. */
function getAlone(keyspace: Keyspace, { key, keysOnly }: RangeRequest): Uint8Array {
  const item = keyspace.itemOf(key)
  const count = item === null ? 0 : 1
  const writer = writeHead(beginEtcdResult(), 'range', keyspace.revision)
  writer.u8(0).u64(count).u32(count)
  if (item !== null) writeKeyValue(writer, keyValueOf(keyspace, item, keysOnly))
  return writer.finishBriefly()
}

function queryBriefly(keyspace: Keyspace, request: KvRequest): Uint8Array {
  const work = queryKv(keyspace, keyspace, request, new Answer(keyspace, ALLOWANCES.brief))
  try {
    for (let slices = 0; slices < BRIEF_SLICES_MAX; slices++) {
      const step = work.next()
      if (step.done) return step.value
    }
    return encodeEtcdFailure('long')
  } catch (error) {
    return answerOfFailure(error)
  }
}

/** Begins a request that `queryEtcd` has found `long`. Its answer shows the state at this call. */
export function beginLongRead(
  keyspace: Keyspace,
  request: EtcdRequest,
  logTimeMs: number,
  user?: number,
): LongRead {
  if (request.type === 'range' || request.type === 'txn') return readKeys(keyspace, request)
  const { revision, leases } = keyspace
  const leaseIds = keyspace.leaseIds.clone()
  if (request.type !== 'timeToLive') {
    const ids = leases.ids(user)
    const shownAt = (at: number): bigint => leaseIds.shown(ids[at] as number)
    return readList(encodeLeaseIds({ revision, ids: [] }), ids.length, function* () {
      yield
      return longList(
        ids.length,
        () => shownAt,
        () => ELEMENT_BYTES,
      )
    })
  }
  const lease = leaseIds.find(request.id, leases)
  const sorting = leases.keysIn(lease)
  const body = encodeLeaseStatus(leaseStatusOf(keyspace, request.id, logTimeMs))
  return readList(body, leases.keysOf(lease), function* () {
    const keys = yield* sorting
    const keyAt = (at: number): Uint8Array => unpackBytes(keys[at] as string)
    return longList(
      keys.length,
      () => keyAt,
      ({ length }) => ELEMENT_BYTES + length,
    )
  })
}

function readList(
  body: Uint8Array,
  count: number,
  list: () => Sliced<LongList<unknown>>,
): LongRead {
  function* work(): Sliced<LongAnswer> {
    return { body, lists: [yield* list()] }
  }
  return { work: work(), bytes: () => count * ELEMENT_BYTES, release: () => {} }
}

function readKeys(keyspace: Keyspace, request: KvRequest): LongRead {
  const spans = spansOf(request)
  let oldest = keyspace.revision
  for (const { revision = 0 } of spans) if (revision > 0) oldest = Math.min(oldest, revision)
  const source = freeze(keyspace, spans.map(rangeOfSpan), oldest + 1)
  const answer = new Answer(source, ALLOWANCES.long)
  function* work(): Sliced<LongAnswer> {
    try {
      return { body: yield* queryKv(keyspace, source, request, answer), lists: answer.longLists }
    } catch (error) {
      return { body: answerOfFailure(error), lists: [] }
    }
  }
  const bytes = (): number =>
    [...answer.held].reduce((sum, list) => sum + list.bytes, source.keptBytes())
  return { work: work(), bytes, release: source.release }
}

/** Returns every comparison and Range that the request may read. */
function spansOf(request: KvRequest): (Span & { readonly revision?: number })[] {
  if (request.type !== 'txn') return request.type === 'range' ? [request] : []
  return [...request.compare, ...[...request.success, ...request.failure].flatMap(spansOf)]
}

/** Returns the status without the lease's keys. */
function leaseStatusOf(
  { revision, leases, leaseIds }: Keyspace,
  id: bigint,
  logTimeMs: number,
): LeaseStatus {
  const lease = leaseIds.find(id, leases)
  if (lease === 0) return { revision, id, ttl: -1, grantedTtl: 0, keys: [] }
  const remainingMs = leases.remainingMs(lease, logTimeMs)
  // The TTL is rounded as if some time had always passed, so a new lease of 10 seconds reports 9.
  const ttl = Math.max(0, Math.ceil(remainingMs / 1000) - 1)
  const grantedTtl = Math.ceil((leases.ttlOf(lease) ?? remainingMs) / 1000)
  return { revision, id, ttl, grantedTtl, keys: [] }
}
