/** Runs any etcd request, from the log or as a query. This file handles leases and compaction, and transactions.ts handles keys. Pure. */
import type { LeaseStatus } from '../../../../protocol/etcd/messages.ts'
import { type EtcdRequest, isReadOnly } from '../../../../protocol/etcd/requests.ts'
import {
  encodeEtcdFailure,
  encodeLeaseIds,
  encodeLeaseStatus,
  encodeRevisions,
} from '../../../../protocol/etcd/results.ts'
import { isSharedLease } from '../../../../protocol/protocol.ts'
import type { Keyspace } from '../keyspace.ts'
import { LEASES_MAX } from '../leases.ts'
import { Failed } from './answer.ts'
import { runKv } from './transactions.ts'

type Asked<Type> = Extract<EtcdRequest, { readonly type: Type }>

/**
 * etcd's revisions begin at 1, and clients take 0 for "none". So the first operation moves an empty store to revision 1, without a change.
 * Merely showing 0 as 1 would let a watch from revision 2 miss the first write.
 */
export function applyEtcd(keyspace: Keyspace, request: EtcdRequest): Uint8Array {
  keyspace.revision ||= 1
  return run(keyspace, request, null)
}

export function queryEtcd(keyspace: Keyspace, request: EtcdRequest, logTimeMs: number): Uint8Array {
  const mayRun = keyspace.revision > 0 && (request.type === 'txn' || isReadOnly(request))
  return mayRun ? run(keyspace, request, logTimeMs) : encodeEtcdFailure('misrouted')
}

/** For a query, `logTimeMs` is this node's estimate of log time. It is null for a request from the log. */
function run(keyspace: Keyspace, request: EtcdRequest, logTimeMs: number | null): Uint8Array {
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
        return revoke(keyspace, request.id)
      case 'keepAlive':
        return keepAlive(keyspace, request.id)
      case 'timeToLive':
        if (logTimeMs === null) throw new Failed('misrouted')
        return timeToLive(keyspace, request, logTimeMs)
      case 'leases': {
        if (logTimeMs === null) throw new Failed('misrouted')
        const ids = keyspace.leases.ids().map((lease) => keyspace.leaseIds.shown(lease))
        return encodeLeaseIds({ revision: keyspace.revision, ids })
      }
      default:
        return runKv(keyspace, request, logTimeMs === null)
    }
  } catch (error) {
    if (error instanceof Failed) return encodeEtcdFailure(error.failure)
    throw error
  }
}

/** Only records the revision, below which reads are refused. It drops no events: the history is limited by size, and running watches need them. */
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
  return statusOf(keyspace, leaseIds.shown(lease), { ttl })
}

function revoke(keyspace: Keyspace, id: bigint): Uint8Array {
  const lease = keyspace.leaseIds.find(id, keyspace.leases)
  if (lease === 0 || isSharedLease(lease)) throw new Failed('lease-not-found')
  keyspace.endLease(lease)
  return statusOf(keyspace, id, {})
}

function keepAlive(keyspace: Keyspace, id: bigint): Uint8Array {
  const ttlMs = keyspace.leases.keep(keyspace.leaseIds.find(id, keyspace.leases)) ?? 0
  return statusOf(keyspace, id, { ttl: Math.floor(ttlMs / 1000) })
}

function timeToLive(
  keyspace: Keyspace,
  request: Asked<'timeToLive'>,
  logTimeMs: number,
): Uint8Array {
  const { leases, leaseIds } = keyspace
  const lease = leaseIds.find(request.id, leases)
  if (lease === 0) return statusOf(keyspace, request.id, { ttl: -1 })
  const remainingMs = leases.remainingMs(lease, logTimeMs)
  return statusOf(keyspace, request.id, {
    // The TTL is rounded as if some time had always passed, so a new lease of 10 seconds reports 9.
    ttl: Math.max(0, Math.ceil(remainingMs / 1000) - 1),
    grantedTtl: Math.ceil((leases.ttlOf(lease) ?? remainingMs) / 1000),
    keys: request.keys ? leases.keysIn(lease) : [],
  })
}

function statusOf({ revision }: Keyspace, id: bigint, known: Partial<LeaseStatus>): Uint8Array {
  const { ttl = 0, grantedTtl = 0, keys = [] } = known
  return encodeLeaseStatus({ revision, id, ttl, grantedTtl, keys })
}
