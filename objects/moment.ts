/** A point in time by both clocks of a node, and bounds on the time that has passed since. */
import type { Host, Moment } from './host.ts'

export function momentOn(host: Host): Moment {
  return { ms: host.nowMs(), wallMs: host.wallClockMs() }
}

/** The monotonic clock stands still while a machine is suspended, so the wall clock counts too. */
export function longestSince(host: Host, { ms, wallMs }: Moment): number {
  return Math.max(host.nowMs() - ms, host.wallClockMs() - wallMs)
}
