/**
 * Waits for locks, elections and runs of `once` on behalf of callers that have no library, and
 * hands them the lease. A node does that for its HTTP routes, so both kinds of caller follow one
 * protocol.
 */
import { SYSTEM_CLOCK } from './clock.ts'
import { revoke } from './kept-lease.ts'
import type { LeaseClient } from './lease-client.ts'
import { electionQueue, type LockOptions, lockQueue, waitForLock } from './locks.ts'
import { beginRun, finishRun, type OnceOptions } from './once.ts'
import type { Result } from './result-values.ts'

/**
 * The lease that is handed to the caller, who must keep it alive. It has just been granted or
 * renewed.
 */
export interface Handed {
  readonly lease: number
  readonly token: number
  /** The key whose `createRevision` equals `token` for as long as the caller is the holder. */
  readonly key: string
}

export class Delegate {
  readonly #db: LeaseClient

  constructor(db: LeaseClient) {
    this.#db = db
  }

  lock(name: string, places: number, options: LockOptions): Promise<Handed> {
    return this.#hand(lockQueue(name, places, options.caller), options)
  }

  elect(name: string, value: string, options: LockOptions): Promise<Handed> {
    return this.#hand(electionQueue(name, value), options)
  }

  async begin(key: string, options: OnceOptions): Promise<Handed | Result> {
    const begun = await beginRun(this.#db, key, { ...options, isDelegated: true }, SYSTEM_CLOCK)
    if (!('kept' in begun)) return begun
    begun.kept.lose('is handed over')
    return { lease: begun.kept.id, token: begun.token, key: begun.runner }
  }

  /** Stores the result of a `once` run and revokes its lease. It is safe to retry. */
  async finish(
    { name, lease, token, result }: Omit<Handed, 'key'> & { name: string; result: Result },
    options: Pick<OnceOptions, 'keepMs' | 'signal'>,
  ): Promise<void> {
    const run = { key: name, token, result }
    await finishRun(this.#db, run, { ...options, isDelegated: true }, SYSTEM_CLOCK)
    await revoke(this.#db, lease, { clock: SYSTEM_CLOCK })
  }

  async #hand(queue: ReturnType<typeof lockQueue>, options: LockOptions): Promise<Handed> {
    const delegated = { ...options, isDelegated: true }
    const { held, kept } = await waitForLock(this.#db, queue, delegated, SYSTEM_CLOCK)
    kept.lose('is handed over')
    return { lease: held.lease, token: held.token, key: queue.prefix + held.lease }
  }
}
