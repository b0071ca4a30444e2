/** The clock of the transport. The simulator supplies its own. */
export interface Clock {
  /** Reads the monotonic clock. */
  nowMs(): number
  /** Runs `run` once after `delayMs`; the returned function cancels it. */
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
