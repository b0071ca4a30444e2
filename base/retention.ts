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
export const RETENTION_RULE = `pairs of EVERY:FOR such as 1h:1d,1d:7d, with at least 1s, that keep at most ${KEPT_MAX}`

/** Returns null for a malformed text. */
export function parseRetention(text: string): Tier[] | null {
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
 * are in the order of their making, and one never stands in for one of another `origin`.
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
    for (const item of items.filter((_, at) => periods[at] !== periods[at + 1]).slice(-count))
      kept.add(item)
  }
  return kept
}
