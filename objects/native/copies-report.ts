/** Tells which members hold the chunks of objects, by the catalog. It reads no disk. */
import type { DamagedFile, FileRequests } from '../../protocol/objects.ts'
import { PAGE_ENTRIES_MAX } from '../catalog/listing.ts'
import type { Extent } from '../catalog/records.ts'
import { layoutOf } from '../chunks/placement.ts'
import type { Caller, Host } from '../host.ts'
import type { ObjectStore } from '../store.ts'

const PAGE_CHUNKS = 1000
const SLICE_MS = 5
/** A page of a check ends after this time, well before the client's timeout. */
const PAGE_MS_MAX = 1000

export async function copiesOf(
  host: Host,
  extents: readonly Extent[],
): Promise<FileRequests['where'][1]['copies']> {
  const sets = new Map<string, { holders: readonly number[]; chunks: number }>()
  let count = 0
  for (const { blob } of extents) {
    for (let after: string | undefined = ''; after !== undefined; ) {
      const from: string = after
      const page = await host.read((catalog) => catalog.chunks(blob, from, PAGE_CHUNKS))
      for (const { holders } of page) {
        sets.set(`${holders}`, { holders, chunks: 1 + (sets.get(`${holders}`)?.chunks ?? 0) })
        if (++count % PAGE_CHUNKS === 0) await host.sleep(0)
      }
      after = page[PAGE_CHUNKS - 1]?.name
    }
  }
  return [...sets.values()]
}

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
