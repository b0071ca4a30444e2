/**
 * A lease that this process keeps alive, with a signal that aborts when the lease may have expired.
 * Locks and `once` build on it. The lease's age is measured from when the last successful
 * keep-alive was *sent*: the cluster renewed the lease after that moment, and a lease never expires
 * early. A caller that still waits for a lock ignores the age, and stays in the queue for as long
 * as the cluster keeps the lease.
 */

import { RaftError } from '../../protocol/errors.ts'
import { LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN } from '../../protocol/protocol.ts'
import { CLEAN_UP } from '../connection/call.ts'
import { linkedSignal, NOT_NEEDED, onAbort } from '../signals.ts'
import type { Clock } from './clock.ts'
import type { LeaseClient } from './lease-client.ts'
import { retried } from './retry.ts'
import type { Wait } from './wait.ts'

/**
 * The signal aborts after this fraction of the TTL. The rest is a margin for the work to stop, and
 * for clock drift.
 */
const SAFE_SHARE = 0.9
const KEEP_SHARE = 0.3
/** If the lease is older than this fraction of the TTL, it is renewed before work begins. */
const FRESH_SHARE = 0.5
/**
 * A lease that is older than this is renewed before it is handed to another program (delegate.ts),
 * which cannot know its age.
 */
const HANDED_MS_MAX = 100
/**
 * The interval between checks of the lease's age, as a fraction of the TTL, and at most
 * LOOK_MS_MAX. One long timer would not do, because timers may stop while the machine is suspended.
 */
const LOOK_SHARE = 0.1
const LOOK_MS_MAX = 1_000
/** How long a caller that has given up waits for the revocation of its lease. */
const GIVE_UP_MS = 150

export interface LeaseParts {
  readonly id: number
  readonly ttlMs: number
  /** Returns the time since just before the request that granted the lease was sent. */
  readonly elapsedMs: () => number
  readonly clock: Clock
}

export interface Delegation {
  /** The work runs in another program, which is handed the lease (delegate.ts). */
  readonly isDelegated?: boolean
}

export class KeptLease {
  readonly id: number
  readonly #db: LeaseClient
  readonly #ttlMs: number
  readonly #clock: Clock
  readonly #end = new AbortController()
  /** Returns the lease's age: the time since the last successful keep-alive was sent. */
  #elapsedMs: () => number
  #isAsking = false
  #isReliedOn = false
  #endedByClose = false
  /** Why the last renewal was refused as `unauthorised`, or null if it was not. */
  #refusal: string | null = null

  static async grant(db: LeaseClient, ttlMs: number, wait: Wait): Promise<KeptLease> {
    const { clock, signal } = wait
    return wait.retried(async () => {
      const elapsedMs = clock.measure()
      const { lease } = await db.grantLease(ttlMs, { signal })
      return new KeptLease(db, { id: lease, ttlMs, elapsedMs, clock })
    })
  }

  constructor(db: LeaseClient, parts: LeaseParts) {
    this.#db = db
    this.id = parts.id
    this.#ttlMs = parts.ttlMs
    this.#elapsedMs = parts.elapsedMs
    this.#clock = parts.clock
    const cancel = onAbort(db.closed, () => {
      this.#endedByClose = true
      this.lose('ends, because the client is closed')
    })
    onAbort(this.signal, cancel)
    void this.#run()
  }

  /**
   * Aborts when the lease has ended or is released. After `rely`, it also aborts shortly before the
   * lease could expire.
   */
  get signal(): AbortSignal {
    return this.#end.signal
  }

  signalWith(other: AbortSignal | undefined): AbortSignal {
    return other === undefined ? this.signal : linkedSignal(this.signal, other).signal
  }

