/**
 * A Map for entries that come and go thousands of times a second. Pure.
 *
 * When V8 resizes a Map, the old table keeps its entries and points to the new one. Once one table
 * of that chain is in the old generation, every later entry survives there too, with all that it
 * refers to, until a full garbage collection. So this class copies its entries into a fresh Map
 * whenever the deletions since the last copy reach twice its size plus DELETIONS_MIN.
 */
const DELETIONS_MIN = 8

export class ChurnMap<Key, Value> {
  #map = new Map<Key, Value>()
  #deletions = 0

  get size(): number {
    return this.#map.size
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key)
  }

  set(key: Key, value: Value): void {
    this.#map.set(key, value)
  }

  delete(key: Key): void {
    this.#map.delete(key)
    if (++this.#deletions < DELETIONS_MIN + 2 * this.#map.size) return
    const old = this.#map
    this.clear()
    for (const [key, value] of old) this.#map.set(key, value)
  }

  /** Returns the values in insertion order. */
  values(): Value[] {
    return [...this.#map.values()]
  }

  keys(): Key[] {
    return [...this.#map.keys()]
  }

  clear(): void {
    this.#map = new Map()
    this.#deletions = 0
  }
}
