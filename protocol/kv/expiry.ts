/**
 * Keys with a time to live of their own. All keys with one deadline belong to one shared lease,
 * whose id is a constant plus that deadline in log time. So an item carries its deadline in its
 * `lease` field, which every release knows, and snapshots and hashes need nothing besides the
 * items. Pure.
 */

/** 100 years. */
export const KEY_TTL_MS_MAX = 36_500 * 24 * 60 * 60 * 1000

/** Shared leases have ids above this. Granted leases count up from 1, and never get this far. */
const SHARED_LEASE_BASE = 9e15
/** The latest deadline, 221 years of log time. It keeps the ids of shared leases safe integers. */
export const DEADLINE_MS_MAX = 7e12

/**
 * Returns the error message for an invalid `ttlMs`, or for one that is combined with a lease.
 * Returns null when it is valid.
 */
export function ttlMistake(ttlMs: number, lease: number | undefined): string | null {
  if (!Number.isInteger(ttlMs) || ttlMs < 1 || ttlMs > KEY_TTL_MS_MAX) {
    return `"ttlMs" must be an integer from 1 to ${KEY_TTL_MS_MAX} (100 years), but is ${ttlMs}`
  }
  return lease ? 'a put may have "lease" or "ttlMs", but has both' : null
}

/**
 * Whether the id is that of a shared lease. The state machine owns those: no client can keep one
 * alive or revoke it.
 */
export function isSharedLease(lease: number): boolean {
  return lease > SHARED_LEASE_BASE && lease <= SHARED_LEASE_BASE + DEADLINE_MS_MAX
}

export function sharedLeaseOf(deadlineMs: number): number {
  return SHARED_LEASE_BASE + deadlineMs
}

export function deadlineOf(sharedLease: number): number {
  return sharedLease - SHARED_LEASE_BASE
}
