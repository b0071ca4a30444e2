/**
 * The keys of all shared leases (protocol/kv/expiry.ts), in the order in which they expire. An index: it follows from the items, so it is
 * in no snapshot and no hash. Every step is logarithmic, and a clone costs nothing. Pure.
 */
import { createSortedMap, type SortedMap } from '../ordered-map.ts'
import { packBytes, unpackBytes } from '../sessions/kept-reply.ts'

/** Deadlines are multiples of this, so that expiring keys cost two time entries a second at most. */
export const DEADLINE_STEP_MS = 500
/** Of the deadline in front of each key. */
const DEADLINE_BYTES = 6

export class Deadlines {
  /** Deadline and key in one text, which takes a third of the memory of a Uint8Array. */
  readonly #keys: SortedMap<string, undefined>
  /** How many keys each deadline has. */
  readonly #counts: SortedMap<number, number>

  /** An empty one, or the copy-on-write clone of another. */
  constructor(from?: Deadlines) {
    this.#keys = from === undefined ? createSortedMap() : from.#keys.clone()
    this.#counts = from === undefined ? createSortedMap() : from.#counts.clone()
  }

  /** Infinity: there is none. */
  get firstMs(): number {
    return this.#counts.minKey() ?? Number.POSITIVE_INFINITY
  }

  countAt(deadlineMs: number): number {
    return this.#counts.get(deadlineMs) ?? 0
  }

  /** Each deadline from this one on, with the number of its keys. Nothing may change until the end. */
  from(deadlineMs: number): Iterable<[deadlineMs: number, count: number]> {
    return this.#counts.entries(deadlineMs)
  }

  /** The key has no deadline yet. */
  add(deadlineMs: number, key: Uint8Array): void {
    this.#keys.set(deadlineKey(deadlineMs, key), undefined)
    this.#counts.set(deadlineMs, this.countAt(deadlineMs) + 1)
  }

  /** The key has this deadline. */
  remove(deadlineMs: number, key: Uint8Array): void {
    this.#keys.delete(deadlineKey(deadlineMs, key))
    const left = this.countAt(deadlineMs) - 1
    if (left > 0) this.#counts.set(deadlineMs, left)
    else this.#counts.delete(deadlineMs)
  }

  /** The first keys with this deadline, in ascending order. */
  keysAt(deadlineMs: number, countMax: number): Uint8Array[] {
    const count = Math.min(countMax, this.countAt(deadlineMs))
    const keys: Uint8Array[] = []
    for (const text of this.#keys.keys(deadlineKey(deadlineMs, new Uint8Array(0)))) {
      if (keys.length >= count) break
      keys.push(unpackBytes(text.slice(DEADLINE_BYTES)))
    }
    return keys
  }
}

/** Made in one piece: a concatenation would keep both its halves. */
function deadlineKey(deadlineMs: number, key: Uint8Array): string {
  const bytes = new Uint8Array(DEADLINE_BYTES + key.length)
  for (let at = DEADLINE_BYTES - 1, rest = deadlineMs; at >= 0; at--) {
    bytes[at] = rest % 256
    rest = Math.floor(rest / 256)
  }
  bytes.set(key, DEADLINE_BYTES)
  return packBytes(bytes)
}
