/**
 * All keys of a prefix as of one revision, in bounded memory. Nodes keep no old versions, but the
 * watch history has what each change replaced. So a page gives the keys that have not changed since
 * that revision, and the history gives the others.
 */
import { compareBytes } from '../protocol/bytes.ts'
import { toList } from '../protocol/kv/transaction.ts'
import {
  type Changes,
  cursorAt,
  decodeChanges,
  decodeKvList,
  encodeKvQuery,
  type KvItem,
  type KvList,
  type WatchCursor,
  type WatchPosition,
} from '../protocol/protocol.ts'
import type { Dispatcher } from './connection/dispatcher.ts'

export interface ConsistentList {
  readonly revision: number
  /**
   * Yields each key once, in order except for keys that change meanwhile. Fails with `compacted`
   * when more changes happen between two pages than the history holds.
   */
  readonly pages: AsyncIterable<readonly KvItem[]>
}

/**
 * The position for asking the current revision. A node answers a watch from here at once, with
 * `from` = that revision + 1, read linearizably.
 */
const PRESENT: WatchPosition = { from: 0, skip: 0 }

export async function consistentList(
  dispatcher: Pick<Dispatcher, 'call'>,
  prefix: Uint8Array,
): Promise<ConsistentList> {
  const watch: WatchCursor = {
    ...PRESENT,
    target: prefix,
    isKey: false,
    hasPrevious: true,
    isBrief: true,
  }
  function changesAt(position: WatchPosition): Promise<Changes> {
    const cursor = cursorAt(watch, position)
    return dispatcher.call({ type: 'watch', cursor }, {}, ({ body }) => decodeChanges(body))
  }
  function pageAfter(after: Uint8Array | undefined): Promise<KvList> {
    const query = encodeKvQuery(toList(prefix, { after }))
    const request = { type: 'query', query, consistency: 'linearizable' } as const
    return dispatcher.call(request, {}, ({ body }) => decodeKvList(body))
  }
  let position: WatchPosition = await changesAt(PRESENT)
  const revision = position.from - 1

  async function* pages(): AsyncGenerator<readonly KvItem[]> {
    for (let after: Uint8Array | undefined; ;) {
      const { items, more } = await pageAfter(after)
      const unchanged = items.filter((item) => item.revision <= revision)
      // Whether an item that a change replaced must be yielded: it existed at `revision`, and is no
      // duplicate. Keys up to `after` were yielded with earlier pages, and a key that changed only
      // after this page was read is in `unchanged`.
      const isMissing = ({ key, revision: written }: KvItem): boolean =>
        written <= revision &&
        (after === undefined || compareBytes(key, after) > 0) &&
        !hasKey(unchanged, key)
      const end = (await changesAt(PRESENT)).from
      while (position.from < end) {
        const { from, skip, events } = await changesAt(position)
        position = { from, skip }
        const replaced = events.flatMap(({ previous }) => previous ?? []).filter(isMissing)
        if (replaced.length > 0) yield replaced
      }
      yield unchanged
      if (!more) return
      after = items.at(-1)?.key
    }
  }
  return { revision, pages: pages() }
}

function hasKey(sorted: readonly KvItem[], key: Uint8Array): boolean {
  for (let low = 0, high = sorted.length; low < high;) {
    const middle = (low + high) >> 1
    const order = compareBytes((sorted[middle] as KvItem).key, key)
    if (order === 0) return true
    if (order < 0) low = middle + 1
    else high = middle
  }
  return false
}
