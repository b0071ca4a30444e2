/**
 * Locks, semaphores and elections. Each caller puts a *claim*, a key with a lease of its own, and
 * the oldest claims hold the permits. A claim's `createRevision` is its position in the queue and
 * its fencing token. docs/guide/locks.md states the guarantees and limits.
 */
import { LeaderLostError, type RaftError } from '../../protocol/errors.ts'
import { lockNoteOf } from '../../protocol/kv/queues.ts'
import { type Compare, decodeUtf8 } from '../../protocol/kv/transaction.ts'
import { type KvItem, LEASE_MS_DEFAULT, queueNamed } from '../../protocol/protocol.ts'
import { linkedSignal, NOT_NEEDED, onAbort } from '../signals.ts'
import { type Claim, putClaim, type WantedClaim } from './claims.ts'
import { type Clock, SYSTEM_CLOCK } from './clock.ts'
import { checkLeaseTime, type Delegation, type KeptLease } from './kept-lease.ts'
import type { LeaseClient } from './lease-client.ts'
import { lookUntil } from './look-until.ts'
import { queuesUnder } from './queues.ts'
import { retried } from './retry.ts'
import { Wait } from './wait.ts'

export interface LockOptions {
  /**
   * The TTL of the lock's lease, which is how long others wait after the holder has vanished: 1
   * second to 24 hours, 10 seconds by default.
   */
  readonly ttlMs?: number | undefined
  /**
   * How long to wait for the lock before failing with `timeout`; 0 tries once. By default the call
   * waits indefinitely, also through outages.
   */
  readonly waitMs?: number | undefined
  /**
   * Set this if the work may continue in another process, such as a child, after this one exits.
   * Others then always wait for `ttlMs`. By default a node on the same machine frees the lock as
   * soon as this process exits.
   */
  readonly outlivesProcess?: boolean | undefined
  /**
   * The name that the dashboard shows beside a lock or semaphore. The default is the `caller`
   * option of `connect`.
   */
  readonly caller?: string | undefined
  /**
   * Cancels the wait. Once the lock is held, it aborts the signal of the work instead, and the lock
   * is released when the work ends.
   */
  readonly signal?: AbortSignal | undefined
}

export interface Held {
  /**
   * The fencing token, higher than that of every earlier holder. The protected resource should
   * refuse lower ones.
   */
  readonly token: number
  /**
   * Aborts when the lock is lost, and the work must then stop. It aborts before the lease can
   * expire, unless this process is frozen.
   */
  readonly signal: AbortSignal
  /**
   * A comparison for transactions: `if: [proof]` is true only while the lock is held, so that a
   * late write changes nothing.
   */
  readonly proof: Compare
  /**
   * The id of the lock's lease. A key that is put with it is deleted when the lock is released or
   * lost.
   */
  readonly lease: number
}

/**
 * The leadership that `elect` has won. With `await using` the caller resigns at the end of the
 * block.
 */
export interface Office extends Held, AsyncDisposable {
  /** Gives up the leadership at once. */
  resign(): Promise<void>
}

export interface Elected {
  /** The value that the leader passed to `elect`. */
  readonly value: string
  /** The leader's fencing token. */
  readonly token: number
}

type Work<T> = (held: Held) => T | Promise<T>

/** A permit that this caller holds: what the work gets, and the lease that is kept alive for it. */
export interface HeldPermit {
  readonly held: Held
  readonly kept: KeptLease
}

type Queue = Omit<WantedClaim, 'ttlMs'>

/**
 * A holder starts to poll for the loss of its claim only after this time. Most locks are released
 * sooner, which saves the long poll.
 */
const UNMONITORED_MS = 100

/**
 * Describes the queue of a lock or semaphore. Throws TypeError for an invalid number of permits.
 */
export function lockQueue(name: string, places: number, caller: string | undefined): Queue {
  if (!Number.isSafeInteger(places) || places < 1) {
    throw new TypeError(
      `"places" of a semaphore must be an integer of at least 1, but is ${places}`,
    )
  }
  return { prefix: queueNamed('lock', name), places, value: lockNoteOf(places, caller) }
}

export function electionQueue(name: string, value: string): Queue {
  return { prefix: queueNamed('election', name), places: 1, value }
}

export async function withPermit<T>(
  db: LeaseClient,
  { name, places }: { readonly name: string; readonly places: number },
  work: Work<T>,
  options: LockOptions = {},
  clock: Clock = SYSTEM_CLOCK,
): Promise<T> {
  const queue = lockQueue(name, places, options.caller)
  const { held, kept } = await waitForLock(db, queue, options, clock)
  try {
    const result = await work(held)
    if (!kept.hasLasted()) throw kept.signal.reason
    return result
  } finally {
    await kept.release()
  }
}

