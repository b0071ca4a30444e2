/**
 * The client library and the gateway take time and chance from globals. While a world lives, these
 * globals belong to the simulated process that runs at the moment. So both run here as they are,
 * promises and timers included, and a seed still decides everything.
 */
import type { Dice } from '../../../node/testing/dice.ts'

/** A simulated process, as its code sees it. */
export interface Surroundings {
  /** performance.now() */
  steadyMs(): number
  /** Date.now() */
  dateMs(): number
  /**
   * Calls `run` in this process after this time of its steady clock. Returns a function that
   * cancels.
   */
  after(delayMs: number, run: () => void): () => void
  /** Calls `run` in this process now, or when it is thawed, or never if it has ended. */
  run(run: () => void): void
}

interface Timer {
  cancel: () => void
  /** Node's timers have these two. */
  unref(): void
  refresh(): void
}

const REAL = { setImmediate, queueMicrotask }
const TWO_TO_32 = 2 ** 32

export class VirtualGlobals {
  readonly #dice: Dice
  readonly #failed: (error: unknown) => void
  #current: Surroundings | null = null
  #restore: (() => void)[] = []
  /** Code with promises has run since `settle`. */
  isStirred = false

  /** `failed`: told of rejections that no code handles. They end a real process. */
  constructor(dice: Dice, failed: (error: unknown) => void) {
    this.#dice = dice
    this.#failed = failed
  }

  /** From here to `settle` the globals belong to this process. */
  enter(process: Surroundings): void {
    this.#current = process
    this.isStirred = true
  }

  /** Resolves when all that can happen without time has happened. */
  async settle(): Promise<void> {
    await new Promise<void>((resolve) => REAL.setImmediate(resolve))
    this.#current = null
    this.isStirred = false
  }

  install(): void {
    const dice = this.#dice
    const after = (run: () => void, delayMs = 0): Timer => {
      const owner = this.#owner
      const arm = () => owner.after(Math.max(0, delayMs), run)
      return {
        cancel: arm(),
        unref() {},
        refresh() {
          this.cancel()
          this.cancel = arm()
        },
      }
    }
    const every = (run: () => void, periodMs: number): Timer => {
      const again = () => {
        timer.cancel = after(again, periodMs).cancel
        run()
      }
      const timer = after(again, periodMs)
      return timer
    }
    const cancel = (timer: Timer | null | undefined) => timer?.cancel()
    this.#replace(globalThis, {
      setTimeout: after,
      setInterval: every,
      setImmediate: (run: () => void) => after(run),
      clearTimeout: cancel,
      clearInterval: cancel,
      queueMicrotask: (run: () => void) => {
        const owner = this.#owner
        REAL.queueMicrotask(() => owner.run(run))
      },
    })
    this.#replace(performance, { now: () => this.#owner.steadyMs() })
    this.#replace(Date, { now: () => this.#owner.dateMs() })
    this.#replace(Math, { random: () => dice.next() / TWO_TO_32 })
    // The numbers enter the names of snapshot files. With this start, seed 228650448 has the order
    // of files that it tests.
    let uuids = 1000
    this.#replace(crypto, {
      randomUUID: () => `00000000-0000-4000-8000-${(++uuids).toString(16).padStart(12, '0')}`,
      getRandomValues(values: Uint8Array | Uint32Array) {
        for (let at = 0; at < values.length; at++) values[at] = dice.next()
        return values
      },
    })
    process.on('unhandledRejection', this.#failed)
    this.#restore.push(() => process.off('unhandledRejection', this.#failed))
  }

  remove(): void {
    for (const restore of this.#restore) restore()
    this.#restore = []
    this.#current = null
  }

  get #owner(): Surroundings {
    if (this.#current === null) throw new Error('bug: no simulated process runs at the moment')
    return this.#current
  }

  #replace(target: object, values: Readonly<Record<string, unknown>>): void {
    for (const [name, value] of Object.entries(values)) {
      const before = Object.getOwnPropertyDescriptor(target, name)
      Object.defineProperty(target, name, { value, configurable: true, writable: true })
      this.#restore.push(() => {
        if (before === undefined) delete (target as Record<string, unknown>)[name]
        else Object.defineProperty(target, name, before)
      })
    }
  }
}
