/**
 * Limits the CPU time that topic proofs cost, with a token bucket. A proof that the caller knows
 * the topic is a key exchange. It takes almost a millisecond, and any machine that reaches the port
 * can ask for one. Exchanges beyond the rate wait. Noise has proved the caller's key by then, so a
 * member never waits behind strangers.
 */
import type { Clock } from '../clock.ts'

/** This rate takes at most a sixth of one core. */
const EXCHANGES_PER_SECOND = 200
/** The burst size: all clients of a node that has just died may connect at once. */
const EXCHANGES_AT_ONCE = 200

export class HandshakeLimit {
  readonly #clock: Clock
  /** Exchanges that may start now. */
  #left = EXCHANGES_AT_ONCE
  #countedMs: number
  /**
   * Two FIFO queues of waiting exchanges. The link table bounds how many strangers can wait here.
   */
  readonly #members = new Set<() => void>()
  readonly #strangers = new Set<() => void>()
  #cancelTimer: (() => void) | null = null

  constructor(clock: Clock) {
    this.#clock = clock
    this.#countedMs = clock.nowMs()
  }

  /**
   * Runs `exchange` at once, or queues it until the rate allows it. Members go first. The returned
   * function removes it from the queue.
   */
  take(exchange: () => void, isMember = false): () => void {
    this.#count()
    const ahead = this.#members.size + (isMember ? 0 : this.#strangers.size)
    if (ahead === 0 && this.#left >= 1) {
      this.#left--
      exchange()
      return () => {}
    }
    const waiting = isMember ? this.#members : this.#strangers
    waiting.add(exchange)
    this.#schedule()
    return () => waiting.delete(exchange)
  }

  #count(): void {
    const nowMs = this.#clock.nowMs()
    const earned = ((nowMs - this.#countedMs) * EXCHANGES_PER_SECOND) / 1000
    this.#left = Math.min(EXCHANGES_AT_ONCE, this.#left + earned)
    this.#countedMs = nowMs
  }

  #schedule(): void {
    if (this.#cancelTimer !== null || this.#members.size + this.#strangers.size === 0) return
    this.#cancelTimer = this.#clock.later(1000 / EXCHANGES_PER_SECOND, () => {
      this.#cancelTimer = null
      this.#count()
      this.#run(this.#members)
      this.#run(this.#strangers)
      this.#schedule()
    })
  }

  #run(waiting: Set<() => void>): void {
    for (const exchange of waiting) {
      if (this.#left < 1) return
      waiting.delete(exchange)
      this.#left--
      exchange()
    }
  }
}
