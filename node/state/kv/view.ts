/**
 * The items as they were at a past revision, or as a transaction's earlier steps would leave them: the present items with an overlay. It never
 * changes the keyspace, and is valid only until the keyspace changes. Pure.
 */
import { compareBytes } from '../../../protocol/bytes.ts'
import { isInRange, type KeyRange, type KvItem } from '../../../protocol/protocol.ts'
import { createOrderedMap, type OrderedMap } from '../ordered-map.ts'
import type { Keyspace } from './keyspace.ts'

/** Charges a request for the items or events that were scanned. It may throw to abort a request that takes too long. */
export type Spend = (items: number) => void

export class View {
  readonly #keyspace: Keyspace
  readonly #spend: Spend
  /** The items that differ from the keyspace. A null value means that the key is absent. */
  #overlay: OrderedMap<KvItem | null> | null = null
  /** The keyspace's items in these ranges count as deleted, except for protected claims and keys that the overlay sets. */
  readonly #deleted: KeyRange[] = []

  constructor(keyspace: Keyspace, spend: Spend) {
    this.#keyspace = keyspace
    this.#spend = spend
  }

  /** Returns the view at a past revision, which is correct only for the keys in `range`. The history must reach back to `revision`. */
  static at(keyspace: Keyspace, revision: number, range: KeyRange, spend: Spend): View {
    const view = new View(keyspace, spend)
    if (revision === keyspace.revision) return view
    const events = keyspace.history.scan(revision + 1, range, (key, previous) => {
      if (view.#overlay?.has(key) !== true) view.set(key, previous())
    })
    spend(events)
    return view
  }

  set(key: Uint8Array, item: KvItem | null): void {
    this.#overlay ??= createOrderedMap()
    this.#overlay.set(key, item)
  }

  /** Makes the keys in the range absent in this view. Protected lock claims stay, because only the end of their lease removes them. */
  deleteRange(range: KeyRange): void {
    this.#deleted.push(range)
    for (const [key, item] of this.#overlayIn(range)) {
      if (!this.#keyspace.isProtected(item)) this.set(key, null)
    }
  }

  get(key: Uint8Array): KvItem | null {
    const laid = this.#overlay?.get(key)
    if (laid !== undefined) return laid
    const { item } = this.#keyspace.items.find(key)
    return item === null || this.#isDeleted(item, this.#deleted) ? null : item
  }

  count(range: KeyRange): number {
    const { items } = this.#keyspace
    let count = 0
    if (this.#deletedIn(range).length > 0) {
      for (const _ of this.entries(range)) count++
      return count
    }
    count = items.count(range, Number.POSITIVE_INFINITY)
    this.#spend(count / COUNTED_PER_ITEM)
    for (const [key, item] of this.#overlayIn(range)) {
      count += Number(item !== null) - Number(items.find(key).item !== null)
    }
    return count
  }

  /** Yields the items of the range in key order. */
  *entries(range: KeyRange): Generator<KvItem> {
    const deleted = this.#deletedIn(range)
    const laid = this.#overlayIn(range)
    let at = 0
    for (const item of this.#keyspace.items.entries(range.from)) {
      const { key } = item
      if (range.to !== null && compareBytes(key, range.to) >= 0) break
      this.#spend(1 + deleted.length)
      let order = 1
      for (let next = laid[at]; next !== undefined && order !== 0; next = laid[++at]) {
        order = compareBytes(next[0], key)
        if (order > 0) break
        if (next[1] !== null) yield next[1]
      }
      if (order !== 0 && !this.#isDeleted(item, deleted)) yield item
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
    return ranges.some((range) => isInRange(item.key, range)) && !this.#keyspace.isProtected(item)
  }
}

/** Counting this many keys is charged as scanning one item, because a count adds up whole blocks of items without reading them. */
const COUNTED_PER_ITEM = 16
