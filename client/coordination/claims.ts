/**
 * Puts one caller's claim into a queue (protocol/kv/claims.ts), and waits until it holds the lock.
 * From feature level 2 one write puts the claim, and a long poll waits. Below that, the library
 * grants a lease, puts the same key itself, and lists the queue after each change.
 */
import { RaftError } from '../../protocol/errors.ts'
import { toBytes } from '../../protocol/kv/transaction.ts'
import {
  type ClaimRequest,
  type ClaimStatus,
  errorOfRefusal,
  PERMITS_MAX,
} from '../../protocol/protocol.ts'
import { KeptLease, revoke } from './kept-lease.ts'
import type { LeaseClient } from './lease-client.ts'
import { amongOldest } from './local-queues.ts'
import { lookUntil } from './look-until.ts'
import { listedClaims } from './queues.ts'
import { isUnsupported } from './retry.ts'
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
    return await claimAtOnce(db, wanted, wait).catch((error) => {
      if (!isUnsupported(error)) throw error
      return claimInSteps(db, wanted, wait)
    })
  } catch (error) {
    if (error instanceof RaftError && error.code === 'not-found') return null
    throw error
  }
}

async function claimAtOnce(db: LeaseClient, wanted: WantedClaim, wait: Wait): Promise<Claim> {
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

async function claimInSteps(db: LeaseClient, wanted: WantedClaim, wait: Wait): Promise<Claim> {
  const { prefix, value, ttlMs } = wanted
  const lease = await KeptLease.grant(db, ttlMs, wait)
  const key = prefix + lease.id
  try {
    const token = await wait.retried(async () => {
      const { succeeded, revision, results } = await db.txn(
        {
          if: [[key, 'absent']],
          do: [['put', key, value, { lease: lease.id }]],
          else: [['list', key, { limit: 1, keysOnly: true }]],
        },
        { signal: wait.signal },
      )
      if (succeeded) return revision
      // The key exists: either an earlier attempt put it and its answer was lost, or an unrelated
      // key has the same name.
      const [present] = results[0].items
      if (present?.lease === lease.id) return present.createRevision
      throw new RaftError(errorOfRefusal('no-lease'))
    })
    const settled: Claim['settled'] = (places, signal) =>
      wait.retried(() => listUntilSettled(db, { key, prefix, token, places }, wait, signal), signal)
    return { lease, token, isHeld: false, settled }
  } catch (error) {
    await lease.giveUp()
    throw error
  }
}

async function listUntilSettled(
  db: LeaseClient,
  { key, prefix, token, places }: { key: string; prefix: string; token: number; places: number },
  wait: Wait,
  signal: AbortSignal,
): Promise<Exclude<ClaimStatus, 'waiting'>> {
  const looking = { type: 'delete', signal, clock: wait.clock } as const
  const untilGone = (key: Uint8Array, revision: number) =>
    lookUntil(db, { ...looking, target: { key } }, async () => {
      const { items } = await db.listBytes(key, { limit: 1, keysOnly: true, signal })
      return items[0]?.createRevision === revision ? null : ('gone' as const)
    })
  if (places === 0) return untilGone(toBytes(key), token)
  const look = async () => {
    const claims = await listedClaims(db, prefix, { keysOnly: true, signal })
    const at = claims.findIndex(({ createRevision }) => createRevision === token)
    const status = at < 0 ? ('gone' as const) : at < places ? ('held' as const) : null
    return { status, before: claims[at - 1] }
  }
  for (;;) {
    const { status, before } = await look()
    if (status !== null) return status
    wait.blocked()
    if (places > 1 || before === undefined) {
      return lookUntil(db, { ...looking, target: prefix }, async () => (await look()).status)
    }
    // Each waiter for a lock watches only its predecessor's key, so a release wakes only the next
    // waiter.
    await untilGone(before.key, before.createRevision)
  }
}
