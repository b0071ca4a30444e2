/**
 * One request of a front end while it is under way: what it waits for, and its account in the read
 * budget (read-scheduler.ts). It waits for one thing at a time, and each wait rejects with a
 * Refusal when the call is given up.
 */
import type { Ask, Effect, ServiceAnswer } from '../../service.ts'
import type { Reader, ReadScheduler } from './read-scheduler.ts'
import { errorBody, Refusal, refuse } from './refusal.ts'
import type { User } from './users/user-service.ts'

const CROWDED = 'too many reads are queued on this node; try again later'
/** Data up to this size is converted at once. Larger data waits for the read budget. */
const BRIEF_BYTES_MAX = 2048
const GONE = 'the client has gone'

export interface CallOptions {
  readonly user?: User | undefined
  readonly isAdmin?: boolean
  readonly address?: string | undefined
  /** Ends the connection of a client that does not take its answers. */
  readonly cutOff: () => void
  /**
   * A read-budget account shared by the calls of one connection. `Call.end` leaves it open, and a
   * call that uses it cannot use `inSlices`.
   */
  readonly reader?: Reader
  /**
   * The idempotency key as the client sent it. A write validates it, and runs once however often it
   * is sent with this key.
   */
  readonly idempotencyKey?: string | undefined
  /**
   * Wraps a request to the state machine in a tracing span. `effect` says whether it reads or
   * writes.
   */
  readonly traced?: ((effect: Effect, ask: Ask) => Ask) | undefined
}

export class Call {
  /**
   * The named user whose grants limit the call. It is undefined for a caller with a role on all
   * keys, and before the caller is known.
   */
  user: User | undefined
  isAdmin: boolean
  /** The client's address, for log messages. */
  readonly address: string | undefined
  #expired: Refusal | null = null
  #isOpenEnded = false
  /**
   * The call's account in the read budget. The front end reports to it the answer bytes that it
   * queues, and those that have left the process.
   */
  readonly reader: Reader
  readonly idempotencyKey: string | undefined
  readonly #traced: CallOptions['traced']
  readonly #ownsReader: boolean
  #isOver = false
  #ended: ((refusal: Refusal) => void) | null = null
  /** Ends what the call waits for, with this error. */
  #abandon: ((refusal: Refusal) => void) | null = null

  constructor(
    reads: ReadScheduler,
    { cutOff, reader, idempotencyKey, traced, user, isAdmin = false, address }: CallOptions,
  ) {
    this.user = user
    this.isAdmin = isAdmin
    this.address = address
    this.reader = reader ?? reads.open(cutOff)
    this.#ownsReader = reader === undefined
    this.idempotencyKey = idempotencyKey
    this.#traced = traced
  }

  /** Whether the call was answered, or its client has gone. */
  get isOver(): boolean {
    return this.#isOver
  }

  /** Marks the call as answered, after which no further wait can begin. */
  answered(): void {
    this.#isOver = true
  }

