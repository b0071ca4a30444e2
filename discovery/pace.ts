/**
 * Paces the searches of a discovery source: a short interval while nodes are missing, and
 * exponential back-off once all are linked. One loop awaits it; it never calls back.
 */

export interface PaceOptions {
  readonly eagerMs: number
  /**
   * After this many short waits the source backs off although nodes are missing. Default: never.
   */
  readonly eagerWaitsMax?: number
  /** The first wait once all nodes are linked. Each further wait doubles, up to `quietMsMax`. */
  readonly quietMsMin: number
  readonly quietMsMax: number
}

export class Pace {
  readonly #options: PaceOptions
  #eager = true
  #eagerWaits = 0
  #quietMs: number
  #closed = false
  /** Set when `wake` was called outside a `wait`. The next `wait` then returns at once. */
  #woken = false
  #isPausing = false
  #timer: ReturnType<typeof setTimeout> | undefined
  #resolve: (() => void) | null = null

  constructor(options: PaceOptions) {
    this.#options = options
    this.#quietMs = options.quietMsMin
  }

  get closed(): boolean {
    return this.#closed
  }

  /** Whether nodes are missing, but the short waits are used up. */
  get hasBackedOff(): boolean {
    return (
      this.#eager && this.#eagerWaits > (this.#options.eagerWaitsMax ?? Number.POSITIVE_INFINITY)
    )
  }

  /** Renews the short waits, because a search may now find what earlier ones did not. */
  renew(): void {
    this.#eagerWaits = 0
    if (this.#eager) this.#quietMs = this.#options.quietMsMin
  }

  /** Unless nodes are missing, jumps to the longest wait between searches. */
  relax(): void {
    if (!this.#eager) this.#quietMs = this.#options.quietMsMax
  }

  eager(wanted: boolean): void {
    if (wanted === this.#eager) return
    this.#eager = wanted
    this.#quietMs = this.#options.quietMsMin
    this.renew()
    if (wanted) this.wake()
  }

  /** Ends the present wait, or the next one when there is none. */
  wake(): void {
    if (this.#resolve === null || this.#isPausing) this.#woken = true
    else this.#finish()
  }

  /**
   * Waits until the next search is due. Only one caller may wait at a time. After `close` it
   * returns at once.
   */
  wait(): Promise<void> {
    if (this.#closed || this.#woken) {
      this.#woken = false
      return Promise.resolve()
    }
    return this.#sleep(this.#nextMs())
  }

  /** A fixed pause that only `close` cuts short. */
  async pause(ms: number): Promise<void> {
    if (this.#closed) return
    this.#isPausing = true
    await this.#sleep(ms)
    this.#isPausing = false
  }

  close(): void {
    this.#closed = true
    this.#finish()
  }

  #nextMs(): number {
    this.#eagerWaits++
    if (this.#eager && !this.hasBackedOff) return this.#options.eagerMs
    const ms = this.#quietMs
    this.#quietMs = Math.min(ms * 2, this.#options.quietMsMax)
    // Nodes that were started together would always ask at the same moment. Jitter spreads them.
    return ms * (0.75 + Math.random() * 0.5)
  }

  #sleep(ms: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#resolve = resolve
    this.#timer = setTimeout(() => this.#finish(), ms)
    return promise
  }

  #finish(): void {
    clearTimeout(this.#timer)
    const resolve = this.#resolve
    this.#resolve = null
    resolve?.()
  }
}
