/**
 * Validates the cron expressions of `--cron` and of a wrangler file, and translates the latter from
 * Cloudflare's dialect, which follows Quartz: weekdays go from 1 (Sunday) to 7, `6L` is the month's
 * last Friday, `5/15` means every 15 starting at 5, and a range may wrap around.
 */
import { Cron as Croner } from 'croner'
import { UsageError } from '../../../base/command-error.ts'
import { utcTicks } from '../../../client/coordination/cron-expression.ts'
import { ticksOf } from '../../../client/coordination/ticks.ts'
import type { Cron } from '../../store/record.ts'

interface Field {
  readonly first: number
  readonly last: number
  readonly names?: readonly string[]
}

const WEEKDAYS = 'SUN MON TUE WED THU FRI SAT'.split(' ')
const WEEKDAY: Field = { first: 1, last: 7, names: WEEKDAYS }
const FIELDS: readonly Field[] = [
  { first: 0, last: 59 },
  { first: 0, last: 23 },
  { first: 1, last: 31 },
  { first: 1, last: 12, names: 'JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC'.split(' ') },
  WEEKDAY,
]

/** Translates one of Cloudflare's expressions for the croner package. Throws UsageError. */
export function cloudflareCron(text: string): Cron {
  const fields = text.trim().toUpperCase().split(/\s+/)
  try {
    if (fields.length !== FIELDS.length)
      throw new Error(`it must have five fields, but has ${fields.length}`)
    const translated = FIELDS.map((field, at) =>
      `${fields[at]}`.replaceAll(/[^,]+/g, (item) => translate(item, field)),
    )
    return { text, expression: translated.join(' ') }
  } catch (error) {
    throw new UsageError(`triggers.crons "${text}": ${(error as Error).message}`)
  }
}

/** Validates a cron expression. `source` is the flag or key to name in the error. */
export async function checkCron({ text, expression }: Cron, source: string): Promise<void> {
  try {
    await ticksOf(utcTicks(Croner, expression), undefined, undefined)
  } catch (error) {
    throw new UsageError(`${source} "${text}": ${(error as Error).message}`)
  }
}

function translate(item: string, field: Field): string {
  const isWeekday = field === WEEKDAY
  const shown = (value: number): string => `${isWeekday ? WEEKDAYS[value - 1] : value}`
  if (item === '*' || (!isWeekday && /^\*\/|^(\d*W|LW?)$/.test(item))) return item
  if (item === 'L') return shown(field.last)
  const [, day, nth] = (isWeekday && /^(\w+?)(L|#\d)$/.exec(item)) || []
  if (day !== undefined) return `${shown(numberOf(day, field))}${nth === 'L' ? '#L' : nth}`
  const [, from, to, step] = /^(\*|\w+)(?:-(\w+))?(?:\/([1-9]\d*))?$/.exec(item) ?? []
  if (from === undefined)
    throw new Error(`${item} is not a value, a range or a step, such as 5, 1-5 or */5`)
  const start = from === '*' ? field.first : numberOf(from, field)
  const end = to !== undefined ? numberOf(to, field) : step === undefined ? start : field.last
  const size = field.last - field.first + 1
  const values: string[] = []
  for (let offset = 0; offset <= (end - start + size) % size; offset += Number(step ?? 1)) {
    values.push(shown(field.first + ((start - field.first + offset) % size)))
  }
  return values.join(',')
}

function numberOf(word: string, field: Field): number {
  const { first, last, names = [] } = field
  const value = names.includes(word) ? names.indexOf(word) + 1 : Number(word)
  if (Number.isInteger(value) && value >= first && value <= last) return value
  const note = field === WEEKDAY ? '; on Cloudflare 1 is Sunday and 7 is Saturday' : ''
  throw new Error(`${word} is not between ${first} and ${last}${note}`)
}
