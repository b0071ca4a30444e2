/**
 * The one place that decides whether a user may run an operation or query on keys, whichever API it
 * came through. A write is checked when it is applied, so every member refuses one that follows a
 * revocation in the log. Both branches of a transaction are checked, and no decision depends on a
 * key that the user may not read. Pure.
 */
import { orNull } from '../../../../protocol/bytes.ts'
import type { Span } from '../../../../protocol/etcd/messages.ts'
import {
  decodeEtcdRequest,
  type EtcdRequest,
  rangeOfSpan,
} from '../../../../protocol/etcd/requests.ts'
import { OBJECTS_CODE } from '../../../../protocol/objects.ts'
import {
  decodeKvQuery,
  decodeOperation,
  ETCD_CODE,
  isSharedLease,
  type KvQuery,
  type Operation,
  rangeOf,
} from '../../../../protocol/protocol.ts'
import { contentOf, USER_CHANGE_CODE } from '../../../../protocol/users.ts'
import type { Keyspace } from '../keyspace.ts'
import { IMPORTED_LEASE_OWNER } from '../leases.ts'
import type { KeySet, Rights } from './rights.ts'

const SLASH = 0x2f
/**
 * A renewal checks the keys of a lease only if it has at most this many, as that of a lock does.
 * This bounds the cost of a renewal.
 */
const RENEWAL_KEYS_MAX = 128

/**
 * An *envelope* wraps an operation or query with the name of its user (protocol/users.ts). This
 * returns the rights of that user if they allow the content. It returns null if they do not, or the
 * content is malformed.
 */
export function authorize(
  keyspace: Keyspace,
  envelope: Uint8Array,
  as: 'operation' | 'query',
): Rights | null {
  return orNull(() => {
    const rights = keyspace.users.rightsIn(envelope)
    const content = contentOf(envelope)
    if (rights === null || rights.rank === 'root') return rights
    if (content[0] === USER_CHANGE_CODE) return null
    // The catalog checks its own changes (node/state/catalog/grants.ts).
    if (rights.rank === 'writer' || (content[0] === OBJECTS_CODE && as === 'operation'))
      return rights
    if (content[0] === ETCD_CODE)
      return allowsEtcd(keyspace, rights, decodeEtcdRequest(content)) ? rights : null
    const request = as === 'query' ? decodeKvQuery(content) : decodeOperation(content)
    return allows(keyspace, rights, request) ? rights : null
  })
}

/** As `authorize`, for a caller that has decoded the envelope's content already. */
export function authorizeDecoded(
  keyspace: Keyspace,
  envelope: Uint8Array,
  request: Operation | KvQuery,
): Rights | null {
  const rights = keyspace.users.rightsIn(envelope)
  return rights?.rank !== 'user' || allows(keyspace, rights, request) ? rights : null
}

function allows(keyspace: Keyspace, rights: Rights, request: Operation | KvQuery): boolean {
  const { read, write } = rights
  switch (request.type) {
    case 'get':
    case 'ttl':
      return read.has(request.key)
    case 'list':
      return read.covers(rangeOf(request.prefix))
    case 'range':
      return read.covers(request)
    case 'leases':
      // The answer lists only the user's own leases.
      return true
    case 'queues':
      // Listing a whole namespace, such as `lock/`, is allowed, and the answer is filtered to what
      // the user may read. A longer prefix needs read access, because a filtered answer would make
      // a held lock look free.
      return (
        request.prefix.indexOf(SLASH) === request.prefix.length - 1 ||
        read.covers(rangeOf(request.prefix))
      )
    case 'put':
    case 'delete':
      if (!write.has(request.key) || (request.condition.type !== 'none' && !read.has(request.key)))
        return false
      return (
        request.type === 'delete' || mayAttach(keyspace, rights, request.key, request.lease ?? 0)
      )
    case 'append':
    case 'increment':
      return write.has(request.key) && read.has(request.key)
    case 'deleteRange':
      return write.covers(request)
    case 'claim':
      return write.covers(rangeOf(request.queue)) && read.covers(rangeOf(request.queue))
    case 'grantLease':
      return !write.isEmpty
    case 'keepLease':
      return mayRenew(keyspace, rights, request.lease)
    case 'revokeLease':
      return mayUse(keyspace, rights, request.lease)
    case 'transaction':
      return (
        request.if.every(({ key }) => read.has(key)) &&
        [...request.do, ...request.else].every((step) => allows(keyspace, rights, step))
      )
  }
}

