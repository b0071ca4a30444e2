/** Parses the human-readable durations of flags, settings and the shell. */

/**
 * The units, from the largest to the smallest, which is also their required order in `1h30m`. A
 * capital M alone is refused: it often means months.
 */
const UNITS: readonly (readonly [names: RegExp, ms: number])[] = [
  [/^(d|days?)$/i, 86_400_000],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^(m|[Mm]ins?|[Mm]inutes?)$/, 60_000],
  [/^(s|secs?|seconds?)$/i, 1000],
  [/^(ms|msecs?|milliseconds?)$/i, 1],
]
const PART = /(\d+(?:\.\d+)?|\.\d+) *([a-z]+) */giy

/**
 * Parses `250ms`, `2s`, `1.5h`, `7d`, `1h30m`, `10 minutes`, or a bare number of milliseconds.
 * Returns null for anything else.
 */
export function parseDurationMs(text: string): number | null {
  const trimmed = text.trim()
  const whole = /^\d+(\.\d+)?$/.test(trimmed) ? `${trimmed}ms` : trimmed
  let ms = 0
  let readChars = 0
  let lastUnit = -1
  for (const [part, count, name = ''] of whole.matchAll(PART)) {
    const unit = UNITS.findIndex(([names]) => names.test(name))
    if (unit <= lastUnit) return null
    ms += Number(count) * (UNITS[unit]?.[1] ?? 0)
    readChars += part.length
    lastUnit = unit
  }
  const rounded = Math.round(ms)
  return readChars > 0 && readChars === whole.length && Number.isSafeInteger(rounded)
    ? rounded
    : null
}
