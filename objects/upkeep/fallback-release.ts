/**
 * On the leader, deletes a *fallback* once the version that replaced it has enough copies. A
 * fallback is the earlier version of a file or database, kept while the newer one has only one copy
 * (catalog/fallbacks.ts).
 */
import type { Catalog } from '../../node/state/catalog/catalog.ts'
import { isBefore, newestFiles } from '../../node/state/catalog/database-files.ts'
import { chunksOf, type Fallback, fallbacksAfter } from '../../node/state/catalog/fallbacks.ts'
import { type Layout, layoutOf } from '../chunks/placement.ts'
import { type Host, propose } from '../host.ts'

const PAGE_UNITS = 100
/** While a stand-by is off, the same fallbacks are checked over and over. This limits the cost. */
const PAUSE_MS_PER_UNIT = 1

export async function releaseFallbacks(host: Host): Promise<void> {
  for (let last: Fallback | undefined; host.view().isLeader;) {
    const [page, needless] = await host.read((catalog) => {
      const page = [] as Fallback[]
      const layout = layoutOf(catalog, host)
      for (const one of fallbacksAfter(catalog, last)) if (page.push(one) === PAGE_UNITS) break
      return [page, page.filter((one) => isNeedless(catalog, layout, one))] as const
    })
    if (needless.length > 0) {
      const units = needless.map(({ bucket, unit, id }) => ({ bucket, key: unit, id }))
      await propose(host, { type: 'releaseFallbacks', units })
    }
    if (page.length < PAGE_UNITS) return
    last = page.at(-1)
    await host.sleep((page.length - needless.length) * PAUSE_MS_PER_UNIT)
  }
}

/**
 * Only copies on current members with working disks count. So if the newer version is lost with its
 * member, the fallback stays.
 */
function isNeedless(catalog: Catalog, layout: Layout, fallback: Fallback): boolean {
  const { bucket, unit, position } = fallback
  const counts = (id: number): boolean =>
    layout.member(id).memberId !== undefined && !layout.member(id).fault
  const isSafe = (key: string): boolean => {
    for (const chunk of chunksOf(catalog, catalog.storage(bucket, key)?.extents ?? []))
      if ((chunk?.holders.filter(counts).length ?? 0) < Math.min(2, layout.copiesWanted()))
        return false
    return true
  }
  if (position === undefined) return isSafe(unit)
  const files = newestFiles(catalog, bucket, unit)
  const unsafeAt = files.findIndex(({ key }) => !isSafe(key))
  const lastSafe = files[unsafeAt - 1]
  return unsafeAt === -1 || (lastSafe !== undefined && !isBefore(lastSafe, position))
}
