/**
 * Remembers which keys were deleted at which revisions, long after the history has dropped those
 * events. It may report a deletion that did not happen, which ends a watch needlessly, but it never
 * misses one. It is in snapshots from feature level 3 on. It is not hashed, and members may differ
 * in it, so applying an entry must never read it. Pure.
 *
 * The latest deletions are kept one by one. Older ones are merged into *spans* of keys and
 * revisions, those with the longest common prefix first, so that one application's deletions rarely
 * cover another's keys. Example, with a limit of two spans:
 *
 *   deletions   config/a@3, jobs/17@5, jobs/42@9
 *   spans       config/a at 3; jobs/17 to jobs/42 at 5 to 9
 *
 * Now `jobs/20` may have been deleted at revision 6, but no key under `locks/` was ever deleted.
 *
 * A snapshot of a level below 3 has no deletions, so a node that loads one assumes that any key may
 * have been deleted before it.
 */
import { ByteReader, ByteWriter, MalformedError } from '../../../../protocol/bytes.ts'
import type { KeyRange } from '../../../../protocol/protocol.ts'
import { packBytes, unpackBytes } from '../../sessions/kept-reply.ts'
import { compareStored } from '../packed-item.ts'

/**
 * Only this much of a key is kept, so a deletion also counts for all keys that share such a long
 * prefix with its own.
 */
const KEY_BYTES_MAX = 255
const CHUNK_BYTES = 32 * 1024
/** This many chunks hold some 50,000 single deletions. */
const CHUNKS_MAX = 64
const SPANS_MAX = 1024
/** The first byte of a snapshot record. */
const RECORD = { spans: 0, chunk: 1 }

/** All bounds are inclusive. The keys are packed into strings, which sort as their bytes do. */
interface Span {
  readonly low: string
  readonly high: string
  readonly first: number
  readonly last: number
}

export class Deletions {
  /** Deletions below this revision are unknown. */
  #knownFrom: number
  /** Invariant: the spans are sorted by key and do not overlap. */
  #spans: readonly Span[] = []
  /**
   * The single deletions, oldest first, each as u64 revision, u8 length, key. A chunk never
   * changes.
   */
  #chunks: Uint8Array[] = []
  readonly #open = new ByteWriter()

  constructor(knownFrom: number) {
    this.#knownFrom = knownFrom
  }

  clone(): Deletions {
    const clone = new Deletions(this.#knownFrom)
    clone.#spans = this.#spans
    clone.#chunks = this.#chunks.slice()
    clone.#open.raw(this.#open.since(0))
    return clone
  }

  add(key: Uint8Array, revision: number): void {
    const kept = key.length > KEY_BYTES_MAX ? key.subarray(0, KEY_BYTES_MAX) : key
    this.#open.u64(revision).u8(kept.length).raw(kept)
    if (this.#open.length < CHUNK_BYTES) return
    this.#chunks.push(this.#open.finish())
    const surplus = this.#chunks.splice(0, this.#chunks.length - CHUNKS_MAX)
    if (surplus.length > 0) this.#spans = merged([...this.#spans, ...surplus.flatMap(spansIn)])
  }

  /**
   * Returns false only if no key of the range was deleted at any revision from `first` to `last`.
   */
  mayHave(range: KeyRange, { first, last }: Pick<Span, 'first' | 'last'>): boolean {
    if (first < this.#knownFrom) return true
    const from = range.from.subarray(0, KEY_BYTES_MAX)
    const to = range.to
    const low = packBytes(from)
    const end = to && packBytes(to)
    for (const span of this.#spans) {
      const isInTime = span.first <= last && span.last >= first
      if (isInTime && span.high >= low && (end === null || span.low < end)) return true
    }
    for (const chunk of [...this.#chunks, this.#open.since(0)]) {
      for (const reader = new ByteReader(chunk); reader.remaining > 0;) {
        const revision = reader.u64()
        const length = reader.u8()
        const at = reader.at
        if (revision > last) return false
        reader.skip(length)
        if (revision < first || compareStored(chunk, at, length, from) < 0) continue
        if (to === null || compareStored(chunk, at, length, to) < 0) return true
      }
    }
    return false
  }

  /** Yields the records of a snapshot: first `#knownFrom` with the spans, then each chunk. */
  *records(): Generator<Uint8Array> {
    const spans = new ByteWriter().u8(RECORD.spans).u64(this.#knownFrom)
    for (const { low, high, first, last } of this.#spans) {
      spans.bytes(unpackBytes(low)).bytes(unpackBytes(high)).u64(first).u64(last)
    }
    yield spans.finish()
    for (const chunk of [...this.#chunks, this.#open.since(0)]) {
      if (chunk.length > 0) yield new ByteWriter().u8(RECORD.chunk).raw(chunk).finish()
    }
  }

  /** Reads the next record of a snapshot. Throws MalformedError. */
  read(reader: ByteReader): void {
    const type = reader.u8()
    if (type === RECORD.chunk) {
      while (reader.remaining > 0) {
        const revision = reader.u64()
        this.add(reader.raw(reader.u8()), revision)
      }
      return
    }
    if (type !== RECORD.spans) {
      throw new MalformedError(`a record of deleted keys must have type 0 or 1, but has ${type}`)
    }
    this.#knownFrom = reader.u64()
    const spans: Span[] = []
    while (reader.remaining > 0) {
      const low = packBytes(reader.bytes())
      const high = packBytes(reader.bytes())
      spans.push({ low, high, first: reader.u64(), last: reader.u64() })
    }
    this.#spans = spans
  }
}

function spansIn(chunk: Uint8Array): Span[] {
  const spans: Span[] = []
  for (const reader = new ByteReader(chunk); reader.remaining > 0;) {
    const revision = reader.u64()
    const key = packBytes(reader.raw(reader.u8()))
    spans.push({ low: key, high: key, first: revision, last: revision })
  }
  return spans
}

/** Returns at most SPANS_MAX sorted, disjoint spans that cover the given ones. */
function merged(spans: Span[]): Span[] {
  spans.sort((a, b) => (a.low < b.low ? -1 : Number(a.low > b.low)))
  const disjoint = joinedWhere(spans, (left, right) => right.low <= left.high)
  if (disjoint.length <= SPANS_MAX) return disjoint
  const lengths = Uint8Array.from(disjoint.slice(1), (right, at) =>
    sharedLength(disjoint[at] as Span, right),
  )
  const threshold = lengths.sort()[SPANS_MAX - 1] as number
  return joinedWhere(disjoint, (left, right) => sharedLength(left, right) >= threshold)
}

function joinedWhere(spans: readonly Span[], joins: (left: Span, right: Span) => boolean): Span[] {
  const joined: Span[] = []
  for (const right of spans) {
    const left = joined.at(-1)
    if (left === undefined || !joins(left, right)) joined.push(right)
    else {
      joined[joined.length - 1] = {
        low: left.low,
        high: left.high > right.high ? left.high : right.high,
        first: Math.min(left.first, right.first),
        last: Math.max(left.last, right.last),
      }
    }
  }
  return joined
}

/**
 * Returns the length of the prefix that the keys on both sides of the gap between two spans share.
 */
function sharedLength({ high }: Span, { low }: Span): number {
  let length = 0
  while (length < high.length && high[length] === low[length]) length++
  return length
}
