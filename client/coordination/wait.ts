/**
 * The wait for a lock, an election or a run of `once`. Only `waitMs`, the signal, `close()` or a
 * permanent error makes it fail.
 */

import { RaftError } from '../../protocol/errors.ts'
import { aborted } from '../retry.ts'
import { linkedSignal, NOT_NEEDED, onAbort } from '../signals.ts'
import type { Clock } from './clock.ts'
import type { LeaseClient } from './lease-client.ts'
import { retried } from './retry.ts'

/**
 * The minimum time that the cluster gets to answer, so that even a very short `waitMs` can acquire
 * a free lock.
 */
const ANSWER_MS_MIN = 500
/**
 * The time that the cluster gets to answer with `waitMs: 0`. It covers a failover, which must not
 * look like a lock that is taken.
 */
const ASK_ONCE_MS = 3_000
/** Long waits are split into steps of this length, which is below the limit of setTimeout. */
const STEP_MS_MAX = 24 * 60 * 60 * 1000

export interface WaitOptions {
  readonly waitMs?: number | undefined
  readonly signal?: AbortSignal | undefined
}

export class Wait {
  readonly clock: Clock
  readonly #end: AbortController
  #isOverdue = false
  #isTimedOut = false
  #isBlocked = false
  #failure: RaftError | null = null

  /**
   * Runs `run` with a new Wait. `what` names the awaited thing in the `timeout` error, such as
   * `lock/billing`.
   */
  static async during<T>(
    { db, clock, what }: { db: LeaseClient; clock: Clock; what: string },
    { waitMs, signal }: WaitOptions,
    run: (wait: Wait) => Promise<T>,
  ): Promise<T> {
    const wait = new Wait(clock, linkedSignal(signal, db.closed))
    if (waitMs !== undefined) void wait.#time(waitMs > 0 ? waitMs : 0)
    try {
      return await run(wait)
    } catch (error) {
      throw wait.#isTimedOut ? wait.#timeout(what) : error
    } finally {
      wait.#end.abort(NOT_NEEDED)
    }
  }

  private constructor(clock: Clock, end: AbortController) {
    this.clock = clock
    this.#end = end
  }

  get signal(): AbortSignal {
    return this.#end.signal
  }

  /**
   * Records that another caller is ahead in the queue. Throws when `waitMs` has passed or the wait
   * was aborted.
   */
  blocked(): void {
    this.#isBlocked = true
    this.#failure = null
    if (this.#isOverdue) this.#timeOut()
    if (this.signal.aborted) throw aborted(this.signal)
  }

  /** Retries `attempt` until the wait ends. A custom `signal` must be linked to the wait's own. */
  retried<T>(attempt: () => Promise<T>, signal = this.signal): Promise<T> {
    const onFailure = (error: RaftError): void => {
      this.#failure = error
    }
    return retried(attempt, { clock: this.clock, signal, onFailure })
  }

  /**
   * Awaits a call that cannot be aborted. If the wait ends first, this rejects, the call goes on,
   * and `late` gets its result.
   */
  race<T>(call: Promise<T>, late: (result: T) => void = () => {}): Promise<T> {
    return new Promise((resolve, reject) => {
      const cancel = onAbort(this.signal, () => reject(aborted(this.signal)))
      const settle = (result: T): void => (this.signal.aborted ? late(result) : resolve(result))
      call.then(settle, reject).finally(cancel)
    })
  }

  async #time(waitMs: number): Promise<void> {
    for (let leftMs = waitMs; leftMs > 0 && !this.signal.aborted; leftMs -= STEP_MS_MAX) {
      await this.clock.wait(Math.min(leftMs, STEP_MS_MAX), this.signal)
    }
    this.#isOverdue = true
    const graceMs = waitMs === 0 ? ASK_ONCE_MS : ANSWER_MS_MIN - waitMs
    if (!this.#isBlocked && graceMs > 0) await this.clock.wait(graceMs, this.signal)
    this.#timeOut()
  }

  #timeOut(): void {
    if (this.signal.aborted) return
    this.#isTimedOut = true
    this.#end.abort(NOT_NEEDED)
  }

  #timeout(what: string): RaftError {
    const cause = this.#failure ?? undefined
    const why = cause?.message ?? 'the cluster did not answer in time'
    const isTaken = this.#isBlocked && cause === undefined
    const message = isTaken ? `${what} is taken` : `${what} could not be acquired: ${why}`
    return new RaftError({ code: 'timeout', message, retriable: true, maybeApplied: false, cause })
  }
}
