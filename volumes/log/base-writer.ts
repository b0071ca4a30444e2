/**
 * Stores a *base*: the volume as of one batch, after which the log up to that batch is deleted.
 * Bytes that a file of the last base or of the log holds stay there, and the base points at them.
 *
 * The program goes on meanwhile. The folders and attributes are captured at once, but a piece is
 * read later, and may hold newer writes. That is harmless, because a reader repeats those writes
 * from the log. So the base is published only when the log has all that the pieces may hold.
 */
import { BLOCK_BYTES, withoutEndingZeros } from '../copy/contents.ts'
import { overlaid, PIECE_BYTES, pieceAt, SPANS_MAX, type Span, within } from '../copy/dirty.ts'
import type { LocalCopy } from '../copy/local-copy.ts'
import { type BaseRecord, FORMAT, type LogEntry } from '../store.ts'
import type { Term } from '../term.ts'
import { Turns } from '../turns.ts'
import { compress } from './batches.ts'
import type { LogWriter } from './log-writer.ts'
import {
  type Attributes,
  capture,
  encodeManifest,
  hashOf,
  type Manifest,
  type Row,
  type StoredSpan,
  spansIn,
} from './manifest.ts'

const PACK_BYTES = 4 * 1024 * 1024
/** A file with less than this share in use is replaced. */
const USED_SHARE_MIN = 0.7
/** In the log, a small file comes with records of this size, which shrink to almost nothing. */
const RECORDS_BYTES = 256

export interface BaseParts {
  readonly term: Term
  readonly copy: LocalCopy
  readonly log: Pick<LogWriter, 'cut' | 'stored'>
}

/** What the cluster has of the volume. */
export interface Earlier {
  readonly manifest: Manifest
  readonly format: number
  /** Returns the stored entries of the log. */
  readonly entries: () => readonly LogEntry[]
  readonly lost: ReadonlySet<string>
}

/** A file of the cluster. `position` is set if the new base lists it. */
interface Pack {
  readonly file: string
  readonly bytes: number
  usedBytes: number
  position?: number
}

/** `stored` is the span of the last base of which this one is left. */
type Sourced = Span & { readonly pack?: Pack | undefined; readonly stored?: StoredSpan }

/** Returns the new base, and the files that it needs. Without `earlier`, all is stored anew. */
export async function writeBase(
  { term, copy, log }: BaseParts,
  { volumeId, settings }: Pick<BaseRecord, 'volumeId' | 'settings'>,
  earlier: Earlier | null = null,
): Promise<{ base: BaseRecord; files: string[] }> {
  const { store } = term
  // No change can come between these lines.
  const sequence = log.cut()
  const { nextId, sizeBytes } = copy.tree
  const { diskBytes } = copy
  const { rows, files } = capture(copy.tree)

  await log.stored()
  const turns = new Turns(term.ended)
  const sources = await Sources.of(copy, earlier, turns)
  for (const [id, attributes] of files) {
    for (const piece of sources.piecesOf(id))
      for (const { start, end, pack } of sources.spansOf(attributes, piece))
        if (pack !== undefined)
          pack.usedBytes += end - start + (pack.file.startsWith('log/') ? RECORDS_BYTES : 0)
    if (turns.isDue) await turns.next()
  }
  const packs = new Packs(term)
  for (const pack of sources.packs)
    if (pack.usedBytes >= USED_SHARE_MIN * pack.bytes && !earlier?.lost.has(pack.file))
      pack.position = packs.keep(pack)
  for (const [id, attributes] of files) {
    const stored: StoredSpan[] = []
    for (const piece of sources.piecesOf(id)) {
      // A file that has been deleted since needs no content, because the log deletes it too.
      const inode = copy.tree.inodes.get(id)
      if (inode === undefined || inode.links === 0) break
      const read = ({ start, end }: Span): Buffer => copy.contents.read(inode, start, end - start)
      for (const span of joined(sources.spansOf(attributes, piece)))
        stored.push(...packs.place(span, read))
      if (packs.isFull) await packs.flush()
      if (turns.isDue) await turns.next()
    }
    rows.push(JSON.stringify([attributes, stored] satisfies Row))
    if (turns.isDue) await turns.next()
  }
  await packs.flush()

  const manifest = await encodeManifest({ nextId, packs: packs.list }, rows)
  const file = await term.upload('manifests', manifest)
  const base = {
    format: FORMAT,
    volumeId,
    generation: store.generation,
    sequence,
    file,
    bytes: manifest.length,
    sizeBytes,
    diskBytes,
    ...(settings && { settings }),
  }
  await log.stored()
  await term.commit([
    ['put', store.keys.base, JSON.stringify(base)],
    ['delete', store.keys.importing],
    ['deleteRange', { from: store.keys.log, to: store.logKey(sequence + 1) }],
  ])
  copy.dirty.noteBase(sequence)
  const needed = [file, ...packs.list.map(([name]) => name)]
  for (const name of needed) term.unnamed.delete(name)
  return { base, files: needed }
}

