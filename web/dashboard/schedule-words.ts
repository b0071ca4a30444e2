/**
 * Writes schedules in words. Where few words cannot say exactly when a schedule runs, the result is
 * null, and the caller shows the expression.
 */
import { parseRetention } from '../../base/retention.ts'
import { listed } from '../../diagnosis/finding.ts'

const WEEKDAYS = 'Sunday Monday Tuesday Wednesday Thursday Friday Saturday'.split(' ')
const NICKNAMES = new Map([
  ['@hourly', '0 * * * *'],
  ['@daily', '0 0 * * *'],
  ['@weekly', '0 0 * * 0'],
  ['@monthly', '0 0 1 * *'],
])
const UNITS_MS = { day: 86_400_000, hour: 3_600_000, minute: 60_000, second: 1000, millisecond: 1 }
const LISTED_MAX = 4
/** The last day that every month has. */
const MONTH_DAY_MAX = 28

/**
 * Describes a cron expression, which must be in UTC and in croner's dialect, where weekday 0 is
 * Sunday.
 */
export function cronWords(expression: string): string | null {
  const fields = (NICKNAMES.get(expression) ?? expression).trim().split(/\s+/)
  if (fields.length === 5) fields.unshift('0')
  const [second = '', minute = '', hour = '', day = '', month, weekday = ''] = fields
  if (fields.length !== 6 || month !== '*') return null
  const seconds = valuesOf(second, 59)
  const minutes = valuesOf(minute, 59)
  const hours = valuesOf(hour, 23)
  const days = daysWords(day, weekday)
  if (!seconds || !minutes || !hours || days === null) return null
  const isDaily = days === 'day'
  if (`${seconds}` === '0' && minutes.length * hours.length <= LISTED_MAX) {
    const times = hours.flatMap((one) => minutes.map((other) => clockText(one, other)))
    return `every ${days} at ${listed(times)} UTC`
  }
  const often = intervalWords(seconds, minutes, hours)
  return often && (isDaily ? often : `${often}, every ${days} (UTC)`)
}

/** `1h:1d,1d:7d` is "every hour for 1 day, and every day for 7 days". */
export function retentionWords(retention: string): string | null {
  const tiers = parseRetention(retention)?.map(
    ({ everyMs, count }) => `${every(everyMs)} for ${spanText(everyMs * count)}`,
  )
  return tiers?.join(', and ') ?? null
}

function intervalWords(seconds: number[], minutes: number[], hours: number[]): string | null {
  const secondStep = stepOf(seconds, 60)
  const minuteStep = stepOf(minutes, 60)
  const hourStep = stepOf(hours, 24)
  if (secondStep === null || hourStep === null) return null
  if (secondStep < 60)
    return minuteStep === 1 && hourStep === 1 ? every(secondStep * UNITS_MS.second) : null
  if (hourStep === 1 && minuteStep !== null) return every(minuteStep * UNITS_MS.minute)
  const [minute, ...more] = minutes
  if (minute === undefined || more.length > 0) return null
  return `${every(hourStep * UNITS_MS.hour)} from ${clockText(0, minute)} UTC`
}

/** Returns what follows "every". If both fields are restricted, cron runs when either matches. */
function daysWords(day: string, weekday: string): string | null {
  if (weekday === '*') {
    if (day === '*') return 'day'
    const days = /^[\d,]+$/.test(day) ? valuesOf(day, MONTH_DAY_MAX) : null
    if (days === null || days.includes(0) || days.length > LISTED_MAX) return null
    return `month on day ${listed(days.map(String))}`
  }
  const numbered = weekday.replace(/[a-z]+/gi, (word) => {
    const at = WEEKDAYS.findIndex((name) => name.slice(0, 3).toLowerCase() === word.toLowerCase())
    return at === -1 ? word : `${at}`
  })
  const values = day === '*' ? valuesOf(numbered, 7) : null
  const names = WEEKDAYS.filter((_, at) => values?.some((value) => value % 7 === at))
  if (names.length === 0) return null
  if (names.length === WEEKDAYS.length) return 'day'
  return `${names}` === `${WEEKDAYS.slice(1, 6)}` ? 'Monday to Friday' : listed(names)
}

/** Returns the sorted values of a field that counts from 0, or null for any other syntax. */
function valuesOf(field: string, last: number): number[] | null {
  const values = new Set<number>()
  for (const item of field.split(',')) {
    const match = /^(?:(\d+)|(?:\*|(\d+)-(\d+))(?:\/([1-9]\d*))?)$/.exec(item)
    if (match === null) return null
    const [, only, from = only ?? 0, to = only ?? last, step = 1] = match
    if (Number(from) > Number(to) || Number(to) > last) return null
    for (let value = Number(from); value <= Number(to); value += Number(step)) values.add(value)
  }
  return [...values].sort((a, b) => a - b)
}

/** Returns null unless the values begin at 0 and are evenly spaced, also across the wrap-around. */
function stepOf(values: readonly number[], size: number): number | null {
  const step = size / values.length
  return values.every((value, at) => value === at * step) ? step : null
}

function every(ms: number): string {
  return `every ${spanText(ms).replace(/^1 /, '')}`
}

function spanText(ms: number): string {
  const [unit, unitMs] = Object.entries(UNITS_MS).find(([, one]) => ms % one === 0) ?? [
    'millisecond',
    1,
  ]
  return `${ms / unitMs} ${unit}${ms === unitMs ? '' : 's'}`
}

function clockText(hour: number, minute: number): string {
  return [hour, minute].map((one) => `${one}`.padStart(2, '0')).join(':')
}
