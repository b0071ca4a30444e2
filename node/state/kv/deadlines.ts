/**
 * An index of the keys that were put with a TTL, sorted by deadline. All keys with one deadline
 * form a *shared lease* (protocol/kv/expiry.ts). The index is derived from the items, so it is
 * neither stored in snapshots nor hashed. Updates are O(log n), and cloning is O(1). Pure.
 */
import { createSortedMap, type SortedMap } from '../ordered-map.ts'
import { packBytes } from '../sessions/kept-reply.ts'

/**
 * Deadlines are multiples of this, so that expiring keys cost two time entries a second at most.
 */
export const DEADLINE_STEP_MS = 500
/** The size of the big-endian deadline that prefixes each key in the index. */
const DEADLINE_BYTES = 6

export class Deadlines {
  /**
   * Each entry is a deadline and a key packed into one string, which takes a third of the memory of
   * a Uint8Array.
   */
  readonly #keys: SortedMap<string, undefined>
  /**
   * Invariant: it holds the number of entries in `#keys` of each deadline that has any, and no
   * other deadline.
   */
  readonly #counts: SortedMap<number, number>

  /** Creates an empty index, or a copy-on-write clone of `from`. */
  constructor(from?: Deadlines) {
    this.#keys = from === undefined ? createSortedMap() : from.#keys.clone()
    this.#counts = from === undefined ? createSortedMap() : from.#counts.clone()
  }

  /** The earliest deadline, or Infinity if there is none. */
  get firstMs(): number {
    return this.#counts.minKey() ?? Number.POSITIVE_INFINITY
  }

  countAt(deadlineMs: number): number {
    return this.#counts.get(deadlineMs) ?? 0
  }

  /**
   * Yields each deadline from `deadlineMs` on, with the number of its keys. The index must not
   * change during the iteration.
   */
  from(deadlineMs: number): Iterable<[deadlineMs: number, count: number]> {
    return this.#counts.entries(deadlineMs)
  }

  /** Adds a key, which must not be in the index. */
  add(deadlineMs: number, key: Uint8Array): void {
    this.#keys.set(deadlineKey(deadlineMs, key), undefined)
    this.#counts.set(deadlineMs, this.countAt(deadlineMs) + 1)
  }

  /** Removes a key, which must have this deadline. */
  remove(deadlineMs: number, key: Uint8Array): void {
    this.#keys.delete(deadlineKey(deadlineMs, key))
    const left = this.countAt(deadlineMs) - 1
    if (left > 0) this.#counts.set(deadlineMs, left)
    else this.#counts.delete(deadlineMs)
  }

  /**
   * Returns the first `countMax` keys with this deadline, in ascending order and packed into
   * strings.
   */
  keysAt(deadlineMs: number, countMax: number): string[] {
    const count = Math.min(countMax, this.countAt(deadlineMs))
    const keys: string[] = []
    for (const text of this.#keys.keys(deadlineKey(deadlineMs, new Uint8Array(0)))) {
      if (keys.length >= count) break
      keys.push(text.slice(DEADLINE_BYTES))
    }
    return keys
  }
}

/**
 * Builds the string in one step: the engine would keep a concatenation as two strings in memory.
 */
function deadlineKey(deadlineMs: number, key: Uint8Array): string {
  const bytes = new Uint8Array(DEADLINE_BYTES + key.length)
  for (let at = DEADLINE_BYTES - 1, rest = deadlineMs; at >= 0; at--) {
    bytes[at] = rest % 256
    rest = Math.floor(rest / 256)
  }
  bytes.set(key, DEADLINE_BYTES)
  return packBytes(bytes)
}
