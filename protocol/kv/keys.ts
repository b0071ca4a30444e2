/**
 * Key ranges, and `Part`, which describes the keys and values of a request for size checks. Pure.
 */
import { compareBytes } from '../bytes.ts'

/** A range of keys. `from` is inclusive. `to` is exclusive, and null means no upper bound. */
export interface KeyRange {
  readonly from: Uint8Array
  readonly to: Uint8Array | null
}

/**
 * A key, value or range in a request, for size checks. A `bound` is a prefix or the `after` key of
 * a list. Like the ends of a range, it may be empty.
 */
export type Part =
  | { readonly kind: 'key' | 'bound' | 'value'; readonly bytes: Uint8Array }
  | ({ readonly kind: 'range' } & KeyRange)

export function isInRange(key: Uint8Array, { from, to }: KeyRange): boolean {
  return compareBytes(from, key) <= 0 && (to === null || compareBytes(key, to) < 0)
}

/** Returns the smallest key that is greater than this one. */
export function keyAfter(key: Uint8Array): Uint8Array {
  const after = new Uint8Array(key.length + 1)
  after.set(key)
  return after
}

/** All keys that begin with `prefix`. */
export function rangeOf(prefix: Uint8Array): KeyRange {
  let length = prefix.length
  while (length > 0 && prefix[length - 1] === 0xff) length--
  if (length === 0) return { from: prefix, to: null }
  // This copies explicitly, because the `slice` of a Buffer would be a view.
  const to = new Uint8Array(prefix.subarray(0, length))
  to[length - 1] = (to[length - 1] as number) + 1
  return { from: prefix, to }
}

/** Sorts the ranges, and merges those that overlap or touch. */
export function unionOf(ranges: readonly KeyRange[]): KeyRange[] {
  const union: { readonly from: Uint8Array; to: Uint8Array | null }[] = []
  for (const { from, to } of [...ranges].sort((a, b) => compareBytes(a.from, b.from))) {
    const last = union.at(-1)
    if (last?.to === null) break
    if (last === undefined || compareBytes(last.to, from) < 0) union.push({ from, to })
    else if (to === null || compareBytes(last.to, to) < 0) last.to = to
  }
  return union
}
