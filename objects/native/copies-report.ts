/**
 * Finds the objects with a chunk that no reachable member holds, or only one, by the catalog. It
 * reads no disk.
 */

import { PAGE_ENTRIES_MAX } from '../../node/state/catalog/listing.ts'
import type { FileRequests } from '../../protocol/admin/table.ts'
import type { DamagedFile } from '../../protocol/objects.ts'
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
  { bucket, after, listsSingle }: FileRequests['check'][0],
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
  const single: DamagedFile[] = []
  const found = { damaged, ...(listsSingle && { single }) }
  const endMs = host.nowMs() + PAGE_MS_MAX
  let pausedMs = host.nowMs()
  for (const [at, { key, isInline }] of entries.entries()) {
    if (isInline) continue
    const copies = await copiesOf(
      host,
      await host.read((catalog) => catalog.object(bucket, key)?.extents ?? []),
    )
    const missing = copies.filter(({ holders }) => !holders.some((one) => layout.isSound(one)))
    const isDamaged = missing.length > 0
    const short = isDamaged ? missing : copies.filter(({ holders }) => layout.hasOneCopy(holders))
    const holders = layout.members
      .map(({ memberId }) => memberId)
      .filter(
        (one) =>
          (isDamaged || layout.isSound(one)) && short.some((set) => set.holders.includes(one)),
      )
    const missingChunks = missing.reduce((sum, { chunks }) => sum + chunks, 0)
    const list = isDamaged ? damaged : single
    if (short.length > 0) list.push({ bucket, key, holders, missingChunks })
    if (host.nowMs() > endMs) return { checked: at + 1, ...found, next: key }
    if (host.nowMs() < pausedMs + SLICE_MS) continue
    await host.sleep(0)
    pausedMs = host.nowMs()
  }
  return { checked: entries.length, ...found, next: next?.key ?? null }
}