function allowsEtcd(keyspace: Keyspace, rights: Rights, request: EtcdRequest): boolean {
  const { read, write } = rights
  const { leases, leaseIds } = keyspace
  switch (request.type) {
    case 'range':
      return spans(read, request)
    case 'put':
      if (!write.has(request.key) || (request.prevKv && !read.has(request.key))) return false
      return (
        request.lease === 0n ||
        mayAttach(keyspace, rights, request.key, leaseOf(keyspace, request.lease))
      )
    case 'deleteRange':
      return spans(write, request) && (!request.prevKv || spans(read, request))
    case 'txn':
      return (
        request.compare.every((one) => spans(read, one)) &&
        [...request.success, ...request.failure].every((step) => allowsEtcd(keyspace, rights, step))
      )
    case 'compact':
      return write.isAll
    case 'grant':
      return !write.isEmpty && !isSharedLease(leaseOf(keyspace, request.id))
    case 'keepAlive':
      return mayRenew(keyspace, rights, leaseIds.find(request.id, leases))
    case 'revoke':
      return mayUse(keyspace, rights, leaseIds.find(request.id, leases))
    case 'timeToLive': {
      const lease = leaseOf(keyspace, request.id)
      if (read.isAll || isSharedLease(lease)) return read.isAll
      return (
        !request.keys ||
        (mayUse(keyspace, rights, lease) && leases.everyKey(lease, (key) => read.has(key)))
      )
    }
    case 'leases':
    case 'revisions':
      return true
  }
}

function spans(keys: KeySet, span: Span): boolean {
  return span.rangeEnd.length === 0 ? keys.has(span.key) : keys.covers(rangeOfSpan(span))
}

/**
 * Returns the lease with this etcd id, or 0. The id of a *shared* lease, which holds all keys whose
 * TTL ends at one time (protocol/kv/expiry.ts), is returned even without keys, so that a refusal
 * does not reveal whether it exists.
 */
function leaseOf({ leases, leaseIds }: Keyspace, id: bigint): number {
  const isShared = Number.isSafeInteger(Number(id)) && isSharedLease(Number(id))
  return leaseIds.find(id, leases) || (isShared ? Number(id) : 0)
}

/**
 * Whether a put may attach the key to the lease. A shared lease is allowed only if the key already
 * has it: probing other shared leases would reveal when other users' keys expire.
 */
function mayAttach(keyspace: Keyspace, rights: Rights, key: Uint8Array, lease: number): boolean {
  if (lease === 0) return true
  return isSharedLease(lease)
    ? keyspace.itemOf(key)?.lease === lease
    : mayUse(keyspace, rights, lease)
}

/**
 * Whether the user may use the lease, which takes some write grant and ownership of the lease. An
 * unknown lease counts as owned, so that the request fails with its usual error. For a lease
 * imported from etcd, write access to all its keys replaces ownership, as in etcd.
 */
function mayUse({ leases }: Keyspace, { id, write }: Rights, lease: number): boolean {
  const user = leases.userOf(lease)
  if (write.isEmpty) return false
  return user === IMPORTED_LEASE_OWNER
    ? leases.everyKey(lease, (key) => write.has(key))
    : user === null || user === id
}

/** A user that has lost the grant for a lock must not keep that lock by renewing its lease. */
function mayRenew(keyspace: Keyspace, rights: Rights, lease: number): boolean {
  const { leases } = keyspace
  return (
    mayUse(keyspace, rights, lease) &&
    (leases.keysOf(lease) > RENEWAL_KEYS_MAX ||
      leases.everyKey(lease, (key) => rights.write.has(key)))
  )
}
