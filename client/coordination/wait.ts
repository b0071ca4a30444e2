/** The wait for a lock, an election or a run of `once`. Only `waitMs`, the caller's signal and `close()` end it. */
import { RaftError } from '../../protocol/errors.ts'
import { linkedSignal, NOT_NEEDED, onAbort } from '../signals.ts'
import type { Clock } from './clock.ts'
import type { LeaseClient } from './lease-client.ts'
import { aborted, retried } from './retry.ts'

/** However short `waitMs` is, a free lock is had if the cluster answers within this time. */
const ANSWER_MS_MIN = 500
/** For `waitMs: 0`, which asks once. A failover must not look like a lock that is taken. */
const ASK_ONCE_MS = 3_000
/** Less than a timer takes. */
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

  /** `what` is the subject of the error `timeout`, such as `lock/billing`. */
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

  /** The cluster has said that another caller is first. Throws when there is no time left to wait for that one. */
  blocked(): void {
    this.#isBlocked = true
    this.#failure = null
    if (this.#isOverdue) this.#timeOut()
    if (this.signal.aborted) throw aborted(this.signal)
  }

  /** `signal` ends it instead of the wait's own, and must be linked to that. */
  retried<T>(attempt: () => Promise<T>, signal = this.signal): Promise<T> {
    const onFailure = (error: RaftError): void => {
      this.#failure = error
    }
    return retried(attempt, { clock: this.clock, signal, onFailure })
  }

  /** For a call that the signal does not end. It goes on, and `late` gets its result. */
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
    const message = isTaken ? `${what} is taken` : `${what} could not be had: ${why}`
    return new RaftError({ code: 'timeout', message, retriable: true, maybeApplied: false, cause })
  }
}
