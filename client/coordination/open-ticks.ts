/**
 * The ticks of a schedule with `retry` whose runs have not ended. Taking a tick also puts the key
 * `schedule/NAME/open/TIME`, which holds the time of the tick before. Any process may run an open
 * tick, under a lock that has the name of that key, and deletes the key afterwards.
 */
import { RaftError } from '../../protocol/errors.ts'
import { decodeUtf8, type Step } from '../../protocol/kv/transaction.ts'
import { CLEAN_UP } from '../connection/call.ts'
import type { Clock } from './clock.ts'
import type { LeaseClient } from './lease-client.ts'
import { withPermit } from './locks.ts'
import { retried } from './retry.ts'
import { keysOfSchedule, type ScheduleClient, stampAt } from './schedule-keys.ts'

interface Times {
  readonly at: Date
  readonly previous: Date
}

export type OpenTicksClient = LeaseClient & ScheduleClient

const LISTED_MAX = 100

export class OpenTicks {
  readonly #db: OpenTicksClient
  readonly #prefix: string
  readonly #clock: Clock
  readonly #signal: AbortSignal
  readonly #tried = new Set<number>()

  constructor(db: OpenTicksClient, name: string, clock: Clock, signal: AbortSignal) {
    this.#db = db
    this.#prefix = keysOfSchedule(name).open
    this.#clock = clock
    this.#signal = signal
  }

  stepFor({ at, previous }: Times): Step {
    return ['put', this.#prefix + at.toISOString(), previous.toISOString()]
  }

  /** Returns the oldest open tick that this process has not tried since its last `forget`. */
  async next(): Promise<(Times & { readonly token: number }) | null> {
    const options = { limit: LISTED_MAX, signal: this.#signal }
    for (const { key, value, revision } of (await this.#db.listBytes(this.#prefix, options))
      .items) {
      const at = new Date(decodeUtf8(key).slice(this.#prefix.length))
      if (Number.isNaN(+at) || this.#tried.has(+at)) continue
      return { at, previous: new Date(decodeUtf8(value)), token: revision }
    }
    return null
  }

  forget(): void {
    this.#tried.clear()
  }

  /**
   * Runs `work` unless another process runs the tick, or has done so. A throw closes the tick too,
   * except after the signal has aborted, which may be its cause.
   */
  async run({ at }: Times, work: () => unknown): Promise<void> {
    const db = this.#db
    const clock = this.#clock
    const signal = this.#signal
    const key = this.#prefix + at.toISOString()
    const errors: unknown[] = []
    const runIfOpen = async (): Promise<void> => {
      if ((await stampAt(db, key, signal)).revision === 0) return
      try {
        await work()
      } catch (error) {
        errors.push(error)
        if (signal.aborted) return
      }
      const close = () => db.txn({ do: [['delete', key]] }, { [CLEAN_UP]: true })
      await retried(close, { clock, signal: db.ended })
    }
    this.#tried.add(+at)
    const lock = { name: key, places: 1 }
    await withPermit(db, lock, runIfOpen, { waitMs: 0, signal }, clock).catch((error) => {
      // The lock is taken, or the cluster has failed. Unless it is closed, the tick is tried again.
      if (!(error instanceof RaftError) || error.code === 'unauthorised') throw error
    })
    if (errors.length > 0) throw errors[0]
  }
}
