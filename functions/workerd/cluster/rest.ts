/**
 * Stops the instances of an idle stateful function, without failing a call. An instance may own
 * objects that the others use, so all stop together:
 *
 *   awake -> quiet    it has had no work for long, runs no object, and no Durable Object's
 *                     alarm (its stored timer) is due soon
 *   quiet -> awake    work arrives, or another instance starts. Both wait for this step
 *   quiet -> asleep   all are quiet. Each host then kills its instance
 *
 * Each step is a compare-and-swap of the instance's key in the registry (registry.ts), so only one
 * of the last two can succeed.
 *
 * A function is *stateful* if it keeps data in its bucket, as with Durable Objects or D1. An
 * *object* here is a Durable Object, as D1 databases, queues and Workflows are too.
 */
import { type Instance, STAGES } from './registry.ts'

export interface RestParts {
  /** Returns false if the instance's key has changed. */
  readonly announce: (rest: 'quiet' | undefined) => Promise<boolean>
  readonly putAllToSleep: () => Promise<void>
  /** Whether the instance has work that the host does not see. */
  readonly isBusy: () => Promise<boolean>
  readonly stop: () => void
}

export class Rest {
  /** While it is true, the instance must get no work. */
  isQuiet = false
  readonly #parts: RestParts
  #isStopped = false
  #last: Promise<void> = Promise.resolve()

  constructor(parts: RestParts) {
    this.#parts = parts
  }

  /**
   * Makes or keeps the instance quiet if it has no work, and otherwise wakes it. `isIdle` tells
   * whether the host has given it no work.
   */
  async examine(isIdle: () => boolean): Promise<void> {
    if (await this.#parts.isBusy().catch(() => true)) return this.rouse()
    return this.#inTurn(async () => {
      if (this.isQuiet || !isIdle()) return
      this.isQuiet = true
      // If the write may have been applied, the instance must count as quiet. `rouse` finds out.
      await this.#parts.announce('quiet').catch(({ maybeApplied }) => {
        this.isQuiet = maybeApplied !== false
      })
    })
  }

  /** Resolves when the instance is awake, or has been stopped. */
  rouse(): Promise<void> {
    return this.#inTurn(async () => {
      if (!this.isQuiet || this.#isStopped) return
      this.#isStopped = !(await this.#parts.announce(undefined).catch(() => false))
      if (this.#isStopped) this.#parts.stop()
      else this.isQuiet = false
    })
  }

  /** Call it with the function's instances whenever they may have changed. */
  follow(all: readonly Instance[]): void {
    if (!this.isQuiet) return
    if (all.every(({ rest }) => rest === 'quiet')) this.#parts.putAllToSleep().catch(() => {})
    else if (all.some(({ rest, stage }) => rest === 'asleep' || stage === STAGES.starting))
      void this.rouse()
  }

  #inTurn(step: () => Promise<void>): Promise<void> {
    this.#last = this.#last.then(step)
    return this.#last
  }
}
