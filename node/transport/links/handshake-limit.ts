/**
 * Limits the processor time that topic proofs cost. An exchange takes almost a millisecond, and every machine that reaches the port can ask
 * for one. Beyond a number in each second they wait. Noise has proved the caller's key by then, so a member never waits behind
 * strangers.
 */
import type { Clock } from '../clock.ts'

/** At most a sixth of one core. */
const EXCHANGES_PER_SECOND = 200
/** All clients of a node that has just died may come at once. */
const EXCHANGES_AT_ONCE = 200

export class HandshakeLimit {
  readonly #clock: Clock
  /** Exchanges that may start now. */
  #left = EXCHANGES_AT_ONCE
  #countedMs: number
  /** Each in the order in which they came. The link table bounds how many strangers can wait here. */
  readonly #members = new Set<() => void>()
  readonly #strangers = new Set<() => void>()
  #cancelTimer: (() => void) | null = null

  constructor(clock: Clock) {
    this.#clock = clock
    this.#countedMs = clock.nowMs()
  }

  /** Runs `exchange` at once or when its turn has come: members go first. The returned function gives the turn up. */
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
