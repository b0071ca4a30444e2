/** What `list` returns: one page for a caller that awaits it, and all pages for a loop. */

import { decodeUtf8, LIST_LIMIT_DEFAULT, type ListRange } from '../protocol/kv/transaction.ts'
import type { KvItem } from '../protocol/protocol.ts'

/** An item with its key and its value as text (UTF-8). */
export interface TextItem extends Omit<KvItem, 'key' | 'value'> {
  /** Decoded as UTF-8. */
  readonly key: string
  /** Decoded as UTF-8; empty with `keysOnly`. */
  readonly value: string
}

export interface Page<Item> {
  /** The items, in key order. */
  readonly items: readonly Item[]
  /** Whether further keys follow the last item. */
  readonly more: boolean
  /**
   * The revision that the page shows. It is set only with the options `from`, `to` or `atRevision`.
   */
  readonly revision?: number
}

export type Listing<Item> = Promise<Page<Item>> & AsyncIterable<Item>

export function textItemOf(item: KvItem): TextItem {
  return { ...item, key: decodeUtf8(item.key), value: decodeUtf8(item.value) }
}

/** Asks for the first page at once, and for each further page when the loop needs it. */
export function listing<Item>(
  readPage: (range: ListRange) => Promise<Page<KvItem>>,
  range: ListRange,
  convert: (item: KvItem) => Item,
): Listing<Item> {
  const first = readPage(range)
  const converted = first.then((page) => ({ ...page, items: page.items.map(convert) }))
  async function* all(): AsyncGenerator<Item> {
    yield* (await converted).items
    let left = range.limit ?? Number.POSITIVE_INFINITY
    for (let page = await first; ;) {
      left -= page.items.length
      // The next page starts after the key's raw bytes, because decoding alters a key that is not
      // valid UTF-8.
      const after = page.items.at(-1)?.key
      if (!page.more || left <= 0 || after === undefined) return
      page = await readPage({ ...range, after, limit: Math.min(left, LIST_LIMIT_DEFAULT) })
      yield* page.items.map(convert)
    }
  }
  // The loop may begin later. Until then a failure must not count as unhandled.
  converted.catch(() => {})
  return Object.assign(converted, { [Symbol.asyncIterator]: all })
}
