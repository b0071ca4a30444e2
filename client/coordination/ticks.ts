/**
 * When a schedule is due. A cron parser reads an expression in UTC, and this file moves its ticks into a time zone by the rules of Vixie
 * cron. croner's own `timezone` loses the hour that daylight saving repeats.
 */
import { warn } from '../../base/options/warn.ts'

/** The first tick after a moment; null: there is none. `new Cron('0 3 * * *', { timezone: 'UTC' })` of the package croner is one. */
export interface Ticks {
  /** The first tick later than `after`; null when there is none. */
  nextRun(after: Date): Date | null
  /** Names the ticks, as croner's method does. With it, a schedule notices that they have changed. */
  getPattern?(): string | undefined
}

const DAY_MS = 24 * 60 * 60 * 1000
/** No time zone changes its offset and changes it back within this time. */
const STEP_MS = 6 * DAY_MS
/** croner also takes one date. With an offset, it is the same moment in every time zone. */
const HAS_OFFSET = /:.*(Z|[+-]\d\d:?\d\d)$/i

/** What a caller gave to `schedule`. Throws TypeError when an expression never matches, or the time zone is unknown. */
export async function ticksOf(
  given: string | Ticks,
  parse: ((expression: string) => Promise<Ticks>) | undefined,
  timezone: string | undefined,
): Promise<Ticks> {
  if (typeof given === 'string') {
    if (parse !== undefined) return inZone(given, await parse(given), timezone ?? 'UTC')
    throw new TypeError('this client reads no cron expressions: connect(urls, { cron })')
  }
  if (timezone !== undefined)
    warn('schedule: "timezone" is ignored, for it needs a cron expression')
  const pattern = given.getPattern?.()
  if (pattern !== undefined) requireMatch(pattern, given)
  return given
}

/** An expression that has had its last tick is no mistake: the program that ran it may start again. */
function requireMatch(expression: string, ticks: Ticks): void {
  if ((ticks.nextRun(new Date()) ?? ticks.nextRun(new Date(0))) !== null) return
  throw new TypeError(`the cron expression "${expression}" matches no date`)
}

function inZone(expression: string, inUtc: Ticks, timezone: string): Ticks {
  requireMatch(expression, inUtc)
  const fields = (inUtc.getPattern?.() ?? expression).trim().split(/\s+/)
  const pattern = fields.join(' ')
  if (timezone === 'UTC' || HAS_OFFSET.test(pattern)) {
    return { nextRun: (after) => inUtc.nextRun(after), getPattern: () => pattern }
  }
  const offsetAt = offsetsOf(timezone)
  const minuteAndHour = fields.length > 5 ? fields.slice(1, 3) : fields.slice(0, 2)
  const isFixed = !minuteAndHour.some((field) => /^([*?]|@hourly)/i.test(field))
  return {
    nextRun: (after) => nextInZone(after.getTime(), { inUtc, offsetAt, isFixed }),
    getPattern: () => `${pattern} ${timezone}`,
  }
}

/** Local time minus UTC at a moment, in milliseconds. */
type OffsetAt = (atMs: number) => number

interface Zoned {
  readonly inUtc: Ticks
  readonly offsetAt: OffsetAt
  /**
   * It names its minutes and hours. Such a time is due when the local clock first reaches or passes it, so once on every day. Other
   * expressions are due whenever the local clock shows a match.
   */
  readonly isFixed: boolean
}

/** Goes from one change of the offset to the next, until a tick lies before the change. */
function nextInZone(afterMs: number, { inUtc, offsetAt, isFixed }: Zoned): Date | null {
  for (let fromMs = afterMs; ; ) {
    const offsetMs = offsetAt(fromMs + 1)
    const localMs = isFixed ? latestLocalMs(fromMs, offsetAt) : fromMs + offsetMs
    const local = inUtc.nextRun(new Date(localMs))
    if (local === null) return null
    const atMs = Math.max(local.getTime() - offsetMs, fromMs + 1)
    const changeMs = firstChange(fromMs + 1, atMs, offsetAt)
    if (changeMs === null) return new Date(atMs)
    fromMs = changeMs - 1
  }
}

/** The latest time that the local clock has shown by then. It is ahead of the clock after that was set back. */
function latestLocalMs(atMs: number, offsetAt: OffsetAt): number {
  const beforeMs = (firstChange(atMs - DAY_MS, atMs, offsetAt) ?? atMs) - 1
  return Math.max(atMs + offsetAt(atMs), beforeMs + offsetAt(beforeMs))
}

/** The first moment up to `untilMs` with another offset than at `fromMs`. */
function firstChange(fromMs: number, untilMs: number, offsetAt: OffsetAt): number | null {
  const offsetMs = offsetAt(fromMs)
  for (let lowMs = fromMs; lowMs < untilMs; lowMs += STEP_MS) {
    let highMs = Math.min(lowMs + STEP_MS, untilMs)
    if (offsetAt(highMs) === offsetMs) continue
    while (highMs - lowMs > 1) {
      const middleMs = Math.floor((lowMs + highMs) / 2)
      if (offsetAt(middleMs) === offsetMs) lowMs = middleMs
      else highMs = middleMs
    }
    return highMs
  }
  return null
}

function offsetsOf(timeZone: string): OffsetAt {
  let format: Intl.DateTimeFormat
  try {
    format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' })
  } catch (cause) {
    throw new TypeError(`"${timeZone}" is no time zone: give a name such as Europe/Berlin`, {
      cause,
    })
  }
  return (atMs) => {
    const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d+):(\d+)/.exec(format.format(atMs)) ?? []
    return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000
  }
}
