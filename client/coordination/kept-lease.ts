/**
 * A lease that this process keeps alive, and the signal that tells when it can no longer prove that the lease lives. Locks and runs stand on
 * it. The evidence is the time since the last successful keep-alive was *sent*: the cluster began the lease anew after that moment, and a
 * lease never ends early.
 */

import { LeaderLostError, RaftError } from '../../protocol/errors.ts'
import type {
  BytesLike,
  Step,
  TransactionOutcome,
  TransactionParts,
} from '../../protocol/kv/transaction.ts'
import type { KvItem } from '../../protocol/protocol.ts'
import type { GrantOptions, ListOptions, PutOptions } from '../call-options.ts'
import type { CallOptions } from '../connection/call.ts'
import type { Listing } from '../listing.ts'
import { linkedSignal } from '../signals.ts'
import type { WatchEvent, WatchOptions, WatchTarget } from '../watch.ts'
import type { Clock } from './clock.ts'

export { type Clock, SYSTEM_CLOCK } from './clock.ts'

export const LEASE_MS_DEFAULT = 10_000
/** The signal aborts after this share of the lease. The rest is for work to stop in, and for clocks that run at different speeds. */
const SAFE_SHARE = 0.9
const KEEP_SHARE = 0.3
/** A clock may stand still while the machine sleeps, and timers with it. So this process compares both clocks this often, and at least every second. */
const LOOK_SHARE = 0.1
const LOOK_MS_MAX = 1_000
const LOOK_AGAIN_MS = 1_000
const RETRY_MS = 250
const FINAL: ReadonlySet<string> = new Set(['not-found', 'aborted'])

/** What locks and runs need of a `Client`. */
export interface LeaseClient {
  /** Aborts when the client is closed. */
  readonly closed: AbortSignal
  grantLease(ttlMs: number, options?: GrantOptions): Promise<{ lease: number }>
  keepLease(lease: number, options?: CallOptions): Promise<{ ttlMs: number }>
  revokeLease(lease: number, options?: CallOptions): Promise<void>
  put(key: BytesLike, value: BytesLike, options?: PutOptions): Promise<{ revision: number }>
  listBytes(prefix?: BytesLike, options?: ListOptions): Listing<KvItem>
  txn<const Do extends readonly Step[], const Else extends readonly Step[] = readonly []>(
    parts: TransactionParts<Do, Else>,
    options?: CallOptions,
  ): Promise<TransactionOutcome<Do, Else>>
  watch(target: WatchTarget, options?: WatchOptions): AsyncGenerator<WatchEvent, never>
}

export class KeptLease {
  readonly id: number
  readonly #db: LeaseClient
  readonly #ttlMs: number
  readonly #clock: Clock
  readonly #end = new AbortController()
  /** Since the last successful keep-alive was sent. */
  #elapsedMs: () => number
  #isAsking = false

  static async grant(
    db: LeaseClient,
    ttlMs: number,
    {
      clock,
      signal,
      endsWithProcess = true,
    }: {
      readonly clock: Clock
      readonly signal?: AbortSignal | undefined
      readonly endsWithProcess?: boolean | undefined
    },
  ): Promise<KeptLease> {
    const elapsedMs = clock.measure()
    const { lease } = await db.grantLease(ttlMs, { signal, endsWithProcess })
    return new KeptLease(db, { id: lease, ttlMs, elapsedMs, clock })
  }

  private constructor(
    db: LeaseClient,
    parts: { id: number; ttlMs: number; elapsedMs: () => number; clock: Clock },
  ) {
    this.#db = db
    this.id = parts.id
    this.#ttlMs = parts.ttlMs
    this.#elapsedMs = parts.elapsedMs
    this.#clock = parts.clock
    void this.#run()
  }

  /** Aborts before the lease can have ended, and when it is released. */
  get signal(): AbortSignal {
    return this.#end.signal
  }

  signalWith(other: AbortSignal | undefined): AbortSignal {
    return other === undefined ? this.signal : linkedSignal(this.signal, other).signal
  }

  /** Asks the clock as well: in a process that was frozen, the signal may abort a moment later. */
  isAlive(): boolean {
    if (this.#leftMs() <= 0) this.#lose()
    return !this.signal.aborted
  }

  /** Ends the lease and deletes its keys. If the cluster cannot be reached, the lease ends by itself. Never fails. */
  async release(): Promise<void> {
    this.#end.abort(lost('was given back'))
    const timeoutMs = Math.max(this.#ttlMs - this.#elapsedMs(), this.#ttlMs * LOOK_SHARE)
    await this.#db.revokeLease(this.id, { timeoutMs }).catch(() => {})
  }

  #leftMs(): number {
    return this.#ttlMs * SAFE_SHARE - this.#elapsedMs()
  }

  #lose(): void {
    this.#end.abort(
      lost('may have ended: the cluster was out of reach, or this process stood still'),
    )
  }

  async #run(): Promise<void> {
    while (!this.signal.aborted) {
      const leftMs = this.#leftMs()
      if (leftMs <= 0) return this.#lose()
      if (!this.#isAsking && this.#elapsedMs() >= this.#ttlMs * KEEP_SHARE) void this.#keep()
      const lookMs = Math.min(leftMs, this.#ttlMs * LOOK_SHARE, LOOK_MS_MAX)
      await this.#clock.wait(lookMs, this.signal)
    }
  }

  async #keep(): Promise<void> {
    this.#isAsking = true
    const elapsedMs = this.#clock.measure()
    try {
      await this.#db.keepLease(this.id, { signal: this.signal, timeoutMs: this.#ttlMs })
      this.#elapsedMs = elapsedMs
    } catch (error) {
      // The lease has ended, or the client was closed. After any other failure the next look asks again, as long as there is time.
      if (error instanceof RaftError && FINAL.has(error.code)) this.#lose()
    } finally {
      this.#isAsking = false
    }
  }
}

export function lost(why: string): RaftError {
  const message = `the lease ${why}`
  return new RaftError({ code: 'lock-lost', message, retriable: true, maybeApplied: true })
}

/** Null, after a short pause, when the call failed in a way that may pass. The caller looks at the situation anew. */
export async function nullIfPassing<T>(call: Promise<T>, clock: Clock): Promise<T | null> {
  try {
    return await call
  } catch (error) {
    if (!(error instanceof RaftError) || FINAL.has(error.code)) throw error
    const mayPass = error.retriable || error.maybeApplied || error.code === 'compacted'
    if (!mayPass || error instanceof LeaderLostError) throw error
    await clock.wait(RETRY_MS)
    return null
  }
}

/**
 * Waits for a deletion in `target` at revision `from` or later, and returns the revision to go on from. Also returns when the signal aborts,
 * and after a second when the history no longer reaches back to `from`. The caller looks at the keys again in every case.
 */
export async function deletionUnder(
  db: LeaseClient,
  target: WatchTarget,
  { from, signal, clock }: { from: number; signal: AbortSignal | undefined; clock: Clock },
): Promise<number> {
  try {
    for await (const { type, revision } of db.watch(target, { from, signal })) {
      if (type === 'delete') return revision + 1
    }
  } catch (error) {
    if (signal?.aborted) return from
    if (!(error instanceof RaftError) || error.code !== 'compacted') throw error
    await clock.wait(LOOK_AGAIN_MS, signal)
  }
  return from
}
