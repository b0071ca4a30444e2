/**
 * The two steps in which a client closes. At once its signals abort and the program's calls fail.
 * The connection then stays for a moment, and is used only for the clean-up of locks, elections and
 * `once`: withdrawn claims, released leases, and results of functions that have just ended.
 */

/** After this time the connection ends, and what was not released expires by its TTL. */
const CLEAN_UP_MS_MAX = 1_000

export class Closing {
  readonly #closed = new AbortController()
  readonly #ended = new AbortController()
  #pending = 0
  #timer: ReturnType<typeof setTimeout> | undefined

  /** Aborts at `close`. */
  get closed(): AbortSignal {
    return this.#closed.signal
  }

  /** Aborts when the clean-up is done or its time is up, and the connection must end. */
  get ended(): AbortSignal {
    return this.#ended.signal
  }

  /**
   * Delays `ended` until this work has settled, within the time limit. Returns a promise of the
   * same result.
   */
  async waitFor<T>(work: Promise<T>): Promise<T> {
    this.#pending++
    try {
      return await work
    } finally {
      this.#pending--
      // The check is deferred, because one step of a clean-up starts the next a few microtasks
      // later.
      if (this.#pending === 0 && this.closed.aborted) setTimeout(() => this.#endIfDone())
    }
  }

  /** Idempotent. Without anything to clean up, `ended` has aborted when this returns. */
  close(reason: unknown): void {
    if (this.closed.aborted) return
    this.#closed.abort(reason)
    this.#timer = setTimeout(() => this.#end(), CLEAN_UP_MS_MAX)
    this.#endIfDone()
  }

  #endIfDone(): void {
    if (this.#pending === 0) this.#end()
  }

  #end(): void {
    clearTimeout(this.#timer)
    this.#ended.abort(this.closed.reason)
  }
}
