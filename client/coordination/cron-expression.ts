/**
 * Reads a cron expression with the package croner. All of our code parses through here, because
 * schedules accept more than croner does, and stored schedules rely on that.
 */
import type { Ticks } from './ticks.ts'

const WEEKDAYS = 'sun mon tue wed thu fri sat'.split(' ')
const MONTHS = 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ')
const STEPPED_RANGE = /(?<=^|[\s,+])(\d+|[a-z]{3})-(\d+)\/(\d+)/gi
/** croner takes steps of at most 9999 years. */
const WHOLE_YEAR_STEP = /\/0*10000\b/g
/** The day of a single time, such as `2027-02-30T08:00`, which croner takes in place of fields. */
const DAY = /^\d{4}-\d\d-\d\d(?=[Tt ]\d\d:)/

/**
 * Returns the ticks in UTC, so that they are the same on all machines. Throws for a malformed
 * expression. The caller passes croner's class, so that a client loads it only when it needs it.
 */
export function utcTicks(Parser: typeof import('croner').Cron, expression: string): Ticks {
  const clamped = expression
    .replace(STEPPED_RANGE, clampRange)
    .replace(WHOLE_YEAR_STEP, '/9999')
    .replace(DAY, rollOver)
  const cron = new Parser(clamped, { timezone: 'UTC' })
  if (cron.getPattern() !== clamped) return cron
  // Processes that share a schedule compare their patterns, so the pattern stays as it was written.
  return { nextRun: (after) => cron.nextRun(after), getPattern: () => expression }
}

/**
 * croner refuses a range that ends beyond its field, even if no step gets there. So a range ends at
 * its last step: the hours `1-24/2` become `1-23/2`, and `0-24/2` is still refused.
 */
function clampRange(range: string, from: string, to: string, by: string): string {
  const name = from.toLowerCase()
  const first = WEEKDAYS.includes(name)
    ? WEEKDAYS.indexOf(name)
    : MONTHS.indexOf(name) + 1 || Number(from)
  const step = Number(by)
  const last = Number(to) - ((Number(to) - first) % step)
  if (!(first <= Number(to) && step > 0)) return range
  return `${from}-${last}/${by}`
}

/** A day beyond the end of its month counts into the next one, as in `Date`. */
function rollOver(day: string): string {
  return new Date(day).toJSON()?.slice(0, day.length) ?? day
}
