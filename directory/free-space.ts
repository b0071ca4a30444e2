/** Samples the free space of a disk. It must never block the node, because the disk may hang. */
import { freeBytesAt } from './node-disk.ts'

const PAUSE_MS = 5000

export class FreeSpace {
  readonly #path: string
  #bytes: number | null = null
  #dueMs = 0

  constructor(path: string) {
    this.#path = path
  }

  /**
   * Returns the last known number of free bytes, or null. Starts a new statfs call in the
   * background when one is due.
   */
  sample(nowMs: number): number | null {
    if (nowMs >= this.#dueMs) {
      // Only one statfs call runs at a time, because each occupies a thread of the pool that the
      // log also needs.
      this.#dueMs = Number.POSITIVE_INFINITY
      void freeBytesAt(this.#path).then((bytes) => {
        this.#bytes = bytes
        this.#dueMs = nowMs + PAUSE_MS
      })
    }
    return this.#bytes
  }
}
