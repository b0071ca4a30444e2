/**
 * An *overlay* holds the changes that a running command of `defineMachine` has made to one
 * *branch*: a stored object or array of the state (json-tree.ts). It reads like the changed value,
 * and stores only the *touched* entries: those written, and the child branches that were read. The
 * branch stays unchanged until the overlay is committed, after the command has returned. Pure.
 */
import { MultisetHash } from '../hash.ts'
import { Branch, type Fields, hashOfEntry, type Tree } from './json-tree.ts'

/** The marker for a property that does not exist. */
export const ABSENT = Symbol('absent')

export interface Overlay {
  get(key: string): unknown
  /**
   * Sets a property, or deletes it if `value` is ABSENT. Returns false if JSON cannot hold the key,
   * such as a named property of an array.
   */
  set(key: string, value: unknown): boolean
  keys(): string[]
  /**
   * Has `settle` validate each touched value and convert it to a Tree, which may throw. Changes
   * nothing, and returns the commit function.
   */
  prepare(settle: (key: string | number, value: unknown) => Tree): Commit
}

/**
 * Writes an overlay's changes into its branch, and cannot fail. It reads the hashes of the
 * children, so their commits must run first.
 */
export type Commit = () => void

/**
 * Makes the proxy through which a function sees a child branch (draft.ts). The overlay keeps it, so
 * each read gives the same one.
 */
export type Open = (child: Branch, key: string | number) => unknown

export class ObjectOverlay implements Overlay {
  readonly #branch: Branch
  readonly #fields: Fields
  readonly #open: Open
  #touched: Map<string, unknown> | null = null
  /** Keys that are new, or were deleted and set again: they come last, in this order. */
  #appended: Set<string> | null = null

  constructor(branch: Branch, open: Open) {
    this.#branch = branch
    this.#fields = branch.items as Fields
    this.#open = open
  }

