/** Takes the restore point before a bulk delete, for any caller that may write. */
import { parseRetention } from '../../base/retention.ts'
import { Semaphore } from '../../base/semaphore.ts'
import type { Catalog } from '../../node/state/catalog/catalog.ts'
import type { FileRequests } from '../../protocol/admin/table.ts'
import {
  DELETE_REASONS,
  type DeleteKind,
  type DeletePoint,
  kindOfPoint,
} from '../../protocol/points.ts'
import type { Host } from '../host.ts'
import type { ObjectStore } from '../store.ts'
import { shortagesOf } from './shortages.ts'
import { storedPoints, takePoint } from './taking.ts'

interface Budget {
  readonly burst: number
  readonly everyMs: number
}

/**
 * How often deletes may cause a restore point. Taking one reads the whole state, and only the
 * newest 50 of each kind are kept: before a confirmed delete, or before that of a script. So after
 * a burst, scripts get one every half hour, and each of those lasts for at least 12 hours.
 */
const BUDGETS: Readonly<Record<DeleteKind, Budget>> = {
  confirmed: { burst: 30, everyMs: 5000 },
  script: { burst: 25, everyMs: 1_800_000 },
}
/**
 * The deletes in one bucket, or of keys that are equal up to their first slash, get only a part of
 * the budget, so that one script cannot use it all.
 */
const SCOPE_BUDGET: Budget = { ...BUDGETS.script, burst: 10 }

/** Parallel requests run one at a time. Otherwise each would see the budget as unused. */
const TURNS = new WeakMap<ObjectStore, Semaphore>()

export function pointBeforeDelete(
  store: ObjectStore,
  { what, kind, isDryRun }: FileRequests['pointBeforeDelete'][0],
): Promise<DeletePoint> {
  const { host } = store
  const reason = DELETE_REASONS[kind] + what
  const turns = TURNS.getOrInsertComputed(store, () => new Semaphore(1))
  return turns.run(async () => {
    const obstacle = await host.read((catalog) => obstacleOf(host, catalog, reason))
    const taken = obstacle || isDryRun ? null : await takePoint(store, reason)
    return { obstacle, point: taken?.id ?? null }
  })
}

function obstacleOf(host: Host, catalog: Catalog, reason: string): DeletePoint['obstacle'] {
  if (parseRetention(host.settings().restorePoints ?? '') === null) return 'off'
  // When space is short, the delete must free some, and a restore point would keep the data.
  if (host.stateRoom().freeBytes <= 0 || shortagesOf(host, catalog, new Map(), 0).length > 0)
    return 'full'
  const kind = kindOfPoint(reason) as DeleteKind
  const points = storedPoints(catalog).filter((one) => kindOfPoint(one.reason) === kind)
  const alike = points.filter((one) => scopeOf(one.reason) === scopeOf(reason))
  const fits = (some: typeof points, { burst, everyMs }: Budget): boolean =>
    some.every(
      ({ atMs }, at) =>
        Math.abs(host.wallClockMs() - atMs) >= (some.length - at + 1 - burst) * everyMs,
    )
  const isAllowed = fits(points, BUDGETS[kind]) && (kind !== 'script' || fits(alike, SCOPE_BUDGET))
  return isAllowed ? null : 'frequent'
}

/**
 * Cuts the reason at its first slash or digit, because the keys of one script often differ only in
 * a number, as `job-1/` and `job-2/` do.
 */
function scopeOf(reason: string): string {
  return reason.replace(/[/\d].*/s, '')
}
