/** Completes a list of keys without values, so that the volumes in it can be recognised. */

import type { KvItem, ListOptions } from '../../client/client.ts'
import { volumeKeyOf } from '../../protocol/volumes.ts'
import type { ShellClient } from '../output/types.ts'

/** Only its value tells the base of a volume from a user's key of that name, so this reads it. */
export function withBases(
  client: ShellClient,
  items: readonly KvItem[],
  options: Pick<ListOptions, 'atRevision' | 'consistency' | 'signal'>,
): Promise<KvItem[]> {
  return Promise.all(
    items.map(async (item) => {
      if (volumeKeyOf(item.key)?.role !== 'base') return item
      const [first] = (await client.listBytes(item.key, { ...options, limit: 1 })).items
      return first && Buffer.compare(first.key, item.key) === 0 ? first : item
    }),
  )
}
