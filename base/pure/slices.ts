/**
 * Time-slicing: long work is written as a generator that yields after each short slice, so that its
 * caller can let the event loop run. Pure.
 */

/**
 * Work that yields between slices and returns a Result. The result must not depend on where it
 * yields.
 */
export type Sliced<Result = void> = Generator<void, Result, void>

/**
 * The number of items per slice. Reading them takes about 20 µs, and deleting them at most 0.3 ms.
 */
const SLICE_ITEMS = 64
/** Copying or comparing this many bytes counts as handling one item. */
const BYTES_PER_ITEM = 1024

/** Tells a loop when its slice is over. */
export class Pace {
  #items = 0

  /** Counts one item of this size, and returns true if the caller should yield. */
  isDue(bytes = 0): boolean {
    this.#items += 1 + Math.floor(bytes / BYTES_PER_ITEM)
    if (this.#items < SLICE_ITEMS) return false
    this.#items = 0
    return true
  }
}

/** Runs all slices without a pause, and returns the result. */
export function runWhole<Result>(work: Sliced<Result>): Result {
  for (;;) {
    const step = work.next()
    if (step.done) return step.value
  }
}

/**
 * Returns the indices 0 to `count` - 1 in the order of `compare`, with ties in their original
 * order. It is a bottom-up merge sort, because the built-in sort cannot pause. `comparedBytes`
 * estimates how many bytes one comparison reads.
 */
export function* sortedIndices(
  count: number,
  compare: (a: number, b: number) => number,
  comparedBytes = 0,
): Sliced<Uint32Array> {
  const pace = new Pace()
  let from = new Uint32Array(count)
  let into = new Uint32Array(count)
  for (let at = 0; at < count; at++) from[at] = at
  const isInOrder = (a: number, b: number): boolean =>
    compare(from[a] as number, from[b] as number) <= 0
  for (let width = 1; width < count; width *= 2) {
    for (let start = 0; start < count; start += 2 * width) {
      const middle = Math.min(start + width, count)
      const end = Math.min(middle + width, count)
      let left = start
      let right = middle
      let at = start
      const needsMerge = middle < end && !isInOrder(middle - 1, middle)
      while (needsMerge && left < middle && right < end) {
        into[at++] = from[isInOrder(left, right) ? left++ : right++] as number
        if (pace.isDue(comparedBytes)) yield
      }
      while (left < middle) into[at++] = from[left++] as number
      while (right < end) into[at++] = from[right++] as number
      if (pace.isDue(comparedBytes)) yield
    }
    ;[from, into] = [into, from]
  }
  return from
}
