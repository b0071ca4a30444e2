/**
 * How the limit on the replicated state (`max-state`) is divided. Deletes must work when the state
 * is full, and the cluster keeps a reply or an idempotency key for each. Space for that is set
 * aside from the beginning, so that no delete makes the state larger than its limit. Every member
 * computes the same from the same setting. Pure.
 */

/** Used when the cluster's settings name no limit. */
export const MAX_STATE_BYTES = 1024 ** 3

/**
 * The limit on the replies of all sessions together. A node's clients have at most 20,000 requests
 * in flight; a reply takes about 100 bytes.
 */
const REPLIES_BYTES_MAX = 32 * 1024 * 1024
/** The limit on idempotency keys, including their replies. */
const KEYS_BYTES_MAX = 64 * 1024 * 1024
/** Replies and idempotency keys each get at most `max-state` divided by this. */
const SHARE = 8

const MIB = 1024 * 1024

/**
 * The share of the reserve (state-quota.ts) up to which each kind of write is admitted. So an app's
 * database cannot use up the space that an undo needs, and the last quarter is left to locks and
 * leases.
 */
export const RESERVE_SHARES = { data: 0, apps: 1 / 2, upkeep: 3 / 4, locks: 1 } as const

/**
 * Returns the size of the reserve, the space beyond this limit that only some kinds of write may
 * use.
 */
export function reserveBytesOf(limitBytes: number): number {
  return Math.min(8 * MIB, limitBytes, Math.max(MIB, Math.floor(limitBytes / 16)))
}

export interface StateLimits {
  /** What remains for the state machine and the sessions. */
  readonly roomBytes: number
  readonly repliesBytesMax: number
  readonly keysBytesMax: number
}

export function stateLimits(maxStateBytes: number): StateLimits {
  const share = Math.floor(maxStateBytes / SHARE)
  const repliesBytesMax = Math.min(share, REPLIES_BYTES_MAX)
  const keysBytesMax = Math.min(share, KEYS_BYTES_MAX)
  return {
    roomBytes: maxStateBytes - repliesBytesMax - keysBytesMax,
    repliesBytesMax,
    keysBytesMax,
  }
}

/**
 * Returns `max-state` from a configuration's settings, or the default if it is missing or invalid.
 */
export function maxStateOf(settings: Readonly<Record<string, unknown>> | undefined): number {
  const { maxStateBytes } = settings ?? {}
  const isLimit = Number.isSafeInteger(maxStateBytes) && (maxStateBytes as number) > 0
  return isLimit ? (maxStateBytes as number) : MAX_STATE_BYTES
}

/**
 * Whether an operator has chosen `max-state`. Every release stores the default at founding, so that
 * value counts as chosen only if `isMaxStateChosen` is set.
 */
export function hasChosenMaxState(
  settings: Readonly<Record<string, unknown>> | undefined,
): boolean {
  return maxStateOf(settings) !== MAX_STATE_BYTES || settings?.isMaxStateChosen === true
}
