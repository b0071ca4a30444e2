/** The answers to the queries for items. Pure. */

import { runWhole } from '../../../base/pure/slices.ts'
import { compareBytes, encodeBriefly, equalBytes, startsWith } from '../../../protocol/bytes.ts'
import {
  encodeKvGot,
  encodeKvList,
  ITEM_HEADER_BYTES,
  type ItemQuery,
  type KvItem,
  type KvList,
  type RangePage,
  type RangeQuery,
  revisionMistake,
} from '../../../protocol/protocol.ts'
import type { Keyspace } from './keyspace.ts'
import type { PackedItem } from './packed-item.ts'
import { hasLostChanges } from './reading/lost-changes.ts'
import { PastView } from './reading/past-view.ts'

/**
 * The size limit on the items in one page of a list or range. The first item is included even if it
 * is larger.
 */
export const LIST_BYTES_MAX = 1024 * 1024
/**
 * The answer to a get of a larger item is allocated on its own, and not in the shared buffer of
 * `encodeBriefly`.
 */
const BRIEF_BYTES_MAX = 1024
/**
 * A page at a past revision is cut to this many items if more of the range's items have changed
 * since, because those are sorted in one turn.
 */
const REPLACED_MAX = 2048

const NOTHING = new Uint8Array(0)

export function answer(keyspace: Keyspace, query: ItemQuery): Uint8Array {
  switch (query.type) {
    case 'get':
      return answerOf(keyspace.items.find(query.key).item)
    case 'list':
      return encodeKvList(listOf(keyspace, query, LIST_BYTES_MAX))
  }
}

export function listOf(
  keyspace: Keyspace,
  query: ItemQuery & { readonly type: 'list' },
  bytesMax: number,
): KvList {
  const { prefix, after, limit, keysOnly } = query
  const from = after !== null && compareBytes(prefix, after) < 0 ? after : prefix
  const items: KvItem[] = []
  let bytes = 0
  for (const item of keyspace.items.entries(from)) {
    const { key } = item
    if (after !== null && equalBytes(key, after)) continue
    if (!startsWith(key, prefix)) break
    const value = keysOnly ? NOTHING : item.value
    bytes += ITEM_HEADER_BYTES + key.length + value.length
    if (items.length >= limit || (items.length > 0 && bytes > bytesMax)) {
      return { items, more: true }
    }
    items.push(keysOnly ? keyOnly(item) : item)
  }
  return { items, more: false }
}

export function rangePageOf(keyspace: Keyspace, query: RangeQuery): RangePage {
  const { keysOnly } = query
  const { compactedRevision, history } = keyspace
  const revision = query.revision || keyspace.revision
  const isLost = runWhole(hasLostChanges(keyspace, query, revision + 1))
  const known = Math.min(history.oldestRevision - 1, isLost ? Number.POSITIVE_INFINITY : revision)
  const revisions = {
    oldestRevision: Math.max(compactedRevision, known),
    latestRevision: keyspace.revision,
  }
  const items: KvItem[] = []
  if (revisionMistake(revisions, revision) !== null) return { items, more: false, ...revisions }
  const view = new PastView(keyspace, query, revision, () => {})
  const shortLimit = Math.min(query.limit, REPLACED_MAX)
  runWhole(view.load(shortLimit + 1))
  const limit = view.replaced.length > shortLimit ? shortLimit : query.limit
  let bytes = 0
  for (const item of view.entries()) {
    if (item === null) continue
    bytes += ITEM_HEADER_BYTES + item.key.length + (keysOnly ? 0 : item.value.length)
    if (items.length >= limit || (items.length > 0 && bytes > LIST_BYTES_MAX)) {
      history.paged()
      return { items, more: true, ...revisions }
    }
    items.push(keysOnly ? keyOnly(item) : item)
  }
  return { items, more: false, ...revisions }
}

/**
 * Returns the same bytes as encodeKvGot without encoding each field again. A small answer shares a
 * buffer, so do not keep it for long.
 */
function answerOf(item: PackedItem | null): Uint8Array {
  if (item === null || item.bytes > BRIEF_BYTES_MAX) return encodeKvGot(item)
  return encodeBriefly((writer, found) => found.writeTo(writer.u8(1)), item)
}

function keyOnly(item: KvItem): KvItem {
  const { key, revision, createRevision, version, lease, mediaType } = item
  return { key, value: NOTHING, revision, createRevision, version, lease, mediaType }
}
