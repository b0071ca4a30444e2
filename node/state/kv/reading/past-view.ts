/**
 * A key range as it was at a past revision R. Each of its items had a revision of at most R, and
 * either is still present or is the previous item of exactly one later event. So the view merges
 * those two sets. Pure.
 */
import type { Sliced } from '../../../../base/pure/slices.ts'
import { compareBytes } from '../../../../protocol/bytes.ts'
import type { KeyRange, KvItem } from '../../../../protocol/protocol.ts'
import { packBytes } from '../../sessions/kept-reply.ts'
import { EventCursor } from '../history/event-block.ts'
import { ItemList, KEY_ORDER, pastItemAt } from './item-list.ts'
import type { Source } from './source.ts'
import { countPresent, type Items, type Spend } from './view.ts'

export class PastView implements Items {
  /** The items that have been replaced or deleted since the revision, in key order. */
  readonly replaced = new ItemList()
  readonly #source: Source
  readonly #range: KeyRange
  readonly #revision: number
  readonly #spend: Spend
  /**
   * The work that each listing or count is charged for the changed keys. Only `chargeAsLogged` sets
   * it.
   */
  #changedKeys = 0

  /** The source must have every event of the range after `revision`. Call `load` before reading. */
  constructor(source: Source, range: KeyRange, revision: number, spend: Spend) {
    this.#source = source
    this.#range = range
    this.#revision = revision
    this.#spend = spend
  }

  /**
   * Collects the replaced items. If there are `countMax` or more, only the first `countMax` items
   * of the view are right.
   */
  *load(countMax: number): Sliced {
    const { replaced } = this
    let range = this.#range
    for (const block of this.#source.history.blocksFrom(this.#revision + 1)) {
      yield
      if (!block.mayTouch(range)) continue
      for (const events = new EventCursor(block.bytes); events.nextIn(range, this.#revision + 1);) {
        const { previousRevision } = events
        if (previousRevision === 0 || previousRevision > this.#revision) continue
        replaced.push(block.large?.previous ?? pastItemAt(events.bytes, events.previousAt))
      }
      if (!replaced.hasOutgrown(countMax)) continue
      yield* replaced.sort(KEY_ORDER, countMax)
      range = { from: range.from, to: replaced.at(countMax - 1).key }
    }
    yield* replaced.sort(KEY_ORDER, countMax)
  }

  /**
   * Charges the work limit for every event after the view's revision, and counts the range's
   * changed keys, which `entries` and `count` charge. For a request from the log this formula is
   * part of feature level 2, so it must not change.
   */
  *chargeAsLogged(): Sliced {
    const keys = new Set<string>()
    for (const { bytes } of this.#source.history.blocksFrom(this.#revision + 1)) {
      for (const events = new EventCursor(bytes); events.next();) {
        if (events.revision > this.#revision) this.#spend(1)
      }
      for (const events = new EventCursor(bytes); events.nextIn(this.#range, this.#revision + 1);) {
        keys.add(packBytes(events.key))
      }
      yield
    }
    this.#changedKeys = keys.size
  }

  /** The view's range must be this one key. */
  get(key: Uint8Array): KvItem | null {
    const item = this.replaced.length > 0 ? this.replaced.at(0) : this.#source.itemOf(key)
    return item !== null && item.revision <= this.#revision ? item : null
  }

  *count(): Sliced<number> {
    let count = yield* countPresent(this.#source, this.#range, this.#spend)
    this.#spend(this.#changedKeys)
    for (const block of this.#source.history.blocksFrom(this.#revision + 1)) {
      yield
      if (!block.mayTouch(this.#range)) continue
      const events = new EventCursor(block.bytes)
      while (events.nextIn(this.#range, this.#revision + 1)) {
        count += Number(events.isDelete) - Number(events.previousRevision === 0)
      }
    }
    return count
  }

  *entries(): Generator<KvItem | null> {
    const { replaced } = this
    let at = 0
    const take = (): KvItem | null => (at < replaced.length ? replaced.at(at++) : null)
    let next = take()
    this.#spend(this.#changedKeys)
    for (const item of this.#source.sorted.entries(this.#range)) {
      this.#spend(1)
      for (; next !== null && compareBytes(next.key, item.key) <= 0; next = take()) yield next
      yield item.revision <= this.#revision ? item : null
    }
    for (; next !== null; next = take()) yield next
  }
}
