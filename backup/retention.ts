/** Which backups a prune keeps. */
import { retained, type Tier } from '../base/retention.ts'
import type { StoredBackup } from './repository.ts'

export type Dated = Pick<StoredBackup, 'atMs' | 'clusterId' | 'tickMs'>

/** Within so many periods, the last backups stay, and more of those that were made by hand. */
const RECENT = { periods: 7, last: 3, byHand: 10 }

/**
 * `all` are in the order of their making. Each pair of the retention keeps the last backup of a
 * period, which may be from after a mistake. So in the recent periods of the shortest pair the
 * first one stays too, and so do those of RECENT. A pair that keeps a single backup has no such
 * period, because an erasure relies on it.
 */
export function keptBackups(
  all: readonly Dated[],
  tiers: readonly Tier[],
  { isFull }: { readonly isFull: boolean },
): Set<Dated> {
  const keptBy = (some: readonly Tier[]): Set<Dated> =>
    retained(
      all,
      some,
      ({ atMs }) => atMs,
      ({ clusterId }) => clusterId,
    )
  const kept = keptBy(tiers)
  const [shortest] = tiers.toSorted((a, b) => a.everyMs - b.everyMs || b.count - a.count)
  if (isFull || shortest === undefined) return kept
  const { everyMs, count } = shortest
  const periodOf = ({ clusterId, atMs }: Dated): string =>
    `${clusterId} ${Math.floor(atMs / everyMs)}`
  const lasts = keptBy([{ everyMs, count: Math.min(RECENT.periods, count - 1) }])
  const periods = new Set(Array.from(lasts, periodOf))
  const recent = all.filter((one) => periods.has(periodOf(one)))
  const firsts = new Map(recent.toReversed().map((one) => [periodOf(one), one]))
  const byHand = recent.filter(({ tickMs }) => tickMs === undefined)
  return new Set([
    ...kept,
    ...firsts.values(),
    ...recent.slice(-RECENT.last),
    ...byHand.slice(-RECENT.byHand),
  ])
}
