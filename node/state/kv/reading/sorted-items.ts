/**
 * Reads key ranges from the blocks of a map of items (packed-items.ts), or from a frozen part of
 * them. Pure.
 */
import type { KeyRange } from '../../../../protocol/protocol.ts'
import type { SortedMap } from '../../ordered-map.ts'
import { packBytes } from '../../sessions/kept-reply.ts'
import type { Block } from '../block.ts'
import type { PackedItem } from '../packed-item.ts'

/** The items [start, end) of the block with this number. */
export interface Run {
  readonly number: number
  readonly block: Block
  readonly start: number
  readonly end: number
}

export class SortedItems {
  readonly #order: SortedMap<string, number>
  readonly #blockOf: (number: number) => Block

  /**
   * `order` maps the low key of each block to its number. Neither it nor a block may change during
   * an iteration.
   */
  constructor(order: SortedMap<string, number>, blockOf: (number: number) => Block) {
    this.#order = order
    this.#blockOf = blockOf
  }

  /**
   * Yields the range's part of each block that could hold one of its keys, in key order. Only the
   * first and the last block are searched.
   */
  *runs({ from, to }: KeyRange): Generator<Run> {
    const low = packBytes(from)
    const high = to && packBytes(to)
    if (high !== null && high <= low) return
    const [firstLow, first] = this.#order.getPairOrNextLower(low) as [string, number]
    const last = high === null ? null : this.#order.nextLowerPair(high)?.[1]
    for (const number of this.#order.values(firstLow)) {
      const block = this.#blockOf(number)
      const start = number === first ? block.lowerBound(from) : 0
      const end = number === last ? block.lowerBound(to as Uint8Array) : block.count
      yield { number, block, start, end }
      if (number === last) return
    }
  }

  *entries(range: KeyRange): Generator<PackedItem> {
    for (const { block, start, end } of this.runs(range)) {
      for (let at = start; at < end; at++) yield block.itemAt(at)
    }
  }

  /**
   * Counts the keys in the range, and stops once the count exceeds `countMax`. It visits each
   * block, not each item.
   */
  count(range: KeyRange, countMax = Number.POSITIVE_INFINITY): number {
    let count = 0
    for (const { start, end } of this.runs(range)) {
      count += end - start
      if (count > countMax) break
    }
    return count
  }

  /**
   * Returns the part of the range that remains without its first `count` keys. The range must have
   * more keys than that.
   */
  without(range: KeyRange, count: number): KeyRange {
    let left = count
    for (const { block, start, end } of this.runs(range)) {
      if (left < end - start) return { from: block.itemAt(start + left).key, to: range.to }
      left -= end - start
    }
    throw new Error(`bug: the range has no more than ${count} keys`)
  }
}
