/**
 * The clock of the charts. Unlike the wall clock it never goes back. Unlike `performance.now()` it
 * also counts the time that a laptop sleeps, or the writes of a whole night would show as those of
 * one second.
 */
let last = { steadyMs: 0, monotonicMs: performance.now(), wallMs: Date.now() }

export function steadyNowMs(): number {
  const monotonicMs = performance.now()
  const wallMs = Date.now()
  const ranMs = monotonicMs - last.monotonicMs
  const passedMs = wallMs - last.wallMs
  // The wall clock's step is used only when it exceeds the monotonic one by over a second. The wall
  // clock counts whole milliseconds, so always taking the larger step would make this clock run
  // fast.
  const stepMs = passedMs > ranMs + 1000 ? passedMs : ranMs
  last = { steadyMs: last.steadyMs + stepMs, monotonicMs, wallMs }
  return last.steadyMs
}

/**
 * Converts a time of `steadyNowMs` to wall-clock time, by the offset between the two at the last
 * call of `steadyNowMs`.
 */
export function wallMsOf(steadyMs: number): number {
  return last.wallMs - last.steadyMs + steadyMs
}
