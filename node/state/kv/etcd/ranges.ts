/** What etcd's Range selects, and whether a comparison holds. Pure. */
import { compareBytes } from '../../../../protocol/bytes.ts'
import {
  COMPARE_RESULT,
  COMPARE_TARGET,
  type Compare,
  type RangeRequest,
  SORT_ORDER,
  SORT_TARGET,
  type Span,
} from '../../../../protocol/etcd/messages.ts'
import { rangeOfSpan } from '../../../../protocol/etcd/requests.ts'
import type { KvItem } from '../../../../protocol/protocol.ts'
import type { Keyspace } from '../keyspace.ts'
import type { View } from '../view.ts'
import type { Answer } from './answer.ts'

type Order = (a: KvItem, b: KvItem) => number

const ORDERS: Readonly<Record<number, Order>> = {
  [SORT_TARGET.version]: (a, b) => a.version - b.version,
  [SORT_TARGET.create]: (a, b) => a.createRevision - b.createRevision,
  [SORT_TARGET.mod]: (a, b) => a.revision - b.revision,
  [SORT_TARGET.value]: (a, b) => compareBytes(a.value, b.value),
}

/** Comparing so many bytes takes about as long as looking at an item. */
const BYTES_PER_ITEM = 256

/** Returns the items of the span (etcd's `key` and `range_end`: one key or a range) in key order. */
export function itemsIn(view: View, span: Span): Iterable<KvItem> {
  if (span.rangeEnd.length > 0) return view.entries(rangeOfSpan(span))
  const item = view.get(span.key)
  return item === null ? [] : [item]
}

/** Runs a Range request, and writes its result: whether there is more, the count of keys in the range, and the items. */
export function writeRange(answer: Answer, view: View, request: RangeRequest): void {
  const { limit, countOnly } = request
  const isKey = request.rangeEnd.length === 0
  const items = countOnly ? [] : selected(answer, view, request)
  const more = limit > 0 && items.length > limit
  if (more) items.length = limit
  const count = isKey ? items.length || +(view.get(request.key) !== null) : null
  answer.writer.u8(+more).u64(count ?? view.count(rangeOfSpan(request)))
  answer.list(items, request.keysOnly)
}

/** Returns the items filtered and sorted, with at least one item beyond the limit if there is one. Ties stay in the order of their keys. */
function selected(answer: Answer, view: View, request: RangeRequest): KvItem[] {
  const { limit, sortOrder } = request
  const order = ORDERS[request.sortTarget]
  const isDescending = sortOrder === SORT_ORDER.descend
  const isFiltered = hasFilter(request)
  // With a sort target but neither a sort order nor a filter, etcd 3.5 reads only the first `limit` + 1 keys and sorts those. So does this.
  const needsAll = order === undefined ? isDescending : sortOrder !== SORT_ORDER.none || isFiltered
  const items: KvItem[] = []
  for (const item of itemsIn(view, request)) {
    if (isFiltered && !passes(item, request)) continue
    items.push(item)
    if (limit <= 0) answer.expect(items.length)
    else if (!needsAll && items.length > limit) break
  }
  if (order === undefined) return isDescending ? items.reverse() : items
  // A formula counts the sort against the work limit. The real number of comparisons depends on the engine, so members could disagree on it.
  answer.spend(sortingWork(items, request.sortTarget === SORT_TARGET.value))
  return items.sort(isDescending ? (a, b) => order(b, a) : order)
}

function sortingWork(items: readonly KvItem[], byValue: boolean): number {
  const bytes = byValue ? items.reduce((sum, item) => sum + item.value.length, 0) : 0
  const rounds = 32 - Math.clz32(items.length)
  return (rounds * (items.length + bytes / BYTES_PER_ITEM)) / 4
}

function hasFilter(request: RangeRequest): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request
  return (minModRevision || maxModRevision || minCreateRevision || maxCreateRevision) !== 0
}

function passes({ revision, createRevision }: KvItem, request: RangeRequest): boolean {
  const isWithin = (value: number, min: number, max: number): boolean =>
    value >= min && (max === 0 || value <= max)
  return (
    isWithin(revision, request.minModRevision, request.maxModRevision) &&
    isWithin(createRevision, request.minCreateRevision, request.maxCreateRevision)
  )
}

/** Whether the comparison holds for all keys in its span. If there are none, version, revisions and lease count as 0, and comparing values fails. */
export function holds(keyspace: Keyspace, view: View, compare: Compare, answer: Answer): boolean {
  let isEmpty = true
  for (const item of itemsIn(view, compare)) {
    answer.spend(compare.value.length / BYTES_PER_ITEM)
    if (!isSatisfied(compare.result, orderOf(keyspace, item, compare))) return false
    isEmpty = false
  }
  if (!isEmpty) return true
  if (compare.target === COMPARE_TARGET.value) return false
  return isSatisfied(compare.result, -Number(compare.number))
}

function orderOf(keyspace: Keyspace, item: KvItem, { target, value, number }: Compare): number {
  switch (target) {
    case COMPARE_TARGET.value:
      return compareBytes(item.value, value)
    case COMPARE_TARGET.lease:
      return Number(keyspace.leaseIds.shown(item.lease) - number)
    case COMPARE_TARGET.create:
      return item.createRevision - Number(number)
    case COMPARE_TARGET.mod:
      return item.revision - Number(number)
    default:
      return item.version - Number(number)
  }
}

function isSatisfied(result: number, order: number): boolean {
  if (result === COMPARE_RESULT.greater) return order > 0
  if (result === COMPARE_RESULT.less) return order < 0
  return (order === 0) === (result === COMPARE_RESULT.equal)
}
