/**
 * A list that is too long to hold in memory as objects all at once. It creates its elements in
 * small chunks, again for each iteration. Pure.
 */

/** A chunk ends with the element that brings it to this size. */
const CHUNK_BYTES = 32 * 1024

export class LongList<Element> {
  /** Every call yields the same elements. A chunk is quick to make, and may be empty. */
  readonly chunks: () => Iterable<readonly Element[]>

  constructor(chunks: () => Iterable<readonly Element[]>) {
    this.chunks = chunks
  }

  map<Other>(convert: (element: Element) => Other): LongList<Other> {
    const { chunks } = this
    return new LongList(function* () {
      for (const chunk of chunks()) yield chunk.map(convert)
    })
  }

  toArray(): Element[] {
    return [...this.chunks()].flat()
  }
}

/**
 * Makes a list of `count` elements. Each iteration calls `begin`, and then the function that
 * `begin` returned with 0, 1, 2 and so on.
 */
export function longList<Element>(
  count: number,
  begin: () => (at: number) => Element,
  sizeOf: (element: Element) => number,
): LongList<Element> {
  return new LongList(function* () {
    const elementAt = begin()
    for (let at = 0; at < count;) {
      const chunk: Element[] = []
      for (let bytes = 0; at < count && bytes < CHUNK_BYTES; at++) {
        const element = elementAt(at)
        chunk.push(element)
        bytes += sizeOf(element)
      }
      yield chunk
    }
  })
}
