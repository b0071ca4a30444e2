/**
 * A hash table from the hash of a key to the location where the key was last seen: a block of
 * sorted items (block.ts), and the index in it. It answers in one step where the ordered search
 * takes twenty, but it is only a hint: a full bucket evicts a key, and a location may be stale, so
 * the caller must verify it. Keys with colliding hashes fall back to the ordered search, so a
 * client cannot make the table slow. Pure.
 */

/**
 * A bucket is eight pairs of a hash and a location, the empty ones last: 64 bytes, the size of a
 * cache line.
 */
const BUCKET_WORDS = 16
const BUCKETS_MAX = 2 ** 20
/**
 * The table doubles at this average load, so that more than 98% of the keys fit into their bucket.
 */
const KEYS_PER_BUCKET = 4
const NONE = new Int32Array(0)

export class KeyLocations {
  /** The number of its buckets is a power of two. */
  #table = new Int32Array(BUCKET_WORDS)
  /**
   * The old table during a resize. Each `note` migrates one of its buckets, because migrating all
   * at once would block the event loop.
   */
  #before = NONE
  #movedWords = 0

  /** Returns the last known location of the key with this hash, or 0 if there is none. */
  get(hash: number): number {
    const location = locationIn(this.#table, hash)
    return location === 0 && this.#before !== NONE ? locationIn(this.#before, hash) : location
  }

  /**
   * Loads the hash's bucket into the CPU cache without a branch, and returns a value from it so
   * that the reads are not optimized away.
   */
  touch(hash: number): number {
    const table = this.#table
    const start = bucketOf(table, hash)
    // The bucket may span two cache lines.
    return (table[start] as number) ^ (table[start + BUCKET_WORDS - 1] as number)
  }

  /**
   * Records a key's location. `keys` is the total number of keys, which decides when the table
   * grows.
   */
  note(hash: number, location: number, keys: number): void {
    const buckets = this.#table.length / BUCKET_WORDS
    if (this.#before !== NONE) this.#moveBucket()
    else if (keys > buckets * KEYS_PER_BUCKET && buckets < BUCKETS_MAX) {
      this.#before = this.#table
      this.#movedWords = 0
      this.#table = new Int32Array(2 * this.#table.length)
    }
    store(this.#table, hash, location)
  }

  #moveBucket(): void {
    const before = this.#before
    for (let at = this.#movedWords; at < this.#movedWords + BUCKET_WORDS; at += 2) {
      const hash = before[at] as number
      const location = before[at + 1] as number
      if (location !== 0 && locationIn(this.#table, hash) === 0) store(this.#table, hash, location)
    }
    this.#movedWords += BUCKET_WORDS
    if (this.#movedWords === before.length) this.#before = NONE
  }
}

function bucketOf(table: Int32Array, hash: number): number {
  return Math.imul(hash, BUCKET_WORDS) & (table.length - 1)
}

/**
 * Returns the index of the pair with this hash, or else of an empty pair, or else of the pair to
 * evict.
 */
function pairOf(table: Int32Array, hash: number): number {
  const start = bucketOf(table, hash)
  for (let at = start; at < start + BUCKET_WORDS; at += 2) {
    if (table[at] === hash || table[at + 1] === 0) return at
  }
  return start + 2 * (hash >>> 29)
}

function locationIn(table: Int32Array, hash: number): number {
  const at = pairOf(table, hash)
  return table[at] === hash ? (table[at + 1] as number) : 0
}

function store(table: Int32Array, hash: number, location: number): void {
  const at = pairOf(table, hash)
  table[at] = hash
  table[at + 1] = location
}
