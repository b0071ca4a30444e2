/**
 * How a copy's files differ from the last base, and where in the log the differences are.
 *
 * Batch 5 writes bytes 0 to 900 of a file, batch 6 writes 100 to 200, and batch 7 cuts it to 500:
 *
 *   after   spans, each with its batch              cuts
 *   5       0-900 (5)
 *   6       0-100 (5), 100-200 (6), 200-900 (5)
 *   7       0-100 (5), 100-200 (6), 200-500 (5)     500 (7)
 *
 * A base of batch 6 then leaves only the cut.
 */
import type { Change } from './changes.ts'

/** No span crosses a multiple of this size. */
export const PIECE_BYTES = 128 * 1024
/** A piece with more spans is stored as a whole, which limits a manifest's size. */
export const SPANS_MAX = 8

/** A place in the log. `at` counts within the batch's changes, before their compression. */
export interface Position {
  readonly batch: number
  readonly at: number
}

/** The bytes of a file from `start` up to `end`. Without `at`, only the local file has them. */
export interface Span {
  readonly start: number
  readonly end: number
  readonly at?: number | undefined
}

export type Written = Span & { readonly batch: number }
type Cut = readonly [batch: number, size: number]
export type SavedDirty = readonly [cuts: readonly Cut[], spans: readonly Written[]]

interface DirtyFile {
  /** The written spans of each piece, in their order. */
  readonly pieces: Map<number, readonly Written[]>
  /** A cut replaces the earlier ones to a greater size, so both numbers ascend. */
  cuts: Cut[]
}

export const pieceAt = (offset: number): number => Math.floor(offset / PIECE_BYTES)

/** Returns the parts of the spans that lie within the range. A whole span keeps its identity. */
export function within<One extends Span>(spans: readonly One[], from: number, to: number): One[] {
  return spans.flatMap((span) => {
    const start = Math.max(span.start, from)
    const end = Math.min(span.end, to)
    if (start >= end) return []
    if (end - start === span.end - span.start) return span
    return {
      ...span,
      start,
      end,
      at: span.at === undefined ? undefined : span.at + start - span.start,
    }
  })
}

/** Returns the spans after `top` was written over them. */
export function overlaid<One extends Span>(spans: readonly One[], top: One): One[] {
  return [...within(spans, 0, top.start), top, ...within(spans, top.end, Number.POSITIVE_INFINITY)]
}

export class Dirty {
  readonly #files = new Map<number, DirtyFile>()

  /** Roughly how much of the log is still in use. */
  get bytes(): number {
    let bytes = 0
    for (const { pieces } of this.#files.values())
      for (const spans of pieces.values()) for (const { start, end } of spans) bytes += end - start
    return bytes
  }

  /** Takes each change of the log, with the position of its bytes. */
  note({ edit, bytes }: Change, { batch, at }: Position): void {
    if (edit.type === 'set' && edit.size !== undefined) this.#noteCut(edit.id, [batch, edit.size])
    if (edit.type !== 'write') return
    const { pieces } = this.#file(edit.id)
    const whole = { start: edit.offset, end: edit.offset + bytes.length, batch, at }
    for (let piece = pieceAt(whole.start); piece * PIECE_BYTES < whole.end; piece++)
      for (const top of within([whole], piece * PIECE_BYTES, (piece + 1) * PIECE_BYTES))
        pieces.set(piece, writtenOver(pieces.get(piece) ?? [], top))
  }

  /** Call it when the cluster has a base of this batch. */
  noteBase(sequence: number): void {
    for (const [id, file] of this.#files) {
      file.cuts = file.cuts.filter(([batch]) => batch > sequence)
      change(file, (spans) => spans.filter(({ batch }) => batch > sequence))
      if (file.cuts.length + file.pieces.size === 0) this.#files.delete(id)
    }
  }

  forget(id: number): void {
    this.#files.delete(id)
  }

  piecesOf(id: number): Iterable<number> {
    return this.#files.get(id)?.pieces.keys() ?? []
  }

  spansOf(id: number, piece: number): readonly Written[] {
    return this.#files.get(id)?.pieces.get(piece) ?? []
  }

  /** Returns the offset from which the base's bytes no longer count. */
  cutOf(id: number): number {
    return this.#files.get(id)?.cuts[0]?.[1] ?? Number.POSITIVE_INFINITY
  }

  save(id: number): SavedDirty | undefined {
    const file = this.#files.get(id)
    return file && [file.cuts, [...file.pieces.values()].flat()]
  }

  load(id: number, [cuts, spans]: SavedDirty): void {
    const pieces = Map.groupBy(spans, ({ start }) => pieceAt(start))
    this.#files.set(id, { cuts: [...cuts], pieces })
  }

  #noteCut(id: number, cut: Cut): void {
    const file = this.#file(id)
    const [, size] = cut
    while ((file.cuts.at(-1)?.[1] ?? -1) >= size) file.cuts.pop()
    file.cuts.push(cut)
    change(file, (spans) => ((spans.at(-1) as Span).end > size ? within(spans, 0, size) : spans))
  }

  #file(id: number): DirtyFile {
    return this.#files.getOrInsertComputed(id, () => ({ pieces: new Map(), cuts: [] }))
  }
}

function change(
  { pieces }: DirtyFile,
  changed: (spans: readonly Written[]) => readonly Written[],
): void {
  for (const [piece, before] of pieces) {
    const spans = changed(before)
    if (spans.length === 0) pieces.delete(piece)
    else if (spans !== before) pieces.set(piece, spans)
  }
}

function writtenOver(before: readonly Written[], top: Written): Written[] {
  // The log joins a write to the one that it continues (log/log-writer.ts).
  const last = before.find(({ end, batch }) => end === top.start && batch === top.batch)
  const isJoined = last?.at !== undefined && last.at + last.end - last.start === top.at
  const spans = overlaid(before, isJoined ? { ...last, end: top.end } : top)
  if (spans.length <= SPANS_MAX) return spans
  return [{ start: (spans[0] as Span).start, end: (spans.at(-1) as Span).end, batch: top.batch }]
}
