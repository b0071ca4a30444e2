/**
 * Puts the values of a cache with their TTL. A cluster below feature level 2 has no `ttlMs`, and a
 * limited number of leases. There, values with a similar TTL share a lease: each lives at least as
 * long as its TTL, and at most four times as long, or about 2 s if that is more. No lease lasts
 * longer than 24 hours, so a value with a longer TTL never expires there.
 */

import { RaftError } from '../../protocol/errors.ts'
import type { PutAttributes } from '../../protocol/kv/transaction.ts'
import {
  DELETED_KEYS_MAX,
  KEY_TTL_MS_MAX,
  LEASE_TTL_MS_MAX,
  LEASE_TTL_MS_MIN,
} from '../../protocol/protocol.ts'
import type { Client } from '../client.ts'
import { SYSTEM_CLOCK } from './clock.ts'

export type CacheClient = Pick<Client, 'grantLease' | 'keepLease' | 'put'>

/** How long after a refusal `ttlMs` is tried again, because the cluster may have been upgraded. */
const ASK_AGAIN_MS = 60_000
/** A value with a longer TTL than this renews its shared lease when it is put. */
const SHARED_MS_MAX = LEASE_TTL_MS_MAX / 2

interface SharedLease {
  readonly id: Promise<{ readonly lease: number }>
  readonly ttlMs: number
  /** Returns the time since just before the lease was requested. */
  readonly elapsedMs: () => number
  keysLeft: number
}

export class TtlFallback {
  readonly #db: CacheClient
  readonly #mediaType: string | undefined
  /** Returns the time since the cluster last refused `ttlMs`. */
  #sinceRefusalMs = () => Number.POSITIVE_INFINITY
  /** The lease that new values share, for each lease TTL. */
  readonly #current = new Map<number, SharedLease>()

  constructor(db: CacheClient, mediaType?: string) {
    this.#db = db
    this.#mediaType = mediaType
  }

  /**
   * Puts a value. As in Keyv and unstorage, a TTL of 0 never expires. A negative one expires at
   * once.
   */
  async put(key: string, value: string | Uint8Array, wantedMs?: number): Promise<void> {
    const put = async (attributes: PutAttributes) => {
      await this.#db.put(key, value, { ...attributes, mediaType: this.#mediaType })
    }
    if (!wantedMs || !(wantedMs <= KEY_TTL_MS_MAX)) return put({})
    const ttlMs = Math.max(1, Math.ceil(wantedMs))
    if (this.#sinceRefusalMs() >= ASK_AGAIN_MS) {
      try {
        return await put({ ttlMs })
      } catch (error) {
        if (!(error instanceof RaftError) || error.code !== 'unsupported') throw error
        this.#sinceRefusalMs = SYSTEM_CLOCK.measure()
      }
    }
    return ttlMs > LEASE_TTL_MS_MAX ? put({}) : this.#withLease(ttlMs, put)
  }

  async #withLease(
    ttlMs: number,
    put: (attributes: PutAttributes) => Promise<void>,
  ): Promise<void> {
    const putWith = async ({ id }: SharedLease) => {
      const { lease } = await id
      if (ttlMs > SHARED_MS_MAX) await this.#db.keepLease(lease)
      await put({ lease })
    }
    const sharedMs = Math.min(ttlMs, SHARED_MS_MAX)
    const shared = this.#leaseFor(sharedMs)
    try {
      await putWith(shared)
    } catch (error) {
      // After any failure the lease is no longer shared. If it was revoked, or expired while this
      // process was paused, retry with a new lease.
      this.#current.delete(shared.ttlMs)
      if (!(error instanceof RaftError) || error.code !== 'not-found') throw error
      await putWith(this.#leaseFor(sharedMs))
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
