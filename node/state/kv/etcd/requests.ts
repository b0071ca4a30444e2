/**
 * Applies an etcd request from the log. This file handles leases and compaction, and
 * transactions.ts handles keys. Pure.
 *
 * etcd's requests need feature level 2. They run on the same items, history and leases as the
 * native operations, so both APIs show the same revisions. Their types and encodings are in
 * protocol/etcd/.
 */
import type { Sliced } from '../../../../base/pure/slices.ts'
import type { EtcdRequest } from '../../../../protocol/etcd/requests.ts'
import { encodeLeaseStatus, encodeRevisions } from '../../../../protocol/etcd/results.ts'
import { isSharedLease } from '../../../../protocol/protocol.ts'
import type { Keyspace } from '../keyspace.ts'
import { LEASES_MAX } from '../leases.ts'
import { answerOfFailure, Failed } from './answer.ts'
import { applyKv } from './transactions.ts'

type Asked<Type> = Extract<EtcdRequest, { readonly type: Type }>

/**
 * etcd's revisions begin at 1, and clients take 0 for "none". So the first operation moves an empty
 * store to revision 1, without a change. Merely showing 0 as 1 would let a watch from revision 2
 * miss the first write.
 */
export function* applyEtcd(keyspace: Keyspace, request: EtcdRequest): Sliced<Uint8Array> {
  keyspace.revision ||= 1
  try {
    switch (request.type) {
      case 'compact':
        compact(keyspace, request.revision)
        return revisionsOf(keyspace)
      case 'revisions':
        return revisionsOf(keyspace)
      case 'grant':
        return grant(keyspace, request)
      case 'revoke':
        return yield* revoke(keyspace, request.id)
      case 'keepAlive':
        return keepAlive(keyspace, request.id)
      case 'timeToLive':
      case 'leases':
        throw new Failed('misrouted')
      default:
        return yield* applyKv(keyspace, request)
    }
  } catch (error) {
    return answerOfFailure(error)
  }
}

/**
 * Only records the revision, below which reads are refused. It drops no events: the history is
 * limited by size, and running watches need them.
 */
function compact(keyspace: Keyspace, revision: number): void {
  const isFirst = revision === 0 && keyspace.compactedRevision === 0
  if (revision <= keyspace.compactedRevision && !isFirst) throw new Failed('compacted')
  if (revision > keyspace.revision) throw new Failed('future-revision')
  keyspace.compactedRevision = revision
}

function revisionsOf({ revision, compactedRevision, history }: Keyspace): Uint8Array {
  const forgotten = history.firstRevision > 1 ? history.firstRevision : 0
  return encodeRevisions({ revision, compactRevision: Math.max(compactedRevision, forgotten) })
}

function grant(keyspace: Keyspace, { id, ttl }: Asked<'grant'>): Uint8Array {
  const { leases, leaseIds, history } = keyspace
  if (leaseIds.find(id, leases) !== 0) throw new Failed('lease-exists')
  if (leases.count >= LEASES_MAX) throw new Failed('too-many-leases')
  const lease = leaseIds.take(id, leases, history.firstRevision)
  leases.grantAs(lease, ttl * 1000)
  return statusOf(keyspace, leaseIds.shown(lease), ttl)
}

function* revoke(keyspace: Keyspace, id: bigint): Sliced<Uint8Array> {
  const lease = keyspace.leaseIds.find(id, keyspace.leases)
  if (lease === 0 || isSharedLease(lease)) throw new Failed('lease-not-found')
  yield* keyspace.endLease(lease)
  return statusOf(keyspace, id, 0)
}

function keepAlive(keyspace: Keyspace, id: bigint): Uint8Array {
  const { leases, leaseIds, level } = keyspace
  return keptAlive(keyspace, id, leases.keep(leaseIds.find(id, leases), level) ?? 0)
}

/** Returns the answer to a keep-alive. */
export function keptAlive(keyspace: Keyspace, id: bigint, ttlMs: number): Uint8Array {
  return statusOf(keyspace, id, Math.floor(ttlMs / 1000))
}

function statusOf({ revision }: Keyspace, id: bigint, ttl: number): Uint8Array {
  return encodeLeaseStatus({ revision, id, ttl, grantedTtl: 0, keys: [] })
}
