/** What etcd's Range selects, and whether a comparison holds. Pure. */

import type { Sliced } from '../../../../base/pure/slices.ts'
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
import type { KeyRange, KvItem } from '../../../../protocol/protocol.ts'
import type { ItemList, ItemOrder } from '../reading/item-list.ts'
import type { Source } from '../reading/source.ts'
import type { Items } from '../reading/view.ts'
import type { Answer } from './answer.ts'

/** The field of an item that each SORT_TARGET names. */
const SORTED_FIELDS = ['key', 'version', 'createRevision', 'revision', 'value'] as const

/** Comparing so many bytes takes about as long as looking at an item. */
const BYTES_PER_ITEM = 256

/**
 * Returns the items of the span (etcd's `key` and `range_end`: one key or a range) as
 * `Items.entries` does.
 */
export function itemsIn(view: Items, span: Span): Iterable<KvItem | null> {
  if (span.rangeEnd.length > 0) return view.entries(rangeOfSpan(span))
  const item = view.get(span.key)
  return item === null ? [] : [item]
}

/**
 * Whether the request's answer is the present item of one key, if there is one. A limit or a sort
 * order cannot change such an answer.
 */
export function selectsOneItem(request: RangeRequest): boolean {
  const { rangeEnd, revision, countOnly } = request
  return rangeEnd.length === 0 && revision <= 0 && !countOnly && !hasFilter(request)
}

/**
 * Returns how many items from the start of the range are enough to select the request's items, or
 * Infinity if all may be needed.
 */
export function leadingItemsOf(request: RangeRequest): number {
  if (request.countOnly) return 1
  const isCut = request.limit > 0 && !hasFilter(request) && !needsAll(request)
  return isCut ? request.limit + 1 : Number.POSITIVE_INFINITY
}

/**
 * For an unfiltered request in descending key order, returns the subrange with the last `limit` + 1
 * keys, which is all that must be scanned. Returns null for any other request, without a limit, or
 * if the range has no more keys than that.
 */
export function tailOf({ sorted }: Source, request: RangeRequest): KeyRange | null {
  const { sortOrder, sortTarget, limit } = request
  const isReversed = sortTarget === SORT_TARGET.key && sortOrder === SORT_ORDER.descend
  if (!isReversed || limit <= 0 || hasFilter(request)) return null
  const range = rangeOfSpan(request)
  const surplus = sorted.count(range) - (limit + 1)
  return surplus > 0 ? sorted.without(range, surplus) : null
}

/**
 * Runs a Range request, and writes its result: `more` (whether the limit left items out), the count
 * of keys in the range, and the items. Returns `more`. With a `tail` (see `tailOf`), only that
 * subrange is scanned for items.
 */
export function* writeRange(
  answer: Answer,
  view: Items,
  request: RangeRequest,
  tail: KeyRange | null,
): Sliced<boolean> {
  const { limit, countOnly } = request
  const isKey = request.rangeEnd.length === 0
  const items = answer.newList()
  if (!countOnly)
    yield* select(answer, tail ? view.entries(tail) : itemsIn(view, request), request, items)
  const more = limit > 0 && items.length > limit
  if (more) items.length = limit
  const count = isKey
    ? items.length || +(view.get(request.key) !== null)
    : yield* view.count(rangeOfSpan(request))
  answer.writer.u8(+more).u64(count)
  yield* answer.list(items, request.keysOnly)
  return more
}

/**
 * Fills `into` with the filtered and sorted items, with one beyond the limit if there is one. Ties
 * stay in the order of their keys.
 */
function* select(
  answer: Answer,
  items: Iterable<KvItem | null>,
  request: RangeRequest,
  into: ItemList,
): Sliced {
  const { limit } = request
  const field = SORTED_FIELDS[request.sortTarget] ?? 'key'
  const order: ItemOrder = { field, isDescending: request.sortOrder === SORT_ORDER.descend }
  const countMax = limit > 0 ? limit + 1 : Number.POSITIVE_INFINITY
  const isFiltered = hasFilter(request)
  const isExhaustive = needsAll(request)
  let count = 0
  let valueBytes = 0
  for (const item of items) {
    if (answer.pace.isDue()) yield
    if (item === null || (isFiltered && !passes(item, request))) continue
    into.push(item)
    count++
    if (field === 'value') valueBytes += item.value.length
    if (limit <= 0) answer.expect(count)
    else if (!isExhaustive && count > limit) break
    else if (into.hasOutgrown(countMax)) yield* into.sort(order, countMax)
  }
  // Charge the sort by an n log n formula and not by actual comparisons, so that all members charge
  // the same whatever their sort algorithm.
  const rounds = 32 - Math.clz32(count)
  if (field !== 'key') answer.spend((rounds * (count + valueBytes / BYTES_PER_ITEM)) / 4)
  if (field !== 'key' || order.isDescending) yield* into.sort(order, countMax)
}

/** Whether all items must be seen before the limit can be applied. */
function needsAll(request: RangeRequest): boolean {
  if (request.sortTarget === SORT_TARGET.key) return request.sortOrder === SORT_ORDER.descend
  // With a sort target but neither a sort order nor a filter, etcd 3.5 reads only the first `limit`
  // + 1 keys and sorts those. So does this.
  return request.sortOrder !== SORT_ORDER.none || hasFilter(request)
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

/**
 * Whether the comparison holds for all keys in its span. If there are none, version, revisions and
 * lease count as 0, and comparing values fails.
 */
export function* holds(
  source: Source,
  view: Items,
  compare: Compare,
  answer: Answer,
): Sliced<boolean> {
  let isEmpty = true
  for (const item of itemsIn(view, compare)) {
    if (answer.pace.isDue(compare.value.length)) yield
    if (item === null) continue
    answer.spend(compare.value.length / BYTES_PER_ITEM)
    if (!isSatisfied(compare.result, orderOf(source, item, compare))) return false
    isEmpty = false
  }
  if (!isEmpty) return true
  if (compare.target === COMPARE_TARGET.value) return false
  return isSatisfied(compare.result, -Number(compare.number))
}

function orderOf(source: Source, item: KvItem, { target, value, number }: Compare): number {
  switch (target) {
    case COMPARE_TARGET.value:
      return compareBytes(item.value, value)
    case COMPARE_TARGET.lease:
      return Number(source.leaseIds.shown(item.lease) - number)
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
