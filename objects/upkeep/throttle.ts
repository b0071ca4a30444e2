/** Keeps a node's repair, rebalancing and scrubbing together within `--repair-rate`. */
import { RateLimit } from '../../base/pure/rate-limit.ts'
import type { Host } from '../host.ts'

/** A smaller chunk counts as this much, because its seeks and syncs cost more than its bytes. */
const CHUNK_BYTES_MIN = 64 * 1024

export class Throttle {
  readonly #host: Host
  readonly #limit = new RateLimit()

  constructor(host: Host) {
    this.#host = host
  }

  /** Resolves when a chunk of this size may be handled. */
  take(bytes: number): Promise<void> {
    const host = this.#host
    const pace = { bytesPerSecond: host.settings().repairBytesPerSecond, nowMs: host.nowMs() }
    return host.sleep(this.#limit.book(Math.max(CHUNK_BYTES_MIN, bytes), pace))
  }
}
