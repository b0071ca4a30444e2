/** Durations as people write them, in flags, settings and the shell. */

/** `250ms`, `2s`, `10m`, `1h`, `30d`, or a bare number of milliseconds. Null when it is none of these. */
export function parseDurationMs(text: string): number | null {
  const match = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)?$/.exec(text.trim())
  if (match === null) return null
  const unitMs = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 }[
    match[2] ?? 'ms'
  ] as number
  const ms = Math.round(Number(match[1]) * unitMs)
  return Number.isSafeInteger(ms) ? ms : null
}
