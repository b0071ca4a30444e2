/**
 * A pool of the byte arrays in which the history has held blocks of events (event-block.ts) or
 * large values (large-event.ts). They are kept for the next ones: allocating one costs more than
 * filling it. Pure.
 *
 * The node retains more old events (retention.ts) after a pause in the writes, and drops them all
 * at once in the next burst. So the pool is large, and is emptied when the node is idle.
 */

import { SHARED_BYTES_MIN } from '../packed-item.ts'

/**
 * An array is reused only if it is at most this many times the needed size, because the history's
 * limit does not count the excess.
 */
export const SPARE_TIMES_MAX = 1.25
/** No array is added once the pool has this size. */
const BYTES_MAX = 16 * 1024 * 1024
const IDLE_MS = 10_000

export class SpareArrays {
  readonly #usualBytes: number
  /**
   * Arrays of the usual size and those for large values are kept apart, so that a small write need
   * not search.
   */
  readonly #usual: ArrayBufferLike[] = []
  readonly #large: ArrayBufferLike[] = []
  #bytes = 0
  #idleMs = 0

  constructor(usualBytes: number) {
    this.#usualBytes = usualBytes
  }

  get hasRoom(): boolean {
    return this.#bytes < BYTES_MAX && this.#idleMs < IDLE_MS
  }

  /**
   * Takes over the whole buffer of the view, if the pool is not full and a block or a large value
   * fits into it.
   */
  add({ buffer }: Uint8Array): void {
    if (!this.hasRoom || buffer.byteLength < Math.min(this.#usualBytes, SHARED_BYTES_MIN)) return
    this.#stackFor(buffer.byteLength).push(buffer)
    this.#bytes += buffer.byteLength
  }

  /** Returns an array of at least this size, with any content. */
  take(bytes: number): Uint8Array {
    this.#idleMs = 0
    const stack = this.#stackFor(bytes)
    const at = stack.findLastIndex(
      ({ byteLength }) => byteLength >= bytes && byteLength <= bytes * SPARE_TIMES_MAX,
    )
    const [buffer] = at === -1 ? [] : stack.splice(at, 1)
    this.#bytes -= (buffer ?? this.#surplus())?.byteLength ?? 0
    return buffer === undefined ? new Uint8Array(bytes) : new Uint8Array(buffer)
  }

  tick(elapsedMs: number): void {
    this.#idleMs += elapsedMs
    if (this.#idleMs < IDLE_MS || this.#bytes === 0) return
    this.#usual.length = this.#large.length = 0
    this.#bytes = 0
  }

  #stackFor(bytes: number): ArrayBufferLike[] {
    return bytes === this.#usualBytes ? this.#usual : this.#large
  }

  /**
   * Gives up an old array while the pool is over half full, so that sizes which are no longer
   * written cannot keep the others out.
   */
  #surplus(): ArrayBufferLike | undefined {
    return this.#bytes > BYTES_MAX / 2 ? (this.#large.shift() ?? this.#usual.shift()) : undefined
  }
}
