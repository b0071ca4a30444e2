/**
 * Lets large writes enter the node's shared session only as fast as they are answered. A session
 * keeps its writes in order, so on a slow link one caller's bulk data would delay the small writes
 * of all others. A second session would not help: a write that its caller has given up could then
 * be applied after a later one.
 */

/** A write up to this size never waits. */
export const SMALL_WRITE_BYTES_MAX = 2048
const WINDOW_BYTES_MIN = 128 * 1024
/**
 * The *window* limits the bytes of unanswered large writes. It is twice the bytes that were
 * answered in about this time, and so about what the link carries in a second.
 */
const RECENT_MS = 500
/**
 * When more than this is waiting, the oldest writes are sent at once, and the node's usual limits
 * apply to them.
 */
const WAITING_BYTES_MAX = 32 * 1024 * 1024

interface Write {
  readonly bytes: number
  readonly begin: () => void
}

export class BulkWindow {
  readonly #now: () => number
  readonly #waiting = new Set<Write>()
  #waitingBytes = 0
  #openBytes = 0
  #recentBytes = 0
  #answeredMs = 0

  constructor(now = (): number => performance.now()) {
    this.#now = now
  }

  /**
   * Calls `begin` when the write may be sent, which can be at once. The result must be called once,
   * when the write is answered or given up.
   */
  enter(bytes: number, begin: () => void): (isAnswered: boolean) => void {
    if (this.#openBytes === 0 && this.#now() - this.#answeredMs > 2 * RECENT_MS)
      this.#recentBytes = 0
    const write = { bytes, begin }
    this.#waiting.add(write)
    this.#waitingBytes += bytes
    this.#release()
    return (isAnswered) => {
      if (this.#waiting.delete(write)) this.#waitingBytes -= bytes
      else this.#openBytes -= bytes
      if (isAnswered) this.#count(bytes)
      this.#release()
    }
  }

  #count(bytes: number): void {
    const nowMs = this.#now()
    this.#recentBytes = this.#recentBytes * Math.exp((this.#answeredMs - nowMs) / RECENT_MS) + bytes
    this.#answeredMs = nowMs
  }

  #release(): void {
    const windowBytes = Math.max(WINDOW_BYTES_MIN, 2 * this.#recentBytes)
    for (const write of this.#waiting) {
      const fits = this.#openBytes === 0 || this.#openBytes + write.bytes <= windowBytes
      if (!fits && this.#waitingBytes <= WAITING_BYTES_MAX) return
      this.#waiting.delete(write)
      this.#waitingBytes -= write.bytes
      this.#openBytes += write.bytes
      write.begin()
    }
  }
}
