/**
 * What the multi-key operations (range deletes, leases and claims) do, how much they add to the
 * state, and how long they take. Transactions are in transactions.ts. Pure.
 */
import type { Sliced } from '../../../base/pure/slices.ts'
import { OWN_KEYS_LEVEL } from '../../../protocol/levels.ts'
import { withoutOwnKeys } from '../../../protocol/own-keys.ts'
import {
  DELETED_KEYS_MAX,
  encodeClaimResult,
  encodeLeaseResult,
  encodeRangeDeleteResult,
  isSharedLease,
  type KeyRange,
  type LeaseOperation,
  type MultiKeyOperation,
  type RangeDeleteResult,
  type Transaction,
} from '../../../protocol/protocol.ts'
import { VOLUME_BUCKET_PREFIX, volumeKeysOf } from '../../../protocol/volumes.ts'
import { unpackBytes } from '../sessions/kept-reply.ts'
import type { Keyspace } from './keyspace.ts'
import { LEASE_BYTES, toldMs } from './leases.ts'
import { claim, growthOfClaim } from './queues.ts'
import type { Run } from './reading/sorted-items.ts'

type NonTransaction = Exclude<MultiKeyOperation, Transaction>

/**
 * Runs the operation and returns its encoded result. `revision` must be the next one, or that of
 * the transaction whose step this is.
 */
export function* runMultiKey(
  keyspace: Keyspace,
  operation: NonTransaction,
  revision: number,
): Sliced<Uint8Array> {
  switch (operation.type) {
    case 'deleteRange':
      return encodeRangeDeleteResult(
        yield* deleteRanges(keyspace, deletedRangesOf(keyspace, operation), revision),
      )
    case 'grantLease':
    case 'keepLease':
    case 'revokeLease':
      return yield* runLease(keyspace, operation)
    case 'claim':
      return encodeClaimResult(claim(keyspace, operation))
  }
}

/** Returns the most bytes that the operation would add to the current state. */
export function growthOfMultiKey(_keyspace: Keyspace, operation: NonTransaction): number {
  switch (operation.type) {
    case 'grantLease':
      return LEASE_BYTES
    case 'claim':
      return growthOfClaim(operation)
    case 'deleteRange':
    case 'keepLease':
    case 'revokeLease':
      return 0
  }
}

/** Returns the operation's work beyond handling its own bytes, in units of single-key writes. */
export function extraWorkOfMultiKey(
  { items, leases, claims }: Keyspace,
  operation: NonTransaction,
): number {
  switch (operation.type) {
    case 'deleteRange':
      return items.count(operation, DELETED_KEYS_MAX + claims.size)
    case 'revokeLease':
      return leases.keysOf(operation.lease)
    case 'grantLease':
    case 'keepLease':
    case 'claim':
      return 0
  }
}

function* runLease(keyspace: Keyspace, operation: LeaseOperation): Sliced<Uint8Array> {
  if (operation.type === 'grantLease') {
    const { ttlMs } = operation
    const lease = keyspace.leases.grant(ttlMs)
    if (lease === null) return encodeLeaseResult({ refused: 'too-many', lease: 0, ttlMs: 0 })
    return encodeLeaseResult({ lease, ttlMs })
  }
  const { type, lease } = operation
  if (isSharedLease(lease) || !keyspace.leases.has(lease))
    return encodeLeaseResult({ refused: 'no-lease', lease, ttlMs: 0 })
  if (type === 'keepLease')
    return encodeLeaseResult({
      lease,
      ttlMs: toldMs(keyspace.leases.keep(lease, keyspace.level) ?? 0),
    })
  yield* keyspace.endLease(lease)
  return encodeLeaseResult({ lease, ttlMs: 0 })
}

/** Returns the parts of the range that a delete covers (protocol/own-keys.ts). */
export function deletedRangesOf(keyspace: Keyspace, range: KeyRange): KeyRange[] {
  if (keyspace.level < OWN_KEYS_LEVEL) return [range]
  // The base is not decoded, because versions at one level may differ in what they can decode.
  return withoutOwnKeys(range, () =>
    keyspace.objects.catalog
      .buckets(VOLUME_BUCKET_PREFIX)
      .map(({ name }) => name.slice(VOLUME_BUCKET_PREFIX.length))
      .filter((name) => keyspace.items.find(unpackBytes(volumeKeysOf(name).base)).item !== null),
  )
}

export function* deleteRanges(
  keyspace: Keyspace,
  ranges: readonly KeyRange[],
  revision: number,
): Sliced<RangeDeleteResult> {
  let deleted = 0
  for (const range of ranges) {
    for (let run = firstDeletableRun(keyspace, range); run !== null;) {
      if (deleted === DELETED_KEYS_MAX) return { revision, deleted, more: true }
      const end = Math.min(run.end, run.start + DELETED_KEYS_MAX - deleted)
      const from = run.block.itemAt(end - 1).key.slice()
      deleted += end - run.start
      if (keyspace.deleteRun({ ...run, end }, revision)) yield
      run = firstDeletableRun(keyspace, { from, to: range.to })
    }
  }
  return { revision: deleted === 0 ? 0 : revision, deleted, more: false }
}

/**
 * Returns the range's first items that lie side by side in one block (block.ts). It leaves out
 * *protected* claims, which only the end of their lease removes (`Keyspace.isProtected`).
 */
function firstDeletableRun(keyspace: Keyspace, range: KeyRange): Run | null {
  for (const run of keyspace.sorted.runs(range)) {
    let { start } = run
    while (start < run.end && keyspace.isProtected(run.block.itemAt(start))) start++
    let end = start
    while (end < run.end && !keyspace.isProtected(run.block.itemAt(end))) end++
    if (end > start) return { ...run, start, end }
  }
  return null
}

/** Counts the keys that a delete of the range removes. Counting stops past `countMax`. */
export function deletableIn(keyspace: Keyspace, range: KeyRange, countMax: number): number {
  let count = 0
  for (const part of deletedRangesOf(keyspace, range)) {
    if (count > countMax) break
    if (keyspace.claims.size === 0) {
      count += keyspace.items.count(part, countMax)
      continue
    }
    for (const item of keyspace.sorted.entries(part)) {
      if (count > countMax) break
      if (!keyspace.isProtected(item)) count++
    }
  }
  return count
}
