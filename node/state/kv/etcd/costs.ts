/**
 * Estimates what an etcd request would cost if it ran now: its growth in bytes towards `max-state`,
 * and its extra work in single-key writes. Pure.
 */
import type { Span } from '../../../../protocol/etcd/messages.ts'
import { type EtcdRequest, isReadOnly, rangeOfSpan } from '../../../../protocol/etcd/requests.ts'
import { itemBytes } from '../key-operations.ts'
import type { Keyspace } from '../keyspace.ts'
import { LEASE_BYTES } from '../leases.ts'

/** Scanning this many items, or returning this many bytes, takes as long as one write. */
const ITEMS_PER_WRITE = 8
const BYTES_PER_WRITE = 4096
/** Counting stops here, which is already more work than the leader admits into the log at once. */
const COUNTED_MAX = 200_000

export function growthOfEtcd(keyspace: Keyspace, request: EtcdRequest): number {
  const sum = (steps: readonly EtcdRequest[]): number =>
    steps.reduce((bytes, step) => bytes + growthOfEtcd(keyspace, step), 0)
  if (request.type === 'txn') return Math.max(sum(request.success), sum(request.failure))
  if (request.type !== 'put') return request.type === 'grant' ? LEASE_BYTES : 0
  const { key, ignoreValue, ignoreLease } = request
  const { item } = keyspace.items.find(key)
  const { value, mediaType } = ignoreValue && item ? item : { value: request.value, mediaType: '' }
  const lease = ignoreLease && item ? item.lease : Number(request.lease !== 0n)
  return Math.max(0, itemBytes({ key, value, lease, mediaType }) - (item ? itemBytes(item) : 0))
}

export function extraWorkOfEtcd(keyspace: Keyspace, request: EtcdRequest): number {
  if (request.type !== 'txn') return isReadOnly(request) ? 0 : workOf(keyspace, request)
  // A `success` or `failure` list that only reads is not counted. When it is applied from the log,
  // it may only get single keys and return 4 KiB (ALLOWANCES.loggedRead). Anything larger fails
  // there, and is retried as a query on one node.
  const [success, failure] = [request.success, request.failure].map((steps) =>
    steps.every(isReadOnly) ? [] : steps,
  )
  const { type, compare } = request
  return workOf(keyspace, { type, compare, success: success ?? [], failure: failure ?? [] })
}

function workOf(keyspace: Keyspace, request: EtcdRequest): number {
  switch (request.type) {
    case 'txn': {
      let work = 0
      for (const one of [...request.compare, ...request.success, ...request.failure]) {
        work +=
          'type' in one
            ? workOf(keyspace, one)
            : Math.floor(countIn(keyspace, one) / ITEMS_PER_WRITE)
        if (work > COUNTED_MAX) break
      }
      return work
    }
    case 'put':
      return request.prevKv || request.ignoreValue ? copyingWork(keyspace, request.key, 1) : 0
    case 'range': {
      const count = countIn(keyspace, request)
      const answered = request.limit > 0 ? Math.min(count, request.limit) : count
      const changes = request.revision > 0 ? Math.max(0, keyspace.revision - request.revision) : 0
      const looking = Math.floor((count + changes) / ITEMS_PER_WRITE)
      return looking + copyingWork(keyspace, request.key, answered)
    }
    case 'deleteRange': {
      const count = countIn(keyspace, request)
      const copying = request.prevKv ? copyingWork(keyspace, request.key, count) : 0
      return Math.max(0, count - 1) + copying
    }
    case 'revoke':
      return keyspace.leases.keysOf(keyspace.leaseIds.find(request.id, keyspace.leases))
    default:
      return 0
  }
}

function countIn({ items }: Keyspace, span: Span): number {
  return span.rangeEnd.length === 0 ? 1 : items.count(rangeOfSpan(span), COUNTED_MAX)
}

/**
 * Estimates the work of copying `count` items, assuming that all are as large as the first one at
 * or after `key`.
 */
function copyingWork({ items }: Keyspace, key: Uint8Array, count: number): number {
  const [first] = items.entries(key)
  return Math.floor((count * (first?.bytes ?? 0)) / BYTES_PER_WRITE)
}
