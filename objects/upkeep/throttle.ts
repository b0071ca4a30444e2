/** Keeps a node's repair, rebalancing and scrubbing together within `--repair-rate`. */
import type { Host } from '../host.ts'

/** A smaller chunk counts as this much, because its seeks and syncs cost more than its bytes. */
const CHUNK_BYTES_MIN = 64 * 1024

export class Throttle {
  readonly #host: Host
  #freeAtMs = 0

  constructor(host: Host) {
    this.#host = host
  }

  /** Resolves when a chunk of this size may be handled. */
  take(bytes: number): Promise<void> {
    const nowMs = this.#host.nowMs()
    const startMs = Math.max(nowMs, this.#freeAtMs)
    this.#freeAtMs =
      startMs +
      (1000 * Math.max(CHUNK_BYTES_MIN, bytes)) / this.#host.settings().repairBytesPerSecond
    return this.#host.sleep(startMs - nowMs)
  }
}
