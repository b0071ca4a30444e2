/**
 * Spreads the bulk work of many connections over event-loop turns, in the order of its arrival. A
 * limit for each connection would not do, because the limits add up.
 */
import { TurnBudget } from './turn-budget.ts'

/** No work counts as less than this, which also bounds the length of the queue. */
const WORK_BYTES_MIN = 1024
/**
 * Beyond this backlog the oldest work runs at once. The queue thus needs no backpressure, and
 * overload reaches the limits that refuse requests.
 */
const WAITING_BYTES_MAX = 32 * 1024 * 1024

export class TurnQueue {
  readonly #budget = new TurnBudget(() => this.#serve())
  readonly #waiting: { readonly bytes: number; readonly work: () => void }[] = []
  #waitingBytes = 0

  /**
   * Calls `work`, which handles this many bytes: at once if this turn's budget is not spent, and
   * otherwise later. It must not throw.
   */
  run(sizeBytes: number, work: () => void): void {
    const bytes = Math.max(WORK_BYTES_MIN, sizeBytes)
    this.#waiting.push({ bytes, work })
    this.#waitingBytes += bytes
    this.#serve()
  }

  /** Resolves when the caller may handle this many bytes. */
  wait(bytes: number): Promise<void> {
    return new Promise((resolve) => this.run(bytes, resolve))
  }

  #serve(): void {
    while (!this.#budget.isSpent || this.#waitingBytes > WAITING_BYTES_MAX) {
      const next = this.#waiting.shift()
      if (next === undefined) return
      this.#waitingBytes -= next.bytes
      this.#budget.spend(next.bytes)
      next.work()
    }
  }
}
