/** Time, as links see it: the simulator brings its own. */
export interface Clock {
  /** Monotonic. */
  nowMs(): number
  /** Runs `run` once after `delayMs`; the returned function calls it off. */
  later(delayMs: number, run: () => void): () => void
  /** Runs `run` right after the present call. Default: as a microtask. */
  soon?(run: () => void): void
}

export const systemClock: Clock = {
  nowMs: () => performance.now(),
  later(delayMs, run) {
    const timer = setTimeout(run, delayMs)
    return () => clearTimeout(timer)
  },
}
