/** Reads a point in time from the command line. */

import { UsageError } from '../../base/command-error.ts'
import { parseDurationMs } from '../../base/duration.ts'

/**
 * Matches input such as `1.12` or `14:30`, which could be a date in either order, a time of day, or
 * a duration without its unit.
 */
const AMBIGUOUS = /^(\d+([.,:]\d+)+\.?|\d\d?[/-]\d\d?|[\d.]+ *ago)$/i
const TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:\d\d)?)?$/

export const MOMENT_RULE = 'a time such as 2027-01-31T14:00, or a duration such as 2h'

/**
 * Parses a date, a time or a duration into milliseconds since the epoch, or returns null. `edge`
 * chooses the start or the end of the given day or second. A time without a zone is local, and a
 * duration counts back from now. Throws UsageError for ambiguous text such as `31.12`.
 */
export function momentOf(text: string, edge: 'start' | 'end'): number | null {
  if (AMBIGUOUS.test(text))
    throw new UsageError(
      `${JSON.stringify(text)} is ambiguous: it may be a date, a time of day, or a duration without its unit`,
      'Write a date as 2027-12-31, a time as 2027-12-31T14:30, and a duration as 1.5h',
    )
  const agoMs = /^\d+$/.test(text) ? null : parseDurationMs(text.replace(/\s*ago$/i, ''))
  if (agoMs !== null) return Date.now() - agoMs
  const [, date, time = edge === 'end' ? '23:59:59' : '00:00', zone = ''] =
    TIME.exec(text.toUpperCase()) ?? []
  const atMs = Date.parse(`${date}T${time}${zone}`)
  if (Number.isNaN(atMs) || !new Date(`${date}`).toJSON()?.startsWith(`${date}`)) return null
  return atMs + (edge === 'end' && !time.includes('.') ? 999 : 0)
}
