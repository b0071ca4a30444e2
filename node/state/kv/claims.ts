/**
 * The claims (protocol/kv/claims.ts) by queue and age. An index: it follows from the items, so it is in no snapshot and no hash. A clone costs
 * nothing. Pure.
 */
import { isClaim, type KvItem, queueLengthOf } from '../../../protocol/protocol.ts'
import { createSortedMap, type SortedMap } from '../ordered-map.ts'
import { packBytes, unpackBytes } from '../sessions/kept-reply.ts'

/** Of a safe integer in base 36. */
const DIGITS = 11

export class Claims {
  /** The lease of each claim. One transaction may put two claims: then the lower lease comes first. */
  readonly #leases: SortedMap<string, number>
  /** How many claims each queue has. */
  readonly #counts: SortedMap<string, number>

  /** An empty one, or the copy-on-write clone of another. */
  constructor(from?: Claims) {
    this.#leases = from === undefined ? createSortedMap() : from.#leases.clone()
    this.#counts = from === undefined ? createSortedMap() : from.#counts.clone()
  }

  get size(): number {
    return this.#leases.size
  }

  countIn(queue: Uint8Array): number {
    return this.#counts.get(packBytes(queue)) ?? 0
  }

  /** Does nothing for an item that is no claim. */
  add(item: KvItem): void {
    if (!isClaim(item)) return
    const queue = queueOf(item)
    this.#leases.set(orderOf(queue, item), item.lease)
    this.#counts.set(queue, (this.#counts.get(queue) ?? 0) + 1)
  }

  /** Does nothing for an item that is no claim. */
  remove(item: KvItem): void {
    if (!isClaim(item)) return
    const queue = queueOf(item)
    this.#leases.delete(orderOf(queue, item))
    const left = (this.#counts.get(queue) ?? 0) - 1
    if (left > 0) this.#counts.set(queue, left)
    else this.#counts.delete(queue)
  }

  /** The leases of the oldest claims, in order. */
  oldest(queue: Uint8Array, countMax: number): number[] {
    const count = Math.min(countMax, this.countIn(queue))
    const leases: number[] = []
    if (count === 0) return leases
    for (const lease of this.#leases.values(packBytes(queue))) {
      if (leases.push(lease) === count) break
    }
    return leases
  }

  /** Whether the claim of this lease, which is there, is among the oldest. */
  holds(queue: Uint8Array, { lease, places }: { lease: number; places: number }): boolean {
    return this.countIn(queue) <= places || this.oldest(queue, places).includes(lease)
  }

  /** Each queue from this name on. Nothing may change until the end. */
  *queues(from: Uint8Array): Generator<Uint8Array> {
    for (const queue of this.#counts.keys(packBytes(from))) yield unpackBytes(queue)
  }
}

function queueOf({ key }: KvItem): string {
  return packBytes(key.subarray(0, queueLengthOf(key)))
}

/** No queue begins with another one, so the claims of each lie together. */
function orderOf(queue: string, { createRevision, lease }: KvItem): string {
  const numbers = [createRevision, lease].map((one) => one.toString(36).padStart(DIGITS, '0'))
  return queue + numbers.join('')
}
