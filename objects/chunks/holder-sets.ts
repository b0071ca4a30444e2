/** Counts the chunks of an object by the members that hold them. It reads no disk. */

import type { Extent } from '../../node/state/catalog/records.ts'
import type { FileRequests } from '../../protocol/admin/table.ts'
import type { Host } from '../host.ts'

const PAGE_CHUNKS = 1000

export async function copiesOf(
  host: Host,
  extents: readonly Extent[],
): Promise<FileRequests['where'][1]['copies']> {
  const sets = new Map<string, { holders: readonly number[]; chunks: number }>()
  let count = 0
  for (const { blob } of extents) {
    for (let after: string | undefined = ''; after !== undefined;) {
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
