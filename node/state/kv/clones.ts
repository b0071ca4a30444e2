/**
 * Tracks the clones of one map or history, and holds the old bytes of what the original has changed
 * since. Pure.
 *
 * Under load much changes while a snapshot is written, and malloc would keep the memory of the
 * copies until the process ends. So the original changes its data in place, and the copies of the
 * old bytes go into a resizable buffer, whose pages return to the system when it shrinks.
 */

/**
 * Until the copies total this size they are plain arrays, so that a small state does not reserve
 * the buffer's address space.
 */
const PLAIN_BYTES = 256 * 1024
/**
 * Copies that do not fit into a buffer of this size are plain arrays too. Shrinking the buffer
 * zeroes it, which takes about 10 ms.
 */
const BUFFER_BYTES_MAX = 64 * 1024 * 1024
const STEP_BYTES = 1024 * 1024

export class Clones {
  /**
   * The set is weak, so a clone that is never released is still garbage-collected. It stays
   * counted, so the original keeps saving old bytes.
   */
  readonly #members = new WeakSet<object>()
  #count = 0
  #plainBytes = 0
  #buffer: ArrayBuffer | null = null
  #usedBytes = 0

  get isEmpty(): boolean {
    return this.#count === 0
  }

  get count(): number {
    return this.#count
  }

  /** The total size of the copies. */
  get bytes(): number {
    return this.#plainBytes + this.#usedBytes
  }

  has(clone: object): boolean {
    return this.#members.has(clone)
  }

  add(clone: object): void {
    this.#members.add(clone)
    this.#count++
  }

  /** Unregisters a clone. Removing the last one frees all copies. */
  remove(clone: object): void {
    if (!this.#members.delete(clone)) throw new Error('bug: only a clone is released, and once')
    if (--this.#count > 0) return
    this.#buffer?.resize(0)
    this.#buffer = null
    this.#plainBytes = 0
    this.#usedBytes = 0
  }

  /** Returns a copy that is valid until the last clone is removed. */
  copyOf(bytes: Uint8Array): Uint8Array {
    const copy = this.roomFor(bytes.length)
    copy.set(bytes)
    return copy
  }

  /** Allocates memory that is valid until the last clone is removed. */
  roomFor(length: number): Uint8Array {
    const start = this.#usedBytes
    const end = start + length
    if (this.#plainBytes < PLAIN_BYTES || end > BUFFER_BYTES_MAX) {
      this.#plainBytes += length
      return new Uint8Array(length)
    }
    this.#buffer ??= new ArrayBuffer(0, { maxByteLength: BUFFER_BYTES_MAX })
    if (end > this.#buffer.byteLength) this.#buffer.resize(Math.ceil(end / STEP_BYTES) * STEP_BYTES)
    this.#usedBytes = end
    return new Uint8Array(this.#buffer, start, length)
  }
}
