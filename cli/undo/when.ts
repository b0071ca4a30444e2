/** `--at`: chooses a restore point or a backup by its number, or by a time. */
import { parseDurationMs } from '../../base/duration.ts'
import { type Invocation, textFlag, UsageError } from '../command.ts'

export type When = { readonly id: number } | { readonly untilMs: number }

const TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:\d\d)?)?$/

/** A time without a zone is local, and a date alone is the end of that day. Throws UsageError. */
export function whenOf(invocation: Invocation): When | null {
  const text = textFlag(invocation, 'at')?.trim()
  if (text === undefined) return null
  if (/^\d+$/.test(text)) return { id: Number(text) }
  const agoMs = parseDurationMs(text.replace(/\s*ago$/i, ''))
  if (agoMs !== null) return { untilMs: Date.now() - agoMs }
  const [, date, time = '23:59:59', zone = ''] = TIME.exec(text.toUpperCase()) ?? []
  const atMs = new Date(`${date}`).toJSON()?.startsWith(`${date}`)
    ? Date.parse(`${date}T${time}${zone}`)
    : Number.NaN
  // Lists print whole seconds, and such a time must find its own line.
  if (!Number.isNaN(atMs)) return { untilMs: atMs + (time.includes('.') ? 0 : 999) }
  throw new UsageError(
    `--at takes a number, a time such as 2027-01-31T14:00, or a duration such as 2h, not ${JSON.stringify(text)}`,
  )
}

export function isMeant(
  when: When,
  { id, atMs }: Readonly<Record<'id' | 'atMs', number>>,
): boolean {
  return 'id' in when ? id === when.id : atMs <= when.untilMs
}
