/**
 * Where each key was last seen: a table of small numbers by the hash of the key. It answers in one step where an ordered search takes
 * twenty, and it is only a hint. A full bucket gives up a key, and a place may be out of date, so the caller looks there first. A client
 * that makes up keys with equal hashes gets the ordered search, not a slow table. Pure.
 */

/** Eight pairs of a hash and a place, the empty ones last: 64 bytes, which a processor fetches in one go. */
const BUCKET_WORDS = 16
const BUCKETS_MAX = 2 ** 20
/** So that more than 98 of 100 keys have room in their bucket. */
const KEYS_PER_BUCKET = 4
const NONE = new Int32Array(0)

export class KeyLocations {
  /** The number of its buckets is a power of two. */
  #table = new Int32Array(BUCKET_WORDS)
  /** The table before this one. Each `note` moves one of its buckets: all at once would take too long for one turn of the event loop. */
  #before = NONE
  #movedWords = 0

  /** 0: not seen. */
  get(hash: number): number {
    const location = locationIn(this.#table, hash)
    return location === 0 && this.#before !== NONE ? locationIn(this.#before, hash) : location
  }

  /** Reads its bucket without a branch, and returns a number that depends on it. */
  touch(hash: number): number {
    const table = this.#table
    const start = bucketOf(table, hash)
    // The bucket may lie in two lines of the CPU's cache.
    return (table[start] as number) ^ (table[start + BUCKET_WORDS - 1] as number)
  }

  /** `keys`: how many there are in all. */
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

/** The pair with this hash, or else an empty one, or else the one to give up. */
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
