/**
 * Queues uploads on a machine that has too little memory to hold a chunk for each. TCP's flow
 * control keeps the data of a waiting upload in its client.
 */
import { ObjectError } from '../errors.ts'
import type { Host } from '../host.ts'

/** The waiting transfers are refused if no running one ends for this long. */
const STALL_MS_MAX = 120_000
/**
 * Each user and app may run this share of the limit on concurrent transfers, even if others have
 * reached that limit.
 */
const OWN_SHARE = 1 / 8

interface Transfer {
  readonly owner: string
  readonly start: () => void
  readonly fail: (error: unknown) => void
}

export class TransferQueue {
  readonly #host: Pick<Host, 'nowMs' | 'sleep'>
  readonly #runningMax: number
  readonly #running = new Set<Transfer>()
  readonly #waiting = new Set<Transfer>()
  #dueMs = 0
  #isWatching = false

  constructor(host: Pick<Host, 'nowMs' | 'sleep'>, runningMax: number) {
    this.#host = host
    this.#runningMax = runningMax
  }

  /** Resolves with the function that ends the transfer, or rejects with `SlowDown`. */
  enter(owner: string): Promise<() => void> {
    return new Promise((resolve, fail) => {
      const transfer: Transfer = { owner, fail, start: () => resolve(() => this.#end(transfer)) }
      if (this.#tryStart(transfer)) return
      if (this.#waiting.add(transfer).size === 1) this.#dueMs = this.#host.nowMs() + STALL_MS_MAX
      if (!this.#isWatching) void this.#watch()
    })
  }

  #tryStart(transfer: Transfer): boolean {
    if (this.#running.size >= this.#runningMax) {
      const own = [...this.#running].filter(({ owner }) => owner === transfer.owner)
      if (own.length >= OWN_SHARE * this.#runningMax) return false
    }
    this.#running.add(transfer)
    transfer.start()
    return true
  }

  #end(transfer: Transfer): void {
    this.#running.delete(transfer)
    for (const next of this.#waiting) {
      if (!this.#tryStart(next)) continue
      this.#waiting.delete(next)
      this.#dueMs = this.#host.nowMs() + STALL_MS_MAX
    }
  }

  async #watch(): Promise<void> {
    const host = this.#host
    let reason: unknown = new ObjectError(
      'SlowDown',
      `this node has memory for ${this.#runningMax} uploads at a time, and none has ended for ${STALL_MS_MAX / 1000} s; try again, or use another node`,
    )
    this.#isWatching = true
    try {
      while (host.nowMs() < this.#dueMs) await host.sleep(this.#dueMs - host.nowMs())
    } catch (stopped) {
      reason = stopped
    }
    this.#isWatching = false
    for (const transfer of this.#waiting) transfer.fail(reason)
    this.#waiting.clear()
  }
}