  /** Rejects the current wait with `refusal`. Returns false when the call is not waiting. */
  abandon(refusal: Refusal): boolean {
    if (this.#abandon === null) return false
    this.#abandon(refusal)
    return true
  }

  /**
   * Declares that the call may wait without a time limit, as for a lock. Such a call ends when its
   * credentials expire.
   */
  becomeOpenEnded(): void {
    this.#isOpenEnded = true
  }

  /**
   * Records that the caller's credentials have expired. This aborts only an open-ended call
   * (`becomeOpenEnded`); any other still finishes.
   */
  expire(refusal: Refusal): void {
    this.#expired = refusal
    if (this.#isOpenEnded) this.abandon(refusal)
  }

  /**
   * Ends the call once its answer has left or its client has gone. It must be called for every
   * call.
   */
  end(): void {
    this.#isOver = true
    if (this.#ownsReader) this.reader.end()
    this.#abandon?.(refuse('closing', GONE))
    this.#ended?.(refuse('closing', GONE))
  }

  /**
   * Sets the one listener for the end of the call. If the call is over already, the listener is
   * called at once.
   */
  onEnd(ended: ((refusal: Refusal) => void) | null): void {
    this.#ended = ended
    if (this.#isOver) ended?.(refuse('closing', GONE))
  }

  /**
   * Sends a request with `start`, and waits for its answer. If the client goes or the node closes,
   * it cancels the request and rejects.
   */
  ask<T>(effect: Effect, start: (answer: (answer: T) => void) => () => void): Promise<T> {
    return this.wait((resolve, _reject, onAbandon) => {
      const cancel = start(resolve)
      onAbandon(cancel)
    }, effect === 'write')
  }

  /** Works like `ask` for a request to the state machine, and traces it if tracing is on. */
  askMachine(effect: Effect, ask: Ask): Promise<ServiceAnswer> {
    return this.ask(effect, this.#traced?.(effect, ask) ?? ask)
  }

  /**
   * Calls `read` when the read budget allows, and charges `sizeOf` its answer. If the answer does
   * not fit, `read` is called again later. With the effect `write`, a refusal says `maybeApplied`.
   */
  whenRoom<T>(effect: Effect, read: () => T, sizeOf: (answer: T) => number): T | Promise<T> {
    if (this.#isOver || !this.reader.isFree) return this.#waitForRoom(effect, read, sizeOf)
    return this.reader.runNow(read, sizeOf)
  }

  #waitForRoom<T>(effect: Effect, read: () => T, sizeOf: (answer: T) => number): Promise<T> {
    const maybeApplied = effect === 'write'
    return this.wait((resolve, reject) => {
      const isTaken = this.reader.ask(0, (bytesMax) => {
        try {
          const answer = read()
          const bytes = sizeOf(answer)
          if (bytes > bytesMax) return null
          resolve(answer)
          return bytes
        } catch (error) {
          reject(error)
          return 0
        }
      })
      if (!isTaken) reject(new Refusal(errorBody('overloaded', CROWDED, maybeApplied)))
    }, maybeApplied)
  }

  /**
   * Runs `work` in the read budget, over several turns if needed. `work` yields the byte count of
   * each short slice (read-scheduler.ts).
   */
  inSlices(work: Generator<number, void>): Promise<void> {
    return this.wait((resolve, reject, onAbandon) => {
      function* guarded(): Generator<number, void> {
        try {
          resolve(yield* work)
        } catch (error) {
          reject(error)
        }
      }
      const slices = guarded()
      onAbandon(() => slices.return())
      this.reader.askInSlices(slices)
    }, false)
  }

  /**
   * Waits in the queue that the large requests of all clients share. A request is large from
   * BULK_BYTES_MIN on.
   */
  bulkTurn(sizeBytes: number): Promise<void> {
    return this.wait((resolve) => this.reader.queueBulk(sizeBytes, resolve), false)
  }

  /**
   * Runs `work`, a conversion of `sizeBytes` from or to the front end's format: at once if that is
   * small, and otherwise in the read budget.
   */
  convert<T>(effect: Effect, sizeBytes: number, work: () => T): T | Promise<T> {
    if (sizeBytes <= BRIEF_BYTES_MAX) return work()
    return this.whenRoom(effect, work, () => sizeBytes)
  }

  /**
   * Waits until `start` resolves or rejects. If the call is abandoned first, the refusal carries
   * `maybeApplied`.
   */
  wait<T>(
    start: (
      resolve: (value: T) => void,
      reject: (error: unknown) => void,
      onAbandon: (release: () => void) => void,
    ) => void,
    maybeApplied: boolean,
  ): Promise<T> {
    if (this.#isOver) throw refuse('closing', GONE)
    if (this.#expired !== null && this.#isOpenEnded) throw this.#expired
    return new Promise((resolve, reject) => {
      let release = (): void => {}
      let settled = false
      const settle = (): boolean => {
        if (settled) return false
        settled = true
        this.#abandon = null
        return true
      }
      this.#abandon = (refusal) => {
        if (!settle()) return
        release()
        reject(new Refusal({ ...refusal.body, maybeApplied }))
      }
      start(
        (value) => settle() && resolve(value),
        (error) => settle() && reject(error),
        (given) => {
          release = given
        },
      )
    })
  }
}
