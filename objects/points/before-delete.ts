/** Takes the restore point before a bulk delete, for any caller that may write. */
import { parseRetention } from '../../base/retention.ts'
import { Semaphore } from '../../base/semaphore.ts'
import type { FileRequests } from '../../protocol/admin/table.ts'
import {
  DELETE_REASONS,
  type DeleteKind,
  type DeletePoint,
  kindOfPoint,
  POINTS_LEVEL,
} from '../../protocol/points.ts'
import type { Catalog } from '../catalog/catalog.ts'
import type { Host } from '../host.ts'
import type { ObjectStore } from '../store.ts'
import { shortagesOf } from './shortages.ts'
import { storedPoints, takePoint } from './taking.ts'

/**
 * A point reads the whole state, and only the newest 50 of a kind are kept. So after a burst,
 * scripts get one every half hour, and each of those lasts for at least 20 hours.
 */
const BUDGETS: Readonly<Record<DeleteKind, { readonly burst: number; readonly everyMs: number }>> =
  {
    confirmed: { burst: 30, everyMs: 5000 },
    script: { burst: 10, everyMs: 1_800_000 },
  }

/** Parallel requests take turns, or each would find the whole budget. */
const TURNS = new WeakMap<ObjectStore, Semaphore>()

export function pointBeforeDelete(
  store: ObjectStore,
  { what, kind, isDryRun }: FileRequests['pointBeforeDelete'][0],
): Promise<DeletePoint> {
  const { host } = store
  const turns = TURNS.get(store) ?? new Semaphore(1)
  TURNS.set(store, turns)
  return turns.run(async () => {
    const obstacle = await host.read((catalog) => obstacleOf(host, catalog, kind))
    const taken = obstacle || isDryRun ? null : await takePoint(store, DELETE_REASONS[kind] + what)
    return { obstacle, point: taken?.id ?? null }
  })
}

function obstacleOf(host: Host, catalog: Catalog, kind: DeleteKind): DeletePoint['obstacle'] {
  const { restorePoints, featureLevel } = host.settings()
  if (featureLevel < POINTS_LEVEL || parseRetention(restorePoints ?? '') === null) return 'off'
  // The delete is the way out of a shortage, and a point would keep what it frees.
  if (host.stateRoom().freeBytes <= 0 || shortagesOf(host, catalog, new Map(), 0).length > 0)
    return 'full'
  const ages = storedPoints(catalog)
    .filter(({ reason }) => kindOfPoint(reason) === kind)
    .map(({ atMs }) => Math.abs(host.wallClockMs() - atMs))
  return isWithinBudget(ages, kind) ? null : 'frequent'
}

/** `ages` has the age of each point of this kind, the oldest first. */
function isWithinBudget(ages: readonly number[], kind: DeleteKind): boolean {
  const { burst, everyMs } = BUDGETS[kind]
  return ages.every((ageMs, at) => ageMs >= (ages.length - at + 1 - burst) * everyMs)
}
