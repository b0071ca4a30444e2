/**
 * Cuts a stream into segments by content-defined chunking (docs/internals/segments.md), so that a
 * change alters only the segments around it.
 */
import { createHash, hash } from 'node:crypto'
import { ByteWriter } from '../../protocol/bytes.ts'
import type { Cutting } from '../../protocol/points.ts'
import { CHUNK_BYTES } from '../catalog/records.ts'
import { type Segment, writeFraming } from './segment-index.ts'

export const UNIT_BYTES = { min: 16 * 1024, max: 512 * 1024 }
/** Each segment costs a file and two rows, so a larger state gets larger ones instead of more. */
const UNITS_PER_STATE = 2000
const SEGMENT_UNITS_MAX = 8
const BATCH_BYTES = 2 * 1024 * 1024
const MULTIPLIER = 0x2c92_77b5

/** The next bytes of a stream: up to 255 of framing, and then content. */
export interface Span {
  readonly framing?: Uint8Array
  readonly content: Uint8Array
}

export interface CutSegment extends Omit<Segment, 'id'> {
  readonly content: Uint8Array
}

/** Another cutting shares nothing, so that of `before` stays while it roughly fits the state. */
export function cuttingFor(stateBytes: number, before: Cutting | undefined, seed: string): Cutting {
  const wanted = Math.round(stateBytes / UNITS_PER_STATE)
  const unit = Math.min(UNIT_BYTES.max, Math.max(UNIT_BYTES.min, wanted))
  return before && before.unit < 2 * unit && unit < 2 * before.unit ? before : { unit, seed }
}

/** Yields the segments in batches of about BATCH_BYTES. The last span must have content. */
export async function* cutSegments(
  spans: AsyncIterable<Span> | Iterable<Span>,
  cutting: Cutting,
): AsyncGenerator<CutSegment[]> {
  const cutter = new Cutter(cutting)
  let [batch, bytes] = [[] as CutSegment[], 0]
  for await (const span of spans) {
    for (const segment of cutter.add(span)) {
      batch.push(segment)
      bytes += segment.size
      if (bytes < BATCH_BYTES) continue
      yield batch
      ;[batch, bytes] = [[], 0]
    }
  }
  if (!cutter.isEmpty) batch.push(cutter.cut())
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

  constructor({ unit, seed }: Cutting) {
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

  get isEmpty(): boolean {
    return this.#length === 0
  }

  *add({ framing, content }: Span): Generator<CutSegment> {
    if (framing?.length) writeFraming(this.#framing, this.#length, framing)
    for (let at = 0; at < content.length; ) {
      const start = this.#length
      const taken = content.subarray(at, at + this.#content.length - start)
      this.#content.set(taken, start)
      const boundary = this.#findBoundary(start, start + taken.length)
      this.#length = boundary ?? start + taken.length
      at += this.#length - start
      if (boundary !== null || this.#length === this.#content.length) yield this.cut()
    }
  }

  cut(): CutSegment {
    const [content, framing] = [this.#content.slice(0, this.#length), this.#framing.finish()]
    this.#framing = new ByteWriter()
    this.#length = 0
    this.#rolling = 0
    return { content, framing, size: content.length, hash: hash('sha256', content) }
  }

  /** Rolls the hash over new bytes. After the first unit, one position in a unit is a boundary. */
  #findBoundary(start: number, end: number): number | null {
    const [bytes, entering, leaving] = [this.#content, this.#entering, this.#leaving]
    const [unit, window] = [this.#unit, this.#window]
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
