/** Time, as locks, `once` and schedules see it. */
import { onAbort } from '../signals.ts'

/** Timers take no more. */
const WAIT_MS_MAX = 2 ** 31 - 1

/** Tests have a simulated one. */
export interface Clock {
  /** The time of day. */
  now(): number
  /** Starts to measure. The result tells how many milliseconds have passed since then. */
  measure(): () => number
  /** Ends early, without an error, when the signal aborts. */
  wait(ms: number, signal?: AbortSignal): Promise<void>
}

export const SYSTEM_CLOCK: Clock = {
  now: () => Date.now(),
  measure() {
    const [startMs, startDateMs] = [performance.now(), Date.now()]
    // On Linux the first clock stands still while the machine sleeps. The time of day does not, but it may be set back.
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