/** Knows where the cluster has the present bytes of each file. */
class Sources {
  /** The files of the last base, and then those of the log. */
  readonly packs: Pack[] = []
  readonly #copy: LocalCopy
  /** The spans of the last base, by inode and piece. It is null if all is stored anew. */
  #stored: Map<number, Map<number, StoredSpan[]>> | null = null
  readonly #batches = new Map<number, Pack>()

  static async of(copy: LocalCopy, earlier: Earlier | null, turns: Turns): Promise<Sources> {
    const sources = new Sources(copy)
    if (earlier === null) return sources
    const packs = new Map<string, Pack>()
    const add = (file: string, bytes: number): Pack =>
      packs.getOrInsert(file, { file, bytes, usedBytes: 0 })
    for (const [file, bytes] of earlier.manifest.packs) add(file, bytes)
    for (const entry of earlier.entries())
      if ('file' in entry && entry.isAlone)
        sources.#batches.set(entry.sequence, add(entry.file, entry.rawBytes))
    for (const pack of packs.values()) sources.packs.push(pack)
    sources.#stored = new Map()
    for (const [id, pieces] of spansIn(earlier.manifest, earlier)) {
      sources.#stored.set(id, pieces)
      if (turns.isDue) await turns.next()
    }
    return sources
  }

  private constructor(copy: LocalCopy) {
    this.#copy = copy
  }

  piecesOf(id: number): Set<number> {
    const { contents, dirty } = this.#copy
    if (this.#stored === null)
      return new Set(contents.sumsOf(id).map(([block]) => pieceAt(block * BLOCK_BYTES)))
    return new Set([...(this.#stored.get(id)?.keys() ?? []), ...dirty.piecesOf(id)])
  }

  /** The result is valid until the program's next change. */
  spansOf([id, , size]: Attributes, piece: number): Sourced[] {
    const { dirty } = this.#copy
    if (this.#stored === null)
      return within([{ start: piece * PIECE_BYTES, end: (piece + 1) * PIECE_BYTES }], 0, size)
    const earlier = (this.#stored.get(id)?.get(piece) ?? []).map((stored) => {
      const [start, , position, at, length] = stored
      return { start, end: start + length, at, pack: this.packs[position], stored }
    })
    let spans: Sourced[] = within(earlier, 0, dirty.cutOf(id))
    for (const { start, end, at, batch } of dirty.spansOf(id, piece)) {
      const pack = at === undefined ? undefined : this.#batches.get(batch)
      spans = overlaid(spans, { start, end, at, pack })
    }
    return within(spans, 0, size)
  }
}

/** Makes one span of neighbours that must be uploaded, and of all if there are too many. */
function joined(spans: readonly Sourced[]): Sourced[] {
  const result: Sourced[] = []
  const isKept = ({ pack }: Sourced): boolean => pack?.position !== undefined
  for (const span of spans) {
    const last = result.at(-1)
    if (last === undefined || isKept(last) || isKept(span)) result.push(span)
    else result[result.length - 1] = { start: last.start, end: span.end }
  }
  if (result.length <= SPANS_MAX) return result
  return [{ start: (spans[0] as Span).start, end: (spans.at(-1) as Span).end }]
}

/** Lists the files of the new base, and gathers new ones. Call `keep` before the first `place`. */
class Packs {
  readonly list: [file: string, bytes: number][] = []
  readonly #term: Term
  #parts: Buffer[] = []
  #bytes = 0

  constructor(term: Term) {
    this.#term = term
  }

  get isFull(): boolean {
    return this.#bytes >= PACK_BYTES
  }

  /** Returns the file's position. */
  keep({ file, bytes }: Pack): number {
    return this.list.push([file, bytes]) - 1
  }

  /** Returns the span for the manifest, or none if it has only zeros. */
  place(span: Sourced, read: (span: Span) => Buffer): StoredSpan[] {
    const { start, end, at = 0, pack, stored } = span
    if (pack?.position !== undefined && stored?.[0] === start && stored[4] === end - start)
      return [[start, stored[1], pack.position, at, end - start]]
    const bytes = withoutEndingZeros(read(span))
    const { length } = bytes
    if (length === 0) return []
    if (pack?.position !== undefined) return [[start, hashOf(bytes), pack.position, at, length]]
    // A small span must not keep all the blocks in memory that were read for it.
    this.#parts.push(length < BLOCK_BYTES ? Buffer.from(bytes) : bytes)
    this.#bytes += length
    return [[start, hashOf(bytes), this.list.length, this.#bytes - length, length]]
  }

  async flush(): Promise<void> {
    if (this.#bytes === 0) return
    const pack = Buffer.concat(this.#parts.splice(0))
    this.#bytes = 0
    this.list.push([await this.#term.upload('packs', await compress(pack)), pack.length])
  }
}
