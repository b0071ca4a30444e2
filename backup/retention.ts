/** Which backups a prune keeps. */
import { retained, type Tier } from '../base/retention.ts'
import type { StoredBackup } from './repository.ts'

export type Dated = Pick<StoredBackup, 'atMs' | 'clusterId' | 'tickMs'>

/**
 * Within the latest `periods` periods, the `last` newest backups are kept too, and so are the
 * `byHand` newest manual ones.
 */
const RECENT = { periods: 7, last: 3, byHand: 10 }

/**
 * Returns the backups to keep. `all` must be ordered from oldest to newest.
 *
 * Each tier of the retention, such as `1d:14d`, keeps the last backup of each period. That backup
 * may be from just after a mistake. So in the recent periods of the shortest tier, the first backup
 * is kept too, and so are those that RECENT describes. These extras are not kept on a full target,
 * or if the tier keeps only one backup, which is how an operator erases old data.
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
