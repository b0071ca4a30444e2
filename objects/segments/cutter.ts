/**
 * Cuts a snapshot into *segments* by content-defined chunking, so that a change alters only the
 * segments around it. Restore points and backups store a snapshot as segments
 * and an index (segment-index.ts). They share each segment that the previous restore point or
 * backup has, so their cost follows what has changed. Each changed place costs about two segments.
 *
 * A segment has at least one *unit* of content, on average two, and at most eight or 2 MiB. The
 * boundaries come from a Rabin-Karp hash, whose table is derived from a random seed. Its window is
 * half a unit, which is long enough to find boundaries even in a run of equal values.
 *
 * Each index passes its unit and seed on to the next. Readers need neither, so the cutter can
 * change without a new format.
 */
import { createHash, hash } from 'node:crypto'
import { CHUNK_BYTES } from '../../node/state/catalog/records.ts'
import { ByteWriter } from '../../protocol/bytes.ts'
import type { Cutting } from '../../protocol/points.ts'
import { insertsOf, type Segment, writeFraming } from './segment-index.ts'

export const UNIT_BYTES = { min: 16 * 1024, max: 512 * 1024 }
/**
 * Each segment costs a file and two rows of the catalog, so a larger state gets larger ones instead
 * of more.
 */
const UNITS_PER_STATE = 2000
const SEGMENT_UNITS_MAX = 8
const BATCH_BYTES = 2 * 1024 * 1024
const MULTIPLIER = 0x2c92_77b5

/**
 * The next bytes of a stream: up to 255 of *framing*, which goes into the index and not into a
 * segment (../in-node/snapshot-spans.ts), and then content.
 */
export interface Span {
  readonly framing?: Uint8Array
  readonly content: Uint8Array
}

export interface CutSegment extends Omit<Segment, 'id'> {
  readonly content: Uint8Array
}

type Known = Pick<Segment, 'hash' | 'size'>

/**
 * Chooses the segment size and hash seed. Snapshots with different choices share no segments, so
 * the choice `before` is kept while it roughly fits the size of the state.
 */
export function cuttingFor(stateBytes: number, before: Cutting | undefined, seed: string): Cutting {
  const wanted = Math.round(stateBytes / UNITS_PER_STATE)
  const unit = Math.min(UNIT_BYTES.max, Math.max(UNIT_BYTES.min, wanted))
  return before && before.unit < 2 * unit && unit < 2 * before.unit ? before : { unit, seed }
}

/**
 * Yields the segments in batches of about BATCH_BYTES. The last span must have content. `before`
 * has the segments of an earlier stream with the same cutting. They speed up the search for
 * boundaries, and do not change the result.
 */
export async function* cutSegments(
  spans: AsyncIterable<Span> | Iterable<Span>,
  cutting: Cutting,
  before: readonly Known[] = [],
): AsyncGenerator<CutSegment[]> {
  const cutter = new Cutter(cutting, before)
  let batch = [] as CutSegment[]
  let bytes = 0
  for await (const span of spans) {
    for (const segment of cutter.add(span)) {
      batch.push(segment)
      bytes += segment.size
      if (bytes < BATCH_BYTES) continue
      yield batch
      ;[batch, bytes] = [[], 0]
    }
  }
  batch.push(...cutter.finish())
  if (batch.length > 0) yield batch
}

class Cutter {
  readonly #unit: number
  readonly #window: number
  /** What each byte value adds to the hash as it enters the window, and removes as it leaves. */
  readonly #entering: Int32Array
  readonly #leaving: Int32Array
  /** The open segment is its first `#length` bytes. */
  readonly #content: Uint8Array
  #length = 0
  #framing = new ByteWriter()
  #rolling = 0
  /** The segment that followed each one in the earlier stream, by its hash. */
  readonly #successors: ReadonlyMap<string, Known | undefined>
  /**
   * The segment that came next in the earlier stream. If the next bytes have its hash, the slow
   * search for a boundary is skipped.
   */
  #expected: Known | undefined

  constructor({ unit, seed }: Cutting, before: readonly Known[]) {
    // The last segment ends with its stream, and not at a boundary.
    const bounded = before.slice(0, -1)
    this.#successors = new Map(bounded.map((one, at) => [one.hash, bounded[at + 1]]))
    this.#unit = unit
    this.#window = unit >> 1
    this.#content = new Uint8Array(Math.min(CHUNK_BYTES, SEGMENT_UNITS_MAX * unit))
    this.#entering = Int32Array.from({ length: 256 }, (_, byte) =>
      createHash('sha256').update(`${seed} ${byte}`).digest().readInt32BE(),
    )
    let power = 1
    for (let left = this.#window; left > 0; left--) power = Math.imul(power, MULTIPLIER)
    this.#leaving = this.#entering.map((value) => Math.imul(value, power))
  }

  *add({ framing, content }: Span): Generator<CutSegment> {
    if (framing?.length) writeFraming(this.#framing, this.#length, framing)
    for (let at = 0; at < content.length;) {
      const start = this.#length
      const sizeMax = this.#expected?.size ?? this.#content.length
      const taken = content.subarray(at, at + sizeMax - start)
      this.#content.set(taken, start)
      const boundary = this.#expected ? null : this.#findBoundary(start, start + taken.length)
      this.#length = boundary ?? start + taken.length
      at += this.#length - start
      if (boundary === null && this.#length < sizeMax) continue
      const segment = this.#cut()
      if (this.#expected && this.#expected.hash !== segment.hash) yield* this.#search(segment)
      else {
        this.#expected = this.#successors.get(segment.hash)
        yield segment
      }
    }
  }

  *finish(): Generator<CutSegment> {
    while (this.#expected && this.#length > 0) yield* this.#search(this.#cut())
    if (this.#length > 0) yield this.#cut()
  }

  /**
   * The bytes were not the expected segment, so this adds them again and searches for boundaries.
   */
  *#search(wrong: CutSegment): Generator<CutSegment> {
    this.#expected = undefined
    let start = 0
    for (const [offset, framing] of insertsOf(wrong)) {
      yield* this.add({ content: wrong.content.subarray(start, offset) })
      writeFraming(this.#framing, this.#length, framing)
      start = offset
    }
    yield* this.add({ content: wrong.content.subarray(start) })
  }

  #cut(): CutSegment {
    const content = this.#content.slice(0, this.#length)
    const framing = this.#framing.finish()
    this.#framing = new ByteWriter()
    this.#length = 0
    this.#rolling = 0
    return { content, framing, size: content.length, hash: hash('sha256', content) }
  }

  /**
   * Rolls the hash over new bytes. No boundary lies within the first `unit` bytes, and after those
   * each position is one with the probability 1 / `unit`.
   */
  #findBoundary(start: number, end: number): number | null {
    const bytes = this.#content
    const entering = this.#entering
    const leaving = this.#leaving
    const unit = this.#unit
    const window = this.#window
    const threshold = Math.floor(2 ** 32 / unit)
    let rolling = this.#rolling
    for (let at = Math.max(start, unit - window); at < end; at++) {
      rolling = (Math.imul(rolling, MULTIPLIER) + (entering[bytes[at] as number] as number)) | 0
      if (at < unit) continue
      rolling = (rolling - (leaving[bytes[at - window] as number] as number)) | 0
      if (rolling >>> 0 < threshold) return at + 1
    }
    this.#rolling = rolling
    return null
  }
}