export async function elect(
  db: LeaseClient,
  name: string,
  value: string,
  options: LockOptions = {},
  clock: Clock = SYSTEM_CLOCK,
): Promise<Office> {
  const { held, kept } = await waitForLock(db, electionQueue(name, value), options, clock)
  const resign = () => kept.release()
  onAbort(kept.signal, onAbort(options.signal, resign))
  onAbort(kept.signal, () => {
    // Closing the client resigns, unless the work may go on in another process. The caller's abort
    // listeners run before the revocation is sent.
    if (db.closed.aborted && options.outlivesProcess !== true) void resign()
  })
  return { ...held, resign, [Symbol.asyncDispose]: resign }
}

/**
 * Yields the elected caller, or null while there is none, at once and after each change. Rapid
 * changes may be skipped.
 */
export async function* elected(
  db: LeaseClient,
  name: string,
  given?: AbortSignal,
  clock: Clock = SYSTEM_CLOCK,
): AsyncGenerator<Elected | null, never, undefined> {
  const prefix = queueNamed('election', name)
  const stop = linkedSignal(given, db.closed)
  const { signal } = stop
  const onFailure = (error: RaftError): void => {
    // This error is not retried: the cluster goes on without this node, and the caller would keep
    // trusting a stale leader.
    if (error instanceof LeaderLostError) throw error
  }
  const retry = { clock, signal, onFailure }
  const oldest = async (): Promise<{ readonly first: KvItem | undefined }> => {
    const [queue] = await queuesUnder(db, prefix, { limit: 1, signal })
    return { first: queue?.claims[0] }
  }
  try {
    for (let { first } = await retried(oldest, retry); ;) {
      const token = first?.createRevision
      const change =
        first === undefined
          ? ({ target: prefix, type: 'put' } as const)
          : ({ target: { key: first.key }, type: 'delete' } as const)
      yield first === undefined
        ? null
        : { value: decodeUtf8(first.value), token: first.createRevision }
      const look = async () => {
        const now = await oldest()
        return now.first?.createRevision === token ? null : now
      }
      const next = await retried(() => lookUntil(db, { ...change, signal, clock }, look), retry)
      first = next.first
    }
  } finally {
    stop.abort()
  }
}

/** Waits until this caller holds a permit. */
export async function waitForLock(
  db: LeaseClient,
  queue: Queue,
  options: LockOptions & Delegation,
  clock: Clock,
): Promise<HeldPermit> {
  const { ttlMs = LEASE_MS_DEFAULT, outlivesProcess = options.isDelegated, signal } = options
  checkLeaseTime(ttlMs)
  const { prefix, places } = queue
  return Wait.during({ db, clock, what: prefix.slice(0, -1) }, options, async (wait) => {
    for (;;) {
      const claim = await putClaim(db, { ...queue, ttlMs }, wait)
      if (claim === null) continue
      const { lease, token } = claim
      try {
        const told = outlivesProcess ? null : db.endLeaseWith(lease.id, [])
        const isHeld = claim.isHeld || (await waitUntilHeld(claim, places, wait))
        if (told !== null) await wait.race(told)
        if (isHeld && (await lease.rely(wait, options))) {
          void monitorClaim(claim, clock)
          const proof = [prefix + lease.id, 'createRevision', '=', token] as const
          const held = { token, proof, lease: lease.id, signal: lease.signalWith(signal) }
          return { held, kept: lease }
        }
      } catch (error) {
        await lease.giveUp()
        throw error
      }
      // The claim has ended during the wait, so the next iteration puts a new one at the back of
      // the queue.
      await lease.giveUp()
    }
  })
}

/** Waits until the claim holds a permit. Returns false when the claim is gone. */
async function waitUntilHeld(claim: Claim, places: number, wait: Wait): Promise<boolean> {
  const stop = linkedSignal(wait.signal, claim.lease.signal)
  try {
    return (await claim.settled(places, stop.signal)) === 'held'
  } catch (error) {
    if (wait.signal.aborted || !claim.lease.signal.aborted) throw error
    return false
  } finally {
    stop.abort(NOT_NEEDED)
  }
}

/**
 * Aborts the holder's signal when its claim is gone, as after a forced release. If this poll fails,
 * a keep-alive still notices an ended lease.
 */
async function monitorClaim(claim: Claim, clock: Clock): Promise<void> {
  const { lease } = claim
  await clock.wait(UNMONITORED_MS, lease.signal)
  if (lease.signal.aborted) return
  const status = await claim.settled(0, lease.signal).catch(() => null)
  if (status === 'gone') lease.lose('has ended: it has expired, or the lock was broken')
}
