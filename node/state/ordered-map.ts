/**
 * The only file that knows how sorted-btree is imported. It is a CommonJS module marked
 * `__esModule`: Node, tsx and Deno hand over its exports object, Bun its default export. Pure.
 */
import sortedBtree from 'sorted-btree'
import { compareBytes } from '../../protocol/bytes.ts'

type Exports = typeof sortedBtree
type BTreeClass = Exports['default']

const imported: unknown = sortedBtree
const BTree = typeof imported === 'function' ? (imported as BTreeClass) : sortedBtree.default

/**
 * Keys in bytewise order. `clone` shares all nodes and copies those that either side changes later.
 */
export type OrderedMap<V> = InstanceType<typeof BTree<Uint8Array, V>>

export function createOrderedMap<V>(): OrderedMap<V> {
  return new BTree<Uint8Array, V>(undefined, compareBytes)
}

/** Like OrderedMap, with numbers or strings as keys, in the order of `<`. */
export type SortedMap<K extends number | string, V> = InstanceType<typeof BTree<K, V>>

export function createSortedMap<K extends number | string, V>(): SortedMap<K, V> {
  return new BTree<K, V>(undefined, (a, b) => (a < b ? -1 : a > b ? 1 : 0))
}
