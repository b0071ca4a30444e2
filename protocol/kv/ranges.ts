/** The query `range`: one page of the keys between two bounds, now or at a past revision. Pure. */
import { ByteReader, ByteWriter, compareBytes } from '../bytes.ts'
import { keyAfter, rangeOf } from './keys.ts'
import { decodeKvList, encodeKvList, type KvList, type KvQuery } from './queries.ts'

export type RangeQuery = Extract<KvQuery, { readonly type: 'range' }>

/**
 * A page with the span of readable revisions. It has no items when the requested revision lies
 * outside that span.
 */
export interface RangePage extends KvList {
  readonly oldestRevision: number
  readonly latestRevision: number
}

/** The bounds and revision that narrow a list. Revision 0 means the current revision. */
export interface ListBounds {
  readonly from: Uint8Array | null
  readonly to: Uint8Array | null
  readonly revision: number
}

export function rangeOfList(
  list: Omit<Extract<KvQuery, { readonly type: 'list' }>, 'type'>,
  bounds: ListBounds,
): RangeQuery {
  const { prefix, after, limit, keysOnly } = list
  const starts = [prefix, after && keyAfter(after), bounds.from].filter((one) => one !== null)
  const ends = [rangeOf(prefix).to, bounds.to].filter((one) => one !== null)
  const from = starts.sort(compareBytes).at(-1) ?? prefix
  const to = ends.sort(compareBytes)[0] ?? null
  return { type: 'range', from, to, revision: bounds.revision, limit, keysOnly }
}

export function rangeOfKey(key: Uint8Array, revision: number): RangeQuery {
  return { type: 'range', from: key, to: keyAfter(key), revision, limit: 1, keysOnly: false }
}

/**
 * Returns the error for a `revision` that is in the future or compacted, or null when it can be
 * read.
 */
export function revisionMistake(
  { oldestRevision, latestRevision }: Omit<RangePage, keyof KvList>,
  revision: number,
): readonly [code: 'bad-request' | 'compacted', message: string] | null {
  if (revision > latestRevision) {
    return ['bad-request', `revision ${revision} is in the future; the latest is ${latestRevision}`]
  }
  if (revision === 0 || revision >= oldestRevision) return null
  return [
    'compacted',
    `revision ${revision} is no longer in the history; the oldest one left is ${oldestRevision}`,
  ]
}

export function encodeRangePage(page: RangePage): Uint8Array {
  const list = encodeKvList(page)
  const writer = new ByteWriter(8 + 8 + list.length)
  return writer.u64(page.oldestRevision).u64(page.latestRevision).raw(list).finish()
}

export function decodeRangePage(bytes: Uint8Array): RangePage {
  const reader = new ByteReader(bytes)
  const oldestRevision = reader.u64()
  const latestRevision = reader.u64()
  const { items, more } = decodeKvList(reader.rest())
  return { items, more, oldestRevision, latestRevision }
}
