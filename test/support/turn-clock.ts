/**
 * A fake clock for tests that have real sockets and short timeouts, with both ends in one process.
 * It counts turns of the event loop, and never runs faster than real time. Computing takes no time
 * on it, nor does a stall of the process, so a timeout allows the same work on any machine.
 *
 * `Date.now()` and Node's internal timers stay real. The clock does not wait for other threads or
 * processes.
 */
import * as real from 'node:timers'
import { setImmediate as turn } from 'node:timers/promises'

const STEP_MS = 5
/** These turns follow each timer, so that what it sent is answered before the next one fires. */
const TURNS = 8
const DELAY_MS_MAX = 2 ** 31 - 1

const pending = new Set<Timer>()
let nowMs = 0
let stepper: NodeJS.Timeout

class Timer {
  dueMs = 0
  #hasRef = true
  #isCleared = false
  readonly #run: () => void
  readonly #delayMs: number
  readonly #repeats: boolean

  constructor(run: () => void, delayMs: number, repeats: boolean) {
    this.#run = run
    this.#delayMs = delayMs >= 1 && delayMs <= DELAY_MS_MAX ? delayMs : 1
    this.#repeats = repeats
    this.refresh()
  }

  fire(): void {
    pending.delete(this)
    if (this.#repeats) this.refresh()
    this.#run()
  }

  refresh(): this {
    this.dueMs = nowMs + this.#delayMs
    if (!this.#isCleared) pending.add(this)
    stepper.ref()
    return this
  }

  close(): void {
    this.#isCleared = true
    pending.delete(this)
  }

  hasRef(): boolean {
    return this.#hasRef
  }

  ref(): this {
    this.#hasRef = true
    stepper.ref()
    return this
  }

  unref(): this {
    this.#hasRef = false
    return this
  }
}

function earliest(): Timer | undefined {
  let first: Timer | undefined
  for (const timer of pending) if (first === undefined || timer.dueMs < first.dueMs) first = timer
  return first
}

async function step(): Promise<void> {
  const endMs = nowMs + STEP_MS
  for (let next = earliest(); next !== undefined && next.dueMs <= endMs; next = earliest()) {
    nowMs = next.dueMs
    next.fire()
    for (let left = TURNS; left > 0; left--) await turn()
  }
  nowMs = endMs
  stepper = real.setTimeout(step, STEP_MS)
  if (![...pending].some((timer) => timer.hasRef())) stepper.unref()
}

/** Replaces the global timers and `performance.now()` for the rest of the process. */
export function useTurnClock(): void {
  const starter =
    (repeats: boolean) =>
    (run: (...args: unknown[]) => void, delayMs = 1, ...args: unknown[]): Timer =>
      new Timer(() => run(...args), delayMs, repeats)
  const clear = (timer?: Timer | NodeJS.Timeout | null): void => void timer?.close()
  nowMs = Math.ceil(performance.now())
  stepper = real.setTimeout(step, STEP_MS)
  performance.now = () => nowMs
  Object.assign(globalThis, {
    setTimeout: starter(false),
    setInterval: starter(true),
    clearTimeout: clear,
    clearInterval: clear,
  })
}
