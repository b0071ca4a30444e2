/**
 * An index of the claims (protocol/kv/claims.ts) by queue and age. It is derived from the items, so
 * it is neither stored in snapshots nor hashed. Cloning is O(1). Pure.
 */
import { isClaim, type KvItem, queueLengthOf } from '../../../protocol/protocol.ts'
import { createSortedMap, type SortedMap } from '../ordered-map.ts'
import { packBytes, unpackBytes } from '../sessions/kept-reply.ts'

/** The most digits that a safe integer has in base 36. */
const DIGITS = 11

export class Claims {
  /**
   * The lease of each claim, sorted by `orderOf`. If one transaction puts two claims, the one with
   * the lower lease id comes first.
   */
  readonly #leases: SortedMap<string, number>
  /**
   * Invariant: it holds the number of claims in `#leases` of each queue that has any, and no other
   * queue.
   */
  readonly #counts: SortedMap<string, number>

  /** Creates an empty index, or a copy-on-write clone of `from`. */
  constructor(from?: Claims) {
    this.#leases = from === undefined ? createSortedMap() : from.#leases.clone()
    this.#counts = from === undefined ? createSortedMap() : from.#counts.clone()
  }

  /** The number of claims in all queues. */
  get size(): number {
    return this.#leases.size
  }

  countIn(queue: Uint8Array): number {
    return this.#counts.get(packBytes(queue)) ?? 0
  }

  /** Ignores an item that is not a claim. */
  add(item: KvItem): void {
    if (!isClaim(item)) return
    const queue = queueOf(item)
    this.#leases.set(orderOf(queue, item), item.lease)
    this.#counts.set(queue, (this.#counts.get(queue) ?? 0) + 1)
  }

  /** Ignores an item that is not a claim. */
  remove(item: KvItem): void {
    if (!isClaim(item)) return
    const queue = queueOf(item)
    this.#leases.delete(orderOf(queue, item))
    const left = (this.#counts.get(queue) ?? 0) - 1
    if (left > 0) this.#counts.set(queue, left)
    else this.#counts.delete(queue)
  }

  /** Returns the leases of the queue's `countMax` oldest claims, oldest first. */
  oldest(queue: Uint8Array, countMax: number): number[] {
    const count = Math.min(countMax, this.countIn(queue))
    const leases: number[] = []
    if (count === 0) return leases
    for (const lease of this.#leases.values(packBytes(queue))) {
      if (leases.push(lease) === count) break
    }
    return leases
  }

  /**
   * Whether the lease's claim, which must exist, holds one of the lock's `places` permits: it is
   * among that many oldest of its queue.
   */
  holds(queue: Uint8Array, { lease, places }: { lease: number; places: number }): boolean {
    return this.countIn(queue) <= places || this.oldest(queue, places).includes(lease)
  }

  /**
   * Yields the name of each queue from `from` on. The index must not change during the iteration.
   */
  *queues(from: Uint8Array): Generator<Uint8Array> {
    for (const queue of this.#counts.keys(packBytes(from))) yield unpackBytes(queue)
  }
}

function queueOf({ key }: KvItem): string {
  return packBytes(key.subarray(0, queueLengthOf(key)))
}

/**
 * Returns a claim's sort key. No queue name is a prefix of another, so the claims of a queue are
 * contiguous.
 */
function orderOf(queue: string, { createRevision, lease }: KvItem): string {
  const numbers = [createRevision, lease].map((one) => one.toString(36).padStart(DIGITS, '0'))
  return queue + numbers.join('')
}
