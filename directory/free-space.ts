/** The room that is left on a disk. It must never make the node wait: the disk may hang. */
import { freeBytesAt } from './node-disk.ts'

const PAUSE_MS = 5000

export class FreeSpace {
  readonly #path: string
  #bytes: number | null = null
  #dueMs = 0

  constructor(path: string) {
    this.#path = path
  }

  /** The last answer of the system, or null. Asks again in the background when that is due. */
  sample(nowMs: number): number | null {
    if (nowMs >= this.#dueMs) {
      // One question at a time: each holds a thread that the log needs too.
      this.#dueMs = Number.POSITIVE_INFINITY
      void freeBytesAt(this.#path).then((bytes) => {
        this.#bytes = bytes
        this.#dueMs = nowMs + PAUSE_MS
      })
    }
    return this.#bytes
  }
}
