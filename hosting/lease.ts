/**
 * The lease under which this machine holds something that others take over once it has ended: an
 * app's Durable Objects, a volume, or just a key that says that it is there.
 *
 * Example: n1 is cut off, its lease expires, and n2 takes a counter over and increments it. The
 * program on n1 still has the old value in memory, and would answer reads with it. So the lease is
 * a *gate*: n1 lets an answer out only while the lease cannot have expired. Its age counts from
 * when the last successful renewal was sent. During a slow election the answers only wait, because
 * a renewal that succeeds proves that nobody has taken over.
 */
import type { Client } from '../client/client.ts'
import { type Clock, SYSTEM_CLOCK } from '../client/coordination/clock.ts'
import { onAbort } from '../client/signals.ts'
import type { Gate } from './gate.ts'

export interface LeaseParts {
  readonly client: () => Pick<Client, 'grantLease' | 'keepLease' | 'revokeLease'>
  readonly ttlMs: number
  readonly clock: Clock
  /** Keeps renewing through an outage of any length. */
  readonly isPatient?: boolean
}

/** Answers may leave during this share of the TTL. The rest is a margin for clock drift. */
const SAFE_SHARE = 0.9
const RENEW_SHARE = 0.15
/** After this many TTLs without a renewal the lease is given up, so that callers get an error. */
const PATIENCE_TTLS = 3

const LEASE_ELECTIONS = 3
const LEASE_MS_MIN = 3000
const KEYS_TTL_MS = 30_000

/** Returns a TTL that outlasts a normal election. */
export function leaseMsFor(electionMs: number): number {
  return Math.max(LEASE_MS_MIN, Math.ceil(LEASE_ELECTIONS * electionMs))
}

export class HostLease implements Gate {
  readonly id: number
  readonly #parts: LeaseParts
  readonly #end = new AbortController()
  readonly #waiters: (() => void)[] = []
  #ageMs: () => number

  static async grant(parts: LeaseParts): Promise<HostLease> {
    const ageMs = parts.clock.measure()
    // All answers pass through this process, so none can leave once it is gone.
    const { lease } = await parts.client().grantLease(parts.ttlMs, { endsWithProcess: true })
    return new HostLease(lease, ageMs, parts)
  }

  /**
   * Grants a lease for keys that must not outlive this process. When `signal` aborts, it is no
   * longer renewed, and its keys stay until it expires or they get another lease.
   */
  static async forKeys(client: Client, signal?: AbortSignal): Promise<HostLease> {
    const parts = { client: () => client, ttlMs: KEYS_TTL_MS, clock: SYSTEM_CLOCK, isPatient: true }
    const lease = await HostLease.grant(parts)
    onAbort(
      lease.ended,
      onAbort(signal, () => lease.#end.abort(signal?.reason)),
    )
    return lease
  }

  private constructor(id: number, ageMs: () => number, parts: LeaseParts) {
    this.id = id
    this.#ageMs = ageMs
    this.#parts = parts
    void this.#keep()
  }

  get ended(): AbortSignal {
    return this.#end.signal
  }

  get isOpen(): boolean {
    return this.openMs > 0
  }

  /** For how long answers may still leave without a further renewal. */
  get openMs(): number {
    return this.ended.aborted ? 0 : this.#parts.ttlMs * SAFE_SHARE - this.#ageMs()
  }

  async opened(): Promise<void> {
    while (!this.isOpen) {
      this.ended.throwIfAborted()
      await new Promise<void>((resolve) => this.#waiters.push(resolve))
    }
  }

  /** Rejects when the lease has ended. */
  lost(): Promise<never> {
    return new Promise((_, reject) => onAbort(this.ended, () => reject(this.ended.reason)))
  }

  /** Stops all answers for good, and then lets the other hosts take over. It never rejects. */
  async release(): Promise<void> {
    if (this.ended.aborted) return
    const { client, ttlMs, isPatient } = this.#parts
    this.#end.abort(new Error('this node has lost contact with the majority; use another node'))
    this.#wake()
    await client()
      .revokeLease(this.id, isPatient ? {} : { timeoutMs: ttlMs })
      .catch(() => {})
  }

  async #keep(): Promise<void> {
    const { client, ttlMs, clock, isPatient } = this.#parts
    while (!this.ended.aborted && (isPatient || this.#ageMs() < PATIENCE_TTLS * ttlMs)) {
      const ageMs = clock.measure()
      try {
        await client().keepLease(this.id, { timeoutMs: ttlMs, signal: this.ended })
        this.#ageMs = ageMs
        this.#wake()
      } catch (error) {
        if ((error as { code?: string }).code === 'not-found') break
      }
      await clock.wait(Math.max(0, ttlMs * RENEW_SHARE - ageMs()), this.ended)
    }
    await this.release()
  }

  #wake(): void {
    for (const wake of this.#waiters.splice(0)) wake()
  }
}
