/** Replacements that make `Date` behave on every host and runtime as it does in V8 with TZ=UTC. */

const RealDate = Date
const real = Object.getOwnPropertyDescriptors(Date.prototype)

const UNITS = ['FullYear', 'Month', 'Date', 'Hours', 'Minutes', 'Seconds', 'Milliseconds']
const MONTHS = 'JanFebMarAprMayJunJulAugSepOctNovDec'
const ISO_DAY = /^(\d{4}|[+-]\d{6})(?:-(\d\d)(?:-(\d\d))?)?(?:[T ](.+))?$/
const ISO_TIME = /^(\d\d):(\d\d)(?::(\d\d)(?:\.(\d+))?)?(?:Z|([+-])(\d\d):?(\d\d))?$/
/** Matches the output of `toUTCString` and `toString`. */
const PRINTED =
  /^\w{3},? (?:(?<day>\d\d) )?(?<month>\w{3})(?: (?<laterDay>\d\d))? (?<year>\d{4}) (?<time>\S{8}) GMT(?<offset>[+-]\d{4})?(?: \(.*\))?$/
/**
 * `2030/1/31`, `1/31/2030`, `January 31, 2030` and `31 Jan 2030`, each with an optional time. All
 * runtimes read these alike.
 */
const WRITTEN = [
  /^(?<year>\d{4})\/(?<month>\d\d?)\/(?<day>\d\d?)/,
  /^(?<month>\d\d?)\/(?<day>\d\d?)\/(?<year>\d{4})/,
  /^(?<month>[A-Z][a-z]{2})[a-z]* (?<day>\d\d?),? (?<year>\d{4})/,
  /^(?<day>\d\d?) (?<month>[A-Z][a-z]{2})[a-z]* (?<year>\d{4})/,
]

/** The replacements for the methods of Date.prototype. */
export const UTC_METHODS: Readonly<Record<string, unknown>> = {
  ...Object.fromEntries(
    [...UNITS.flatMap((unit) => [`get${unit}`, `set${unit}`]), 'getDay'].map((name) => [
      name,
      real[name.replace(/^.et/, '$&UTC')]?.value,
    ]),
  ),
  getYear(this: Date): number {
    return this.getUTCFullYear() - 1900
  },
  setYear(this: Date, year: number): number {
    return this.setUTCFullYear(new RealDate(RealDate.UTC(year, 0)).getUTCFullYear())
  },
  getTimezoneOffset(this: Date): number {
    return Number.isNaN(this.getTime()) ? Number.NaN : 0
  },
  toString: printing((day, time) => `${day} ${time}`),
  toDateString: printing((day) => day),
  toTimeString: printing((_, time) => time),
}

function printing(join: (day: string, time: string) => string): (this: Date) => string {
  return function (this: Date): string {
    const [weekday, day, month, year, time] = this.toUTCString().split(/,? /)
    if (time === undefined) return 'Invalid Date'
    const zone = 'GMT+0000 (Coordinated Universal Time)'
    return join(`${weekday} ${month} ${day} ${year}`, `${time} ${zone}`)
  }
}

/** The replacement for the global `Date`. */
export const UtcDate: DateConstructor = new Proxy(RealDate, {
  apply: () => new UtcDate().toString(),
  construct: (_, args, newTarget) => Reflect.construct(RealDate, [timeOf(args)], newTarget),
})

function timeOf(args: readonly unknown[]): unknown {
  if (args.length === 0) return RealDate.now()
  if (args.length > 1) return RealDate.UTC(...(args as [number, number]))
  const [given] = args
  const value: unknown = given?.valueOf()
  const isText = typeof value === 'string' || (typeof value === 'object' && value !== null)
  return isText ? parseDate(value) : (value ?? given)
}

/**
 * Replaces `Date.parse`. A time without an offset is UTC, and a text without digits gives NaN. Any
 * other format than ISO 8601, PRINTED or WRITTEN throws, because runtimes would parse it
 * differently.
 */
export function parseDate(given: unknown): number {
  const text = `${given}`
  if (!/\d/.test(text)) return Number.NaN
  const [, year, month = '1', day = '1', time = '00:00'] = ISO_DAY.exec(asIso(text)) ?? []
  const clock = ISO_TIME.exec(time)
  if (year === undefined || clock === null) {
    throw new Error(
      'runtimes read this date differently: write it in ISO 8601, such as 2030-01-31T12:00:00Z',
    )
  }
  const [, hours, minutes, seconds = 0, fraction = '', sign, zoneHours = 0, zoneMinutes = 0] = clock
  const ms = Number(fraction.padEnd(3, '0').slice(0, 3))
  const timeMs = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1000 + ms
  const offsetMs =
    (Number(zoneHours) * 60 + Number(zoneMinutes)) * (sign === '-' ? -60_000 : 60_000)
  const isValid =
    isWithin(month, 1, 12) &&
    isWithin(day, 1, 31) &&
    [minutes, seconds, zoneMinutes].every((part) => isWithin(part, 0, 59)) &&
    isWithin(zoneHours, 0, 23) &&
    timeMs <= 86_400_000
  const dayMs = new RealDate(0).setUTCFullYear(Number(year), Number(month) - 1, Number(day))
  return isValid ? new RealDate(dayMs + timeMs - offsetMs).getTime() : Number.NaN
}

function asIso(text: string): string {
  const { year, month, day, laterDay, time, offset = '' } = PRINTED.exec(text)?.groups ?? {}
  if (month !== undefined)
    return `${isoDay({ year, month, day: day ?? laterDay })}T${time}${offset}`
  for (const form of WRITTEN) {
    const found = form.exec(text)
    if (found?.groups !== undefined) return isoDay(found.groups) + text.slice(found[0].length)
  }
  return text
}

/** Returns the day as YYYY-MM-DD. `month` is a number or a three-letter name. */
function isoDay({ year, month = '', day = '' }: Record<string, string | undefined>): string {
  const number = /\d/.test(month) ? month : `${MONTHS.indexOf(month) / 3 + 1}`
  return `${year}-${number.padStart(2, '0')}-${day.padStart(2, '0')}`
}

function isWithin(digits: unknown, min: number, max: number): boolean {
  return Number(digits) >= min && Number(digits) <= max
}
