/**
 * The present items, with an overlay of what a transaction's earlier steps would change. It is
 * valid until its source changes. Pure.
 */

import { Pace, type Sliced } from '../../../../base/pure/slices.ts'
import { compareBytes } from '../../../../protocol/bytes.ts'
import { isClaim, isInRange, type KeyRange, type KvItem } from '../../../../protocol/protocol.ts'
import { createOrderedMap, type OrderedMap } from '../../ordered-map.ts'
import type { Source } from './source.ts'

/**
 * Charges a request for the items or events that were scanned. It may throw to abort a request that
 * takes too long.
 */
export type Spend = (items: number) => void

export interface Items {
  get(key: Uint8Array): KvItem | null
  count(range: KeyRange): Sliced<number>
  /**
   * Yields the items of the range in key order. It yields null for each stored item that it skips,
   * so that the caller can pause there too.
   */
  entries(range: KeyRange): Iterable<KvItem | null>
}

export class View implements Items {
  readonly #source: Source
  readonly #spend: Spend
  /** The items that differ from the keyspace. A null value means that the key is absent. */
  #overlay: OrderedMap<KvItem | null> | null = null
  /**
   * The keyspace's items in these ranges count as deleted, except for protected claims
   * (`Keyspace.isProtected`) and keys that the overlay sets.
   */
  readonly #deleted: KeyRange[] = []

  constructor(source: Source, spend: Spend) {
    this.#source = source
    this.#spend = spend
  }

  set(key: Uint8Array, item: KvItem | null): void {
    this.#overlay ??= createOrderedMap()
    this.#overlay.set(key, item)
  }

  /**
   * Makes the keys in the range absent in this view. Protected lock claims stay, because only the
   * end of their lease removes them.
   */
  deleteRange(range: KeyRange): void {
    this.#deleted.push(range)
    for (const [key, item] of this.#overlayIn(range)) {
      if (!isClaim(item)) this.set(key, null)
    }
  }

  get(key: Uint8Array): KvItem | null {
    const laid = this.#overlay?.get(key)
    if (laid !== undefined) return laid
    const item = this.#source.itemOf(key)
    return item === null || this.#isDeleted(item, this.#deleted) ? null : item
  }

  *count(range: KeyRange): Sliced<number> {
    let count = 0
    if (this.#deletedIn(range).length > 0) {
      const pace = new Pace()
      for (const item of this.entries(range)) {
        if (item !== null) count++
        if (pace.isDue()) yield
      }
      return count
    }
    count = yield* countPresent(this.#source, range, this.#spend)
    for (const [key, item] of this.#overlayIn(range)) {
      count += Number(item !== null) - Number(this.#source.itemOf(key) !== null)
    }
    return count
  }

  *entries(range: KeyRange): Generator<KvItem | null> {
    const deleted = this.#deletedIn(range)
    const laid = this.#overlayIn(range)
    let at = 0
    for (const item of this.#source.sorted.entries(range)) {
      this.#spend(1 + deleted.length)
      let order = 1
      for (let next = laid[at]; next !== undefined && order !== 0; next = laid[++at]) {
        order = compareBytes(next[0], item.key)
        if (order > 0) break
        if (next[1] !== null) yield next[1]
      }
      yield order === 0 || this.#isDeleted(item, deleted) ? null : item
    }
    for (const [, item] of laid.slice(at)) if (item !== null) yield item
  }

  #overlayIn(range: KeyRange): [key: Uint8Array, item: KvItem | null][] {
    const laid: [Uint8Array, KvItem | null][] = []
    for (const [key, item] of this.#overlay?.entries(range.from) ?? []) {
      if (!isInRange(key, range)) break
      laid.push([key, item])
    }
    this.#spend(laid.length)
    return laid
  }

  #deletedIn({ from, to }: KeyRange): KeyRange[] {
    return this.#deleted.filter(
      (range) => isInRange(range.from, { from, to }) || isInRange(from, range),
    )
  }

  #isDeleted(item: KvItem, ranges: readonly KeyRange[]): boolean {
    return ranges.some((range) => isInRange(item.key, range)) && !isClaim(item)
  }
}

/**
 * Counting this many keys is charged as scanning one item, because a count adds up whole blocks of
 * items (../block.ts) without reading them.
 */
const COUNTED_PER_ITEM = 16

/** Counts the source's keys in the range, and charges for that. */
export function* countPresent({ sorted }: Source, range: KeyRange, spend: Spend): Sliced<number> {
  const pace = new Pace()
  let count = 0
  for (const { start, end } of sorted.runs(range)) {
    count += end - start
    if (pace.isDue()) yield
  }
  spend(count / COUNTED_PER_ITEM)
  return count
}
