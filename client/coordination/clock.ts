/** The clock of locks, `once` and schedules. */
import { onAbort } from '../signals.ts'

/** The longest delay that setTimeout accepts. */
const WAIT_MS_MAX = 2 ** 31 - 1

/** An interface, so that tests can simulate time. */
export interface Clock {
  /** Returns the wall clock in milliseconds since the Unix epoch. */
  now(): number
  /** Starts a stopwatch. The returned function gives the milliseconds since then. */
  measure(): () => number
  /** Waits `ms`, but at most WAIT_MS_MAX. Ends early, without an error, when the signal aborts. */
  wait(ms: number, signal?: AbortSignal): Promise<void>
}

export const SYSTEM_CLOCK: Clock = {
  now: () => Date.now(),
  measure() {
    const startMs = performance.now()
    const startDateMs = Date.now()
    // On Linux the monotonic clock stops while the machine is suspended. The wall clock does not,
    // but it may be set back.
    return () => Math.max(performance.now() - startMs, Date.now() - startDateMs)
  },
  wait(ms, signal) {
    return new Promise((resolve) => {
      if (signal?.aborted) return resolve()
      const end = () => {
        clearTimeout(timer)
        cancel()
        resolve()
      }
      const timer = setTimeout(end, Math.min(ms, WAIT_MS_MAX))
      const cancel = onAbort(signal, end)
    })
  },
}
