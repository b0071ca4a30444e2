/**
 * The queues of locks and elections: adding a claim, a claim's status, and listing the queues.
 * Pure.
 */
import { compareBytes, equalBytes, startsWith } from '../../../protocol/bytes.ts'
import {
  type ClaimOperation,
  type ClaimRequest,
  type ClaimResult,
  type ClaimStatus,
  claimKeyOf,
  ITEM_HEADER_BYTES,
  isClaim,
  type KvItem,
  type KvQuery,
  LEASE_DIGITS_MAX,
  type ListedQueue,
  type QueuePage,
  rangeOf,
} from '../../../protocol/protocol.ts'
import { ITEM_OVERHEAD_BYTES } from './key-operations.ts'
import type { Keyspace } from './keyspace.ts'
import { LEASE_BYTES, leasedKeyBytes } from './leases.ts'
import { LIST_BYTES_MAX } from './queries.ts'
import type { KeySet } from './users/rights.ts'

export function claim(keyspace: Keyspace, operation: ClaimOperation): ClaimResult {
  const { queue, ttlMs, places, value } = operation
  const lease = keyspace.leases.grant(ttlMs)
  if (lease === null) return { refused: 'too-many', lease: 0, token: 0, isHeld: false }
  const location = keyspace.items.find(claimKeyOf(queue, lease))
  // An ordinary key already has this name. It is not overwritten: the claim is refused, and the
  // client retries with a new lease.
  if (location.item !== null) {
    keyspace.leases.remove(lease)
    return { refused: 'no-lease', lease, token: 0, isHeld: false }
  }
  const token = keyspace.revision + 1
  const numbers = { revision: token, createRevision: token, version: 1 }
  keyspace.put(location, { key: location.key, value, ...numbers, lease, mediaType: '' })
  return { lease, token, isHeld: keyspace.claims.countIn(queue) <= places }
}

export function growthOfClaim({ queue, value }: ClaimOperation): number {
  const keyBytes = queue.length + LEASE_DIGITS_MAX
  const leaseBytes = LEASE_BYTES + leasedKeyBytes(queue) + LEASE_DIGITS_MAX
  return leaseBytes + ITEM_OVERHEAD_BYTES + keyBytes + value.length
}

/**
 * Returns a claim's status. A claim only moves from `waiting` towards `held` and `gone`, so a
 * lagging node may report an outdated status, but never a premature one.
 */
export function claimStatusOf(keyspace: Keyspace, request: ClaimRequest): ClaimStatus {
  const { queue, lease, token } = request
  if (keyspace.revision < token) return 'waiting'
  const { item } = keyspace.items.find(claimKeyOf(queue, lease))
  if (!isClaim(item) || item?.createRevision !== token) return 'gone'
  return keyspace.claims.holds(queue, request) ? 'held' : 'waiting'
}

/**
 * Returns a page of queues with at most `limit` claims in total. Only the first queue may lack some
 * of its claims.
 */
export function queuesOf(
  keyspace: Keyspace,
  { prefix, after, limit }: KvQuery & { readonly type: 'queues' },
  readable?: KeySet,
): QueuePage {
  const { claims, items } = keyspace
  const queues: ListedQueue[] = []
  let left = limit
  let bytes = 0
  const from = after !== null && compareBytes(prefix, after) < 0 ? after : prefix
  for (const queue of claims.queues(from)) {
    if (after !== null && equalBytes(queue, after)) continue
    if (!startsWith(queue, prefix)) break
    if (readable?.covers(rangeOf(queue)) === false) continue
    const count = claims.countIn(queue)
    const shown: KvItem[] = []
    for (const lease of claims.oldest(queue, left)) {
      if (bytes >= LIST_BYTES_MAX) break
      const item = items.find(claimKeyOf(queue, lease)).item as KvItem
      bytes += ITEM_HEADER_BYTES + item.key.length + item.value.length
      shown.push(item)
    }
    if (queues.length > 0 && shown.length < count) return { queues, more: true }
    queues.push({ queue, count, claims: shown })
    left -= shown.length
  }
  return { queues, more: false }
}
