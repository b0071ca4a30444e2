/**
 * Finds the objects with a chunk that no reachable member holds, by the catalog. It reads no disk.
 */
import type { DamagedFile, FileRequests } from '../../protocol/objects.ts'
import { PAGE_ENTRIES_MAX } from '../catalog/listing.ts'
import { copiesOf } from '../chunks/holder-sets.ts'
import { layoutOf } from '../chunks/placement.ts'
import type { Caller } from '../host.ts'
import type { ObjectStore } from '../store.ts'

const SLICE_MS = 5
/** A page of a check ends after this time, well before the client's timeout. */
const PAGE_MS_MAX = 1000

export async function checkPage(
  store: ObjectStore,
  caller: Caller,
  { bucket, after }: FileRequests['check'][0],
): Promise<FileRequests['check'][1]> {
  const { host } = store
  const { entries, next } = await store.list(caller, {
    bucket,
    after,
    prefix: '',
    delimiter: '',
    limit: PAGE_ENTRIES_MAX,
  })
  const layout = await host.read((catalog) => layoutOf(catalog, host))
  const damaged: DamagedFile[] = []
  const endMs = host.nowMs() + PAGE_MS_MAX
  let pausedMs = host.nowMs()
  for (const [at, { key, isInline }] of entries.entries()) {
    if (isInline) continue
    const copies = await copiesOf(
      host,
      await host.read((catalog) => catalog.object(bucket, key)?.extents ?? []),
    )
    const missing = copies.filter(({ holders }) => !holders.some((one) => layout.isSound(one)))
    const holders = layout.members
      .map(({ memberId }) => memberId)
      .filter((one) => missing.some((set) => set.holders.includes(one)))
    if (missing.length > 0)
      damaged.push({
        bucket,
        key,
        holders,
        missingChunks: missing.reduce((sum, { chunks }) => sum + chunks, 0),
      })
    if (host.nowMs() > endMs) return { checked: at + 1, damaged, next: key }
    if (host.nowMs() < pausedMs + SLICE_MS) continue
    await host.sleep(0)
    pausedMs = host.nowMs()
  }
  return { checked: entries.length, damaged, next: next?.key ?? null }
}
