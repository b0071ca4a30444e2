/**
 * Puts one caller's claim into a queue (protocol/kv/claims.ts), and waits until it holds the lock.
 */
import { RaftError } from '../../protocol/errors.ts'
import { toBytes } from '../../protocol/kv/transaction.ts'
import { type ClaimRequest, type ClaimStatus, PERMITS_MAX } from '../../protocol/protocol.ts'
import { KeptLease, revoke } from './kept-lease.ts'
import type { LeaseClient } from './lease-client.ts'
import { amongOldest } from './local-queues.ts'
import type { Wait } from './wait.ts'

/**
 * The minimum interval between two long polls. It prevents a busy loop, because a node at its limit
 * of polls answers at once.
 */
const POLL_MS_MIN = 1_000

export interface WantedClaim {
  /** The common key prefix of all claims in the queue. */
  readonly prefix: string
  /** The number of permits: this many of the oldest claims hold the lock. */
  readonly places: number
  readonly value: string
  readonly ttlMs: number
}

export interface Claim {
  readonly lease: KeptLease
  readonly token: number
  /** Whether the answer to the claim already said that it holds the lock. */
  readonly isHeld: boolean
  /**
   * Waits until the claim is among the `places` oldest or is gone, so `places` 0 waits for its
   * loss. Abort `signal` afterwards, to free resources.
   */
  settled(places: number, signal: AbortSignal): Promise<Exclude<ClaimStatus, 'waiting'>>
}

/**
 * Puts a claim under a new lease. Returns null when the lease ended first, and the caller must try
 * again.
 */
export async function putClaim(
  db: LeaseClient,
  wanted: WantedClaim,
  wait: Wait,
): Promise<Claim | null> {
  try {
    return await claim(db, wanted, wait)
  } catch (error) {
    if (error instanceof RaftError && error.code === 'not-found') return null
    throw error
  }
}

async function claim(db: LeaseClient, wanted: WantedClaim, wait: Wait): Promise<Claim> {
  const { clock } = wait
  const { prefix, ttlMs } = wanted
  const queue = toBytes(prefix)
  const value = toBytes(wanted.value)
  const places = Math.min(wanted.places, PERMITS_MAX)
  const { id, token, isHeld, elapsedMs } = await wait.retried(async () => {
    const elapsedMs = clock.measure()
    const asked = db.claim({ type: 'claim', queue, ttlMs, places, value }, wait.signal)
    // If the wait is aborted, the late answer's lease is revoked. Otherwise the claim would block
    // its queue for `ttlMs`.
    const answer = await wait.race(asked, (late) => void revoke(db, late.lease, { clock }))
    return { ...answer, id: answer.lease, elapsedMs }
  })
  const poll = async (request: ClaimRequest, signal: AbortSignal) => {
    for (;;) {
      const pollMs = clock.measure()
      const status = await wait.retried(() => db.turn(request, signal), signal)
      if (status !== 'waiting') return status
      if (pollMs() < POLL_MS_MIN) await clock.wait(POLL_MS_MIN - pollMs(), signal)
    }
  }
  return {
    lease: new KeptLease(db, { id, ttlMs, elapsedMs, clock }),
    token,
    isHeld,
    async settled(places, signal) {
      if (places > 0) {
        wait.blocked()
        await amongOldest(db, { prefix, places, token }, signal)
      }
      return poll({ queue, lease: id, token, places: Math.min(places, PERMITS_MAX) }, signal)
    },
  }
}
