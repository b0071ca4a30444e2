/**
 * The clock of a node: calls `tick` about every `tickMs`, at most once per event-loop turn. A stall
 * of the event loop counts as one tick, however long it was, and that tick waits until the sockets
 * were read (rule 47). The caller passes the timers, so that the simulator runs the same clock.
 */
import { mark } from '../../base/pure/marks.ts'

export interface Clock {
  /**
   * Runs a tick that is nearly due, and then restarts the timer. Call it once in every event-loop
   * turn that has work.
   */
  turn(): void
  stop(): void
}

export interface Timers {
  /** Reads the monotonic clock. */
  nowMs(): number
  /** Calls `run` every `periodMs` until `stop`; `refresh` restarts the period. */
  every(periodMs: number, run: () => void): { refresh(): void; stop(): void }
  /** Calls `run` once, in `delayMs`; the returned function cancels. */
  once(delayMs: number, run: () => void): () => void
  /** Calls `run` once, after the sockets were read. */
  afterInputs(run: () => void): void
}

export const systemTimers: Timers = {
  nowMs: () => performance.now(),
  every(periodMs, run) {
    const timer = setInterval(run, periodMs)
    return { refresh: () => void timer.refresh(), stop: () => clearInterval(timer) }
  },
  once(delayMs, run) {
    const timer = setTimeout(run, delayMs)
    return () => clearTimeout(timer)
  },
  afterInputs(run) {
    // The first event-loop turn reads the sockets, so the second one runs after their input has
    // been handled.
    setImmediate(() => setImmediate(run))
  },
}

/**
 * Once this fraction of a tick has passed, `turn` runs the tick early. Each heartbeat wakes a
 * follower anyway, so this saves a wake-up.
 */
const EARLY = 0.9
/**
 * The timer's period, in ticks. It is slightly above 1, so a follower's timer drifts against the
 * leader's heartbeats until they arrive just before it fires. From then on `turn` runs the tick
 * when a heartbeat arrives (see EARLY).
 */
const DRIFT = 1.05
/** A gap of this many ticks counts as a stall of the event loop. */
const STALL = 3

/** How much later than planned a tick came. */
export function latenessMs(tick: { readonly tickMs: number; readonly elapsedMs: number }): number {
  return Math.max(0, tick.elapsedMs - tick.tickMs * DRIFT)
}

export function startClock(
  tickMs: number,
  tick: (elapsedMs: number) => void,
  timers: Timers = systemTimers,
): Clock {
  let last = timers.nowMs()
  let late = false
  let stopped = false
  const run = (): void => {
    if (stopped) return
    const now = timers.nowMs()
    const elapsedMs = now - last
    last = now
    late = false
    tick(elapsedMs)
  }
  const timer = timers.every(tickMs * DRIFT, () => {
    // Without a stall, tick at once. After one, first read what arrived meanwhile, so that no
    // timeout expires while its input is waiting.
    if (timers.nowMs() - last < STALL * tickMs) return run()
    if (late) return
    mark('clock: a stall counts as one tick')
    late = true
    timers.afterInputs(() => {
      // Reading the sockets may have taken long. Restart the timer, or the next tick would come too
      // early and shorten the timeouts.
      if (!stopped) timer.refresh()
      run()
    })
  })
  return {
    turn() {
      const elapsedMs = timers.nowMs() - last
      if (elapsedMs < EARLY * tickMs || elapsedMs >= STALL * tickMs) return
      timer.refresh()
      run()
    },
    stop() {
      stopped = true
      timer.stop()
    },
  }
}

/** A wake-up that is this late was delayed by a stall. */
const LATE_MS = 20

/**
 * Calls `run` once, in about `delayMs`. After a stall the sockets are read first. The returned
 * function cancels.
 */
export function wakeIn(
  delayMs: number,
  run: () => void,
  timers: Timers = systemTimers,
): () => void {
  const dueMs = timers.nowMs() + delayMs
  let wanted = true
  const cancel = timers.once(delayMs, () => {
    if (timers.nowMs() - dueMs < LATE_MS) return run()
    mark('clock: a stall delayed a wake-up')
    timers.afterInputs(() => wanted && run())
  })
  return () => {
    wanted = false
    cancel()
  }
}