  /**
   * Call this before work begins under the lease. It renews the lease unless that was done
   * recently. From then on `signal` aborts shortly before the lease could expire. Returns false
   * when the lease has ended.
   */
  async rely(wait: Wait, { isDelegated }: Delegation): Promise<boolean> {
    let ageMsMax = isDelegated === true ? HANDED_MS_MAX : this.#ttlMs * FRESH_SHARE
    while (!this.signal.aborted && this.#elapsedMs() >= ageMsMax) {
      await wait.retried(() => this.#renew(wait.signal))
      ageMsMax = this.#ttlMs * SAFE_SHARE
    }
    this.#isReliedOn = true
    return this.isAlive()
  }

  /**
   * Whether the lease is still safe to use. It checks the clock too, because the signal may abort
   * late in a process that was frozen.
   */
  isAlive(): boolean {
    if (this.#leftMs() <= 0) {
      this.lose(
        this.#refusal === null
          ? 'may have ended: the cluster was out of reach, or this process was paused'
          : `cannot be renewed: ${this.#refusal}`,
      )
    }
    return !this.signal.aborted
  }

  /**
   * Whether the lease has been valid all along, as far as this process knows. Unlike `isAlive`, it
   * stays true after the client is closed, until the lease nears its expiry: closing aborts the
   * signal, but does not revoke the lease.
   */
  hasLasted(): boolean {
    return this.isAlive() || (this.#endedByClose && this.#leftMs() > 0)
  }

  /** Stops the keep-alives and aborts the signal, without revoking the lease. */
  lose(why: string): void {
    if (!this.signal.aborted) this.#end.abort(lost(why))
  }

  /**
   * Ends the lease and deletes its keys. Waits for the first attempt, at most about as long as the
   * lease could live, and never fails.
   */
  release(): Promise<void> {
    this.lose('was released')
    const timeoutMs = Math.max(this.#ttlMs - this.#elapsedMs(), this.#ttlMs * LOOK_SHARE)
    return revoke(this.#db, this.id, { clock: this.#clock, timeoutMs })
  }

  /**
   * Like `release`, but waits only briefly. It is for a caller that has timed out or was aborted.
   */
  giveUp(): Promise<void> {
    return briefly(this.release(), this.#clock)
  }

  #leftMs(): number {
    if (!this.#isReliedOn) return Number.POSITIVE_INFINITY
    return this.#ttlMs * SAFE_SHARE - this.#elapsedMs()
  }

  async #run(): Promise<void> {
    while (this.isAlive()) {
      if (!this.#isAsking && this.#elapsedMs() >= this.#ttlMs * KEEP_SHARE) void this.#keep()
      // The checks are aligned to the wall clock, so that the renewals of a thousand waiters are
      // batched into a few messages.
      const everyMs = Math.min(this.#ttlMs * LOOK_SHARE, LOOK_MS_MAX)
      const lookMs = everyMs - (this.#clock.now() % everyMs)
      await this.#clock.wait(Math.min(this.#leftMs(), lookMs), this.signal)
    }
  }

  async #keep(): Promise<void> {
    this.#isAsking = true
    try {
      await this.#renew(this.signal)
      this.#refusal = null
    } catch (error) {
      // The next check retries the renewal.
      this.#refusal =
        error instanceof RaftError && error.code === 'unauthorised' ? error.message : null
    } finally {
      this.#isAsking = false
    }
  }

  async #renew(signal: AbortSignal): Promise<void> {
    const elapsedMs = this.#clock.measure()
    try {
      await this.#db.keepLease(this.id, { signal, timeoutMs: this.#ttlMs })
      if (elapsedMs() < this.#elapsedMs()) this.#elapsedMs = elapsedMs
    } catch (error) {
      if (!(error instanceof RaftError) || error.code !== 'not-found') throw error
      this.lose('has expired, or was revoked')
    }
  }
}

/**
 * Revokes a lease. Resolves after the first attempt, and never fails. Retries continue in the
 * background until the client ends, because after a short outage the next caller would otherwise
 * wait for the rest of `ttlMs`.
 */
export function revoke(
  db: LeaseClient,
  lease: number,
  { clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs?: number },
): Promise<void> {
  return new Promise((resolve) => {
    const retry = { clock, signal: db.ended, onFailure: () => resolve() }
    const options = { timeoutMs, [CLEAN_UP]: true }
    retried(() => db.revokeLease(lease, options), retry).then(resolve, () => resolve())
  })
}

/** Waits at most GIVE_UP_MS for a clean-up, which then continues in the background. */
export async function briefly(cleanUp: Promise<unknown>, clock: Clock): Promise<void> {
  const done = new AbortController()
  const end = (): void => done.abort(NOT_NEEDED)
  cleanUp.then(end, end)
  await clock.wait(GIVE_UP_MS, done.signal)
}

/** Throws TypeError unless `ttlMs` is a valid TTL for a lease. */
export function checkLeaseTime(ttlMs: number): void {
  if (Number.isInteger(ttlMs) && ttlMs >= LEASE_TTL_MS_MIN && ttlMs <= LEASE_TTL_MS_MAX) return
  throw new TypeError(
    `the TTL of a lease must be whole milliseconds from 1 second to 24 hours, but is ${ttlMs} ms`,
  )
}

export function lost(why: string): RaftError {
  const message = `the lease ${why}`
  return new RaftError({ code: 'lock-lost', message, retriable: true, maybeApplied: true })
}
