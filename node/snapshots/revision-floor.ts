/**
 * The *floor* is the number above which revisions, lease ids and session ids continue after a
 * restore or `recover`. A backup cannot know what earlier restores of it have issued, so the wall
 * clock orders them: the floor counts microseconds, and no cluster issues a million numbers a
 * second.
 */

/** The floor counts from this date, which keeps the numbers at 15 digits until 2051. */
const EPOCH_MS = Date.UTC(2020, 0, 1)
const NUMBERS_PER_MS = 1000
/**
 * A wall clock outside this range counts as wrong, as on a host without an RTC battery. The floor
 * at the end of the range is 5.7e15.
 */
const PLAUSIBLE_MS = { min: Date.UTC(2026, 0, 1), max: Date.UTC(2200, 0, 1) }

/**
 * The highest floor that is accepted. A restore that cannot use the floor, as with a wrong clock,
 * raises the numbers by REVISION_GAP instead (reseed.ts). This limit leaves space for 2,000 such
 * restores below 8e15, where the lease ids of etcd's clients begin.
 */
export const FLOOR_MAX = 6e15

/** Returns the floor for a wall-clock time, or 0 when that time is implausible. */
export function floorAt(wallClockMs: number): number {
  if (wallClockMs < PLAUSIBLE_MS.min || wallClockMs > PLAUSIBLE_MS.max) return 0
  return Math.floor(wallClockMs - EPOCH_MS) * NUMBERS_PER_MS
}
