/**
 * A JSON value as a Merkle tree that changes in place. Each *branch* (an object or array) keeps the
 * sum of the hashes of its entries, so a change costs one update on each level above it. Invariant:
 * no branch occurs twice in the tree. Pure.
 *
 * The hash leaves out the order of an object's keys. Any change of the hash function needs a new
 * feature level.
 */
import { hashRecord, type Lanes, MultisetHash } from '../hash.ts'
import { isJsonPrimitive } from './json-state.ts'

export type Tree = null | boolean | number | string | Branch
export type Fields = Record<string, Tree>

const STRING = 1
const LITERAL = 2
const ARRAY = 3
const OBJECT = 4
const FIELD = 5
/**
 * The base of the weights of array elements (`hashOfEntry`). It is odd, so that its powers have
 * inverses modulo 2^32.
 */
const WEIGHT = 0x9e3779b5
/**
 * An empty prototype, which makes `__proto__` an ordinary key. With a null prototype V8 would store
 * every small object as a hash table.
 */
const NO_FIELDS: object = Object.create(null)

export class Branch {
  readonly items: Tree[] | Fields
  /**
   * The slot of an array's first element. The slots before it are empty, so that `shift` moves
   * nothing.
   */
  start = 0
  /**
   * Invariant: except while a command's changes are written, `#a` and `#b` are the two halves of
   * the sum of `hashOfEntry` over all entries.
   */
  #a = 0
  #b = 0
  #frozen: object | null = null

  constructor(kind: 'array' | 'object') {
    this.items = kind === 'array' ? [] : Object.create(NO_FIELDS)
  }

  /**
   * Sets an entry and adds it to the hash. The caller must have subtracted the old value under this
   * key.
   */
  put(key: string | number, value: Tree): void {
    ;(this.items as Fields)[key] = value
    const { a, b } = hashOfEntry(key, value)
    this.#a = (this.#a + a) | 0
    this.#b = (this.#b + b) | 0
  }

  /**
   * Subtracts a sum of `hashOfEntry` from the hash. Every change calls this first, and then removes
   * or replaces those entries.
   */
  subtract({ a, b }: Lanes): void {
    this.#frozen = null
    this.#a = (this.#a - a) | 0
    this.#b = (this.#b - b) | 0
  }

  /**
   * Empties an array's slots before `start`, whose hashes must be subtracted already. Compacts the
   * array once more than half of it is empty.
   */
  startAt(start: number): void {
    const slots = this.items as Tree[]
    slots.fill(null, this.start, start)
    this.start = start
    if (2 * start <= slots.length) return
    const { a, b } = this.#sum
    slots.splice(0, start)
    this.start = 0
    this.#a = a
    this.#b = b
  }

  get lanes(): Lanes {
    const { a, b } = this.#sum
    return hashRecord(Array.isArray(this.items) ? ARRAY : OBJECT, a, b)
  }

  /** A plain, deeply frozen copy. It is kept until the branch changes. */
  get frozen(): object {
    if (this.#frozen !== null) return this.#frozen
    const items = this.toJSON()
    const plain = (item: Tree): unknown => (item instanceof Branch ? item.frozen : item)
    this.#frozen = Array.isArray(items)
      ? items.map(plain)
      : Object.fromEntries(Object.entries(items).map(([key, item]) => [key, plain(item)]))
    return Object.freeze(this.#frozen)
  }

  toJSON(): Tree[] | Fields {
    return this.start === 0 ? this.items : (this.items as Tree[]).slice(this.start)
  }

  /** The sum of the entries' hashes, normalized as if the first element were in slot 0. */
  get #sum(): Lanes {
    const inverse = weightAt(-this.start >>> 0)
    return { a: Math.imul(this.#a, inverse), b: Math.imul(this.#b, inverse) }
  }
}

/** Builds a tree from the result of JSON.parse. -0 becomes 0 at once, not only after a restart. */
export function treeOf(json: unknown): Tree {
  if (isJsonPrimitive(json)) return json === 0 ? 0 : json
  // A number such as 1e999 parses as Infinity, which JSON writes as null.
  if (typeof json !== 'object') return null
  const isArray = Array.isArray(json)
  const branch = new Branch(isArray ? 'array' : 'object')
  for (const key of isArray ? json.keys() : Object.keys(json as object)) {
    branch.put(key, treeOf((json as Record<string, unknown>)[key]))
  }
  return branch
}

export function hexOfTree(tree: Tree): string {
  return new MultisetHash(hashOfTree(tree)).hex()
}

/**
 * Hashes one entry. An array element is weighted by WEIGHT^slot, so that one multiplication shifts
 * all elements in the hash.
 */
export function hashOfEntry(key: string | number, value: Tree): Lanes {
  const { a, b } = hashOfTree(value)
  if (typeof key === 'string') return hashRecord(FIELD, a, b, key)
  const weight = weightAt(key)
  return { a: Math.imul(a, weight), b: Math.imul(b, weight) }
}

function hashOfTree(tree: Tree): Lanes {
  if (tree instanceof Branch) return tree.lanes
  return hashRecord(typeof tree === 'string' ? STRING : LITERAL, 0, 0, `${tree}`)
}

/** WEIGHT^index modulo 2^32. */
function weightAt(index: number): number {
  let power = 1
  for (let rest = index, square = WEIGHT; rest > 0; rest >>>= 1) {
    if (rest & 1) power = Math.imul(power, square)
    square = Math.imul(square, square)
  }
  return power
}