  get(key: string): unknown {
    if (this.#touched?.has(key)) return this.#touched.get(key)
    const stored = this.#fields[key]
    if (!(stored instanceof Branch)) return stored === undefined ? ABSENT : stored
    const draft = this.#open(stored, key)
    this.#touch(key, draft)
    return draft
  }

  set(key: string, value: unknown): boolean {
    const isThere = this.#touched?.has(key)
      ? this.#touched.get(key) !== ABSENT
      : key in this.#fields
    this.#appended ??= new Set()
    if (value === ABSENT) this.#appended.delete(key)
    else if (!isThere) this.#appended.add(key)
    this.#touch(key, value)
    return true
  }

  keys(): string[] {
    const keys = Object.keys(this.#fields)
    const appended = this.#appended
    if (appended === null) return keys
    const kept = keys.filter((key) => this.#touched?.get(key) !== ABSENT && !appended.has(key))
    if (appended.size === 0) return kept
    // An object lists integer keys first, in ascending order.
    const ordered: Fields = Object.create(null)
    for (const key of [...kept, ...appended]) ordered[key] = null
    return Object.keys(ordered)
  }

  prepare(settle: (key: string, value: unknown) => Tree): Commit {
    const branch = this.#branch
    const fields = this.#fields
    const settled = new Map<string, Tree | undefined>()
    const outdated = new MultisetHash()
    for (const [key, value] of this.#touched ?? []) {
      settled.set(key, value === ABSENT ? undefined : settle(key, value))
      if (key in fields) outdated.add(hashOfEntry(key, fields[key] as Tree))
    }
    return () => {
      branch.subtract(outdated.lanes)
      for (const key of this.#appended ?? []) {
        delete fields[key]
        fields[key] = null
      }
      for (const [key, tree] of settled) {
        if (tree === undefined) delete fields[key]
        else branch.put(key, tree)
      }
    }
  }

  #touch(key: string, value: unknown): void {
    this.#touched ??= new Map()
    this.#touched.set(key, value)
  }
}

/** A *slot* is an index of `Branch.items`. Element i is in slot `#start + i`. */
export class ArrayOverlay implements Overlay {
  readonly #branch: Branch
  readonly #elements: Tree[]
  readonly #open: Open
  /** The touched values by slot. Invariant: each slot is at least `#start` and below `#end`. */
  readonly #touched = new Map<number, unknown>()
  #start: number
  #end: number
  /**
   * The stored elements from this slot on count as deleted, because the command has shortened the
   * array.
   */
  #keptEnd: number

  constructor(branch: Branch, open: Open) {
    this.#branch = branch
    this.#elements = branch.items as Tree[]
    this.#open = open
    this.#start = branch.start
    this.#end = this.#elements.length
    this.#keptEnd = this.#end
  }

  get(key: string): unknown {
    if (key === 'length') return this.#end - this.#start
    const index = arrayIndexOf(key)
    if (index === null) return ABSENT
    const slot = this.#start + index
    if (this.#touched.has(slot)) return this.#touched.get(slot)
    const stored = slot < this.#keptEnd ? this.#elements[slot] : ABSENT
    if (!(stored instanceof Branch)) return stored
    const draft = this.#open(stored, index)
    this.#touched.set(slot, draft)
    return draft
  }

  set(key: string, value: unknown): boolean {
    if (key === 'length') return this.#resize(Number(value))
    const index = arrayIndexOf(key)
    if (index === null) return value === ABSENT
    const slot = this.#start + index
    if (value !== ABSENT) this.#end = Math.max(this.#end, slot + 1)
    if (slot < this.#end) this.#touched.set(slot, value)
    return true
  }

  /** Drops the first element, if there is one. */
  shift(): void {
    if (this.#start < this.#end) this.#touched.delete(this.#start++)
  }

  keys(): string[] {
    const shape: null[] = new Array(Math.max(0, this.#keptEnd - this.#start)).fill(null)
    for (const [slot, value] of this.#touched) {
      if (value === ABSENT) delete shape[slot - this.#start]
      else shape[slot - this.#start] = null
    }
    return [...Object.keys(shape), 'length']
  }

  /** `settle` gets ABSENT for a hole in the array, and must refuse it. */
  prepare(settle: (index: number, value: unknown) => Tree): Commit {
    const branch = this.#branch
    const elements = this.#elements
    const start = this.#start
    const keptEnd = this.#keptEnd
    for (let slot = Math.max(start, keptEnd); slot < this.#end; slot++) {
      if (!this.#touched.has(slot)) settle(slot - start, ABSENT)
    }
    const settled = new Map<number, Tree>()
    for (const [slot, value] of this.#touched) settled.set(slot, settle(slot - start, value))
    const outdated = new MultisetHash()
    const outdate = (slot: number): void => outdated.add(hashOfEntry(slot, elements[slot] as Tree))
    for (let slot = branch.start; slot < Math.min(start, keptEnd); slot++) outdate(slot)
    for (let slot = keptEnd; slot < elements.length; slot++) outdate(slot)
    for (const slot of settled.keys()) if (slot < keptEnd) outdate(slot)
    return () => {
      branch.subtract(outdated.lanes)
      elements.length = keptEnd
      for (const [slot, tree] of settled) branch.put(slot, tree)
      branch.startAt(start)
    }
  }

  #resize(length: number): true {
    if (length !== length >>> 0) throw new RangeError('invalid array length')
    const end = this.#start + length
    const touched = this.#touched
    if (this.#end - end < touched.size) {
      for (let slot = end; slot < this.#end; slot++) touched.delete(slot)
    } else for (const slot of touched.keys()) if (slot >= end) touched.delete(slot)
    this.#end = end
    this.#keptEnd = Math.min(this.#keptEnd, end)
    return true
  }
}

const ARRAY_LENGTH_MAX = 2 ** 32 - 1

export function arrayIndexOf(key: string): number | null {
  const index = Number(key) >>> 0
  return `${index}` === key && index < ARRAY_LENGTH_MAX ? index : null
}
