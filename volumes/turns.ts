/** Lets long blocking work give way to the renewals of the lease and to forwarded connections. */
import { setImmediate as nextTurn } from 'node:timers/promises'

const TURN_MS = 10

export class Turns {
  readonly #signal: AbortSignal
  #startMs = performance.now()

  constructor(signal: AbortSignal) {
    this.#signal = signal
  }

  get isDue(): boolean {
    return performance.now() - this.#startMs > TURN_MS
  }

  /** Rejects if the signal has aborted. */
  async next(): Promise<void> {
    await nextTurn()
    this.#signal.throwIfAborted()
    this.#startMs = performance.now()
  }
}
