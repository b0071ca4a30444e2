/**
 * Which restore points and backups are kept. `1h:1d,1d:7d` is hourly for a day, and daily for a
 * week.
 */
import { parseDurationMs } from './duration.ts'

export interface Tier {
  readonly everyMs: number
  readonly count: number
}

const KEPT_MAX = 500
export const RETENTION_RULE = `pairs of EVERY:FOR such as 1h:1d,1d:7d or 1w:1y, with at least 1s (m is minutes, mo is months), that keep at most ${KEPT_MAX}`

const LONG_UNIT = /(\d+(?:\.\d+)?) *(w|weeks?|mo|months?|y|years?) *(?=[:,]|$)/gi
const DAYS: Readonly<Record<string, number>> = { w: 7, m: 30, y: 365 }

/** Writes weeks, months and years as days. This form is stored. */
export function portableRetention(text: string): string {
  return text.replace(
    LONG_UNIT,
    (_, count: string, unit: string) =>
      `${Number(count) * (DAYS[unit.charAt(0).toLowerCase()] ?? 0)}d`,
  )
}

/** Returns a warning for a pair in which `m` may be meant as months, such as `1m:12m`, or null. */
export function retentionWarning(text: string): string | null {
  const pair = text.split(',').find((one) => /: *[\d.]+ *m *$/.test(one))
  return pair === undefined
    ? null
    : `the m in ${pair.trim()} means minutes. Write mo for months, as in 1mo:12mo, or min for minutes`
}

/** Returns null for a malformed text. */
export function parseRetention(given: string): Tier[] | null {
  if (given.length > 100) return null
  const text = portableRetention(given)
  const tiers = text.split(',').map((pair) => {
    const [everyMs = 0, forMs = 0, ...more] = pair
      .split(':')
      .map((one) => parseDurationMs(one.trim()) ?? 0)
    return {
      everyMs,
      count: everyMs >= 1000 && more.length === 0 ? Math.floor(forMs / everyMs) : 0,
    }
  })
  const total = tiers.reduce((sum, { count }) => sum + count, 0)
  return text.length <= 100 && total <= KEPT_MAX && tiers.every(({ count }) => count > 0)
    ? tiers
    : null
}

/**
 * Keeps the newest item of each of the last `count` periods that have one, as restic does. It
 * counts periods and not age, so neither a quiet month nor a wrong clock empties the list. `items`
 * are in order of creation, and items of different origins (`originOf`) never share a period. A
 * clock that jumps back and forth visits a period several times: each visit keeps an item, but the
 * period counts once, so that the jumps do not push out the older ones.
 */
export function retained<Item>(
  items: readonly Item[],
  tiers: readonly Tier[],
  timeOf: (item: Item) => number,
  originOf = (_: Item): string => '',
): Set<Item> {
  const kept = new Set<Item>()
  for (const { everyMs, count } of tiers) {
    const periods = items.map((item) => `${originOf(item)} ${Math.floor(timeOf(item) / everyMs)}`)
    const counted = new Set<string | undefined>()
    for (let at = items.length - 1; at >= 0 && counted.add(periods[at]).size <= count; at--)
      if (periods[at] !== periods[at + 1]) kept.add(items[at] as Item)
  }
  return kept
}

/**
 * Returns a retention that keeps all that either of two keeps. If that exceeds the limits, it
 * returns the one that reaches further back.
 */
export function joinedRetention(first: string, second: string): string {
  const longest = new Map<number, { readonly count: number; readonly pair: string }>()
  for (const pair of `${first},${second}`.split(','))
    for (const { everyMs, count } of parseRetention(pair) ?? [])
      if (count > (longest.get(everyMs)?.count ?? 0)) longest.set(everyMs, { count, pair })
  const joined = Array.from(longest.values(), ({ pair }) => pair).join(',')
  const reachOf = (text: string): number =>
    Math.max(...(parseRetention(text) ?? []).map(({ everyMs, count }) => everyMs * count))
  if (parseRetention(joined) !== null) return joined
  return reachOf(second) > reachOf(first) ? second : first
}
