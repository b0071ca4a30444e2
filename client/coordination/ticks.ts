/**
 * When a schedule is due. A cron parser reads an expression in UTC, and this file moves its ticks
 * into a time zone by the rules of Vixie cron (see `isFixed`). croner's own `timezone` loses the
 * hour that daylight saving repeats.
 */

/**
 * A source of tick times, such as `new Cron('0 3 * * *', { timezone: 'UTC' })` from the package
 * croner.
 */
export interface Ticks {
  /** Returns the first tick later than `after`, or null when there is none. */
  nextRun(after: Date): Date | null
  /**
   * Returns a string that identifies the ticks, as croner's method does. A schedule uses it to
   * notice that they have changed.
   */
  getPattern?(): string | undefined
}

const DAY_MS = 24 * 60 * 60 * 1000
/**
 * The step of the search for a change of offset. No time zone changes its offset and changes it
 * back within this time.
 */
const STEP_MS = 6 * DAY_MS
/**
 * Matches a single date with a UTC offset, which croner also accepts. It is the same instant in
 * every time zone.
 */
const HAS_OFFSET = /:.*(Z|[+-]\d\d:?\d\d)$/i

/**
 * Turns the argument of `schedule` into Ticks. Throws TypeError when an expression never matches,
 * or the time zone is unknown.
 */
export async function ticksOf(
  given: string | Ticks,
  parse: ((expression: string) => Promise<Ticks>) | undefined,
  timezone: string | undefined,
): Promise<Ticks> {
  if (typeof given === 'string') {
    if (parse !== undefined) return inZone(given, await parse(given), timezone ?? 'UTC')
    throw new TypeError(
      `this client has no cron parser: give schedule, instead of the string, new Cron(expression, { timezone: 'UTC' }) of the package "croner"`,
    )
  }
  if (timezone !== undefined)
    throw new TypeError(
      'schedule takes "timezone" only with a cron expression that is a string. Pass it to the Cron object instead',
    )
  const pattern = given.getPattern?.()
  if (pattern !== undefined) requireMatch(pattern, given)
  return given
}

/**
 * Throws for an expression that matches no date at all. One whose ticks are all in the past is
 * accepted, so that a program does not fail when it is restarted after its last tick.
 */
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
   * Whether the expression has fixed minutes and hours. Such a time is due when the local clock
   * first reaches or passes it, so exactly once across a daylight saving change. Other expressions
   * are due whenever the local clock shows a match.
   */
  readonly isFixed: boolean
}

/**
 * Returns the first tick after `afterMs`, or null when there is none. It computes the tick with the
 * zone's UTC offset at the start. If the offset changes before that tick, as for daylight saving,
 * it searches again from the change.
 */
function nextInZone(afterMs: number, { inUtc, offsetAt, isFixed }: Zoned): Date | null {
  for (let fromMs = afterMs; ;) {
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

/**
 * Returns the highest local time shown up to `atMs`. If the clock went back from 03:00 to 02:00,
 * that is 02:59:59.999 for the next hour.
 */
function latestLocalMs(atMs: number, offsetAt: OffsetAt): number {
  const beforeMs = (firstChange(atMs - DAY_MS, atMs, offsetAt) ?? atMs) - 1
  return Math.max(atMs + offsetAt(atMs), beforeMs + offsetAt(beforeMs))
}

/**
 * Returns the first moment up to `untilMs` with another UTC offset than at `fromMs`, or null when
 * there is none.
 */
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
    throw new TypeError(
      `"${timeZone}" is not a known time zone: give a name such as Europe/Berlin`,
      {
        cause,
      },
    )
  }
  return (atMs) => {
    const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d+):(\d+)/.exec(format.format(atMs)) ?? []
    return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000
  }
}
