/**
 * Leases for values of a cache. A lease of its own for each value would cost a write, and there are only so many. So values of about the same
 * age share one: each lives at least as long as it was given, and at most four times as long.
 */

import { RaftError } from '../../protocol/errors.ts'
import { DELETED_KEYS_MAX, LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN } from '../../protocol/protocol.ts'
import { type LeaseClient, SYSTEM_CLOCK } from './kept-lease.ts'

interface SharedLease {
  readonly id: Promise<{ readonly lease: number }>
  readonly ttlMs: number
  /** Since before it was granted. */
  readonly elapsedMs: () => number
  keysLeft: number
}

export class SharedLeases {
  readonly #db: Pick<LeaseClient, 'grantLease' | 'put'>
  /** By the time to live of the lease. */
  readonly #current = new Map<number, SharedLease>()

  constructor(db: Pick<LeaseClient, 'grantLease' | 'put'>) {
    this.#db = db
  }

  /** Without `ttlMs`, or with one of more than 12 hours, the key has no lease. */
  async put(key: string, value: string | Uint8Array, ttlMs?: number): Promise<void> {
    if (ttlMs === undefined || !(ttlMs <= LEASE_TTL_MS_MAX / 2)) {
      await this.#db.put(key, value)
      return
    }
    const shared = this.#leaseFor(ttlMs)
    try {
      await this.#db.put(key, value, await shared.id)
    } catch (error) {
      // A later value gets another lease. This one does too, if its lease was revoked, or ended while this process stood still.
      this.#current.delete(shared.ttlMs)
      if (!(error instanceof RaftError) || error.code !== 'not-found') throw error
      await this.#db.put(key, value, await this.#leaseFor(ttlMs).id)
    }
  }

  #leaseFor(ttlMs: number): SharedLease {
    const doubledMs = 2 ** (Math.ceil(Math.log2(Math.max(ttlMs, LEASE_TTL_MS_MIN))) + 1)
    const leaseMs = Math.min(doubledMs, LEASE_TTL_MS_MAX)
    let shared = this.#current.get(leaseMs)
    if (shared === undefined || shared.keysLeft === 0 || shared.elapsedMs() + ttlMs > leaseMs) {
      const elapsedMs = SYSTEM_CLOCK.measure()
      const id = this.#db.grantLease(leaseMs)
      shared = { id, ttlMs: leaseMs, elapsedMs, keysLeft: DELETED_KEYS_MAX }
      this.#current.set(leaseMs, shared)
    }
    shared.keysLeft--
    return shared
  }
}
