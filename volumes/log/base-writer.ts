/**
 * Stores a *base*: the volume as of one batch, after which the log up to that batch is deleted.
 *
 * The program goes on meanwhile. The folders and attributes are captured at once, but a piece is
 * read later, and may hold newer writes. That is harmless, because a reader repeats those writes
 * from the log. So the base is published only when the log has all that the pieces may hold.
 */
import { BLOCK_BYTES, withoutEndingZeros } from '../copy/contents.ts'
import { type LocalCopy, PIECE_BYTES } from '../copy/local-copy.ts'
import { type BaseRecord, FORMAT } from '../store.ts'
import type { Term } from '../term.ts'
import { Turns } from '../turns.ts'
import { compress } from './batches.ts'
import type { LogWriter } from './log-writer.ts'
import { capture, encodeManifest, hashOf, type Manifest, type Piece, type Row } from './manifest.ts'

const PACK_BYTES = 4 * 1024 * 1024
/** A pack with less than this share in use is replaced. */
const USED_SHARE_MIN = 0.7

export interface BaseParts {
  readonly term: Term
  readonly copy: LocalCopy
  readonly log: Pick<LogWriter, 'cut' | 'stored'>
}

/**
 * Returns the new base, and the files that it needs. `earlier` is the manifest of the cluster's
 * present base, whose packs are used again unless they are `lost`. Without it, all is stored anew.
 */
export async function writeBase(
  { term, copy, log }: BaseParts,
  { volumeId, settings }: Pick<BaseRecord, 'volumeId' | 'settings'>,
  earlier: Manifest | null = null,
  lost: ReadonlySet<string> = new Set(),
): Promise<{ base: BaseRecord; files: string[] }> {
  const { store } = term
  // No change can come between these lines.
  const sequence = log.cut()
  const dirty = copy.takeDirty()
  const { nextId, sizeBytes } = copy.tree
  const { rows, files } = capture(copy.tree)

  const turns = new Turns(term.ended)
  const usedBytes = (earlier?.packs ?? []).map(() => 0)
  const earlierPieces = new Map<number, readonly Piece[]>()
  for (const [[id], content] of earlier?.rows() ?? []) {
    if (turns.isDue) await turns.next()
    if (!files.has(id)) continue
    const { cutFrom = Number.POSITIVE_INFINITY, pieces } = dirty.get(id) ?? {}
    const kept = (content as Piece[]).filter(([index]) => index < cutFrom && !pieces?.has(index))
    for (const [, , pack, , length] of kept) usedBytes[pack] = (usedBytes[pack] ?? 0) + length
    earlierPieces.set(id, kept)
  }
  const packs = new Packs(term)
  const positions = (earlier?.packs ?? []).map(([file, bytes], at) =>
    (usedBytes[at] ?? 0) >= USED_SHARE_MIN * bytes && !lost.has(file)
      ? packs.keep(file, bytes)
      : null,
  )
  for (const [id, attributes] of files) {
    const pieces: Piece[] = []
    const moved: number[] = []
    for (const [index, hash, pack, at, length] of earlierPieces.get(id) ?? []) {
      const position = positions[pack] ?? null
      if (position === null) moved.push(index)
      else pieces.push([index, hash, position, at, length])
    }
    const changed = earlier === null ? piecesWithData(copy, id) : dirty.get(id)?.pieces.keys()
    for (const index of [...(changed ?? []), ...moved]) {
      // A file that has been deleted since needs no content, because the log deletes it too.
      const inode = copy.tree.inodes.get(id)
      if (inode === undefined) break
      const start = index * PIECE_BYTES
      const length = Math.min(PIECE_BYTES, attributes[2] - start)
      const bytes = withoutEndingZeros(copy.contents.read(inode, start, length))
      if (bytes.length > 0) pieces.push(await packs.add(index, bytes))
      if (turns.isDue) await turns.next()
    }
    rows.push(JSON.stringify([attributes, pieces] satisfies Row))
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
    ...(settings && { settings }),
  }
  await log.stored()
  await term.commit([
    ['put', store.keys.base, JSON.stringify(base)],
    ['delete', store.keys.importing],
    ['deleteRange', { from: store.keys.log, to: store.logKey(sequence + 1) }],
  ])
  const needed = [file, ...packs.list.map(([name]) => name)]
  for (const name of needed) term.unnamed.delete(name)
  return { base, files: needed }
}

function piecesWithData({ contents }: LocalCopy, id: number): Set<number> {
  return new Set(
    contents.sumsOf(id).map(([block]) => Math.floor((block * BLOCK_BYTES) / PIECE_BYTES)),
  )
}

/** Gathers pieces into files. Call `keep` before the first `add`. */
class Packs {
  readonly list: [file: string, bytes: number][] = []
  readonly #term: Term
  #parts: Buffer[] = []
  #bytes = 0

  constructor(term: Term) {
    this.#term = term
  }

  /** Lists a pack of the last base, and returns its position. */
  keep(file: string, bytes: number): number {
    return this.list.push([file, bytes]) - 1
  }

  async add(index: number, bytes: Buffer): Promise<Piece> {
    const piece = [index, hashOf(bytes), this.list.length, this.#bytes, bytes.length] as const
    this.#parts.push(bytes)
    this.#bytes += bytes.length
    if (this.#bytes >= PACK_BYTES) await this.flush()
    return piece
  }

  async flush(): Promise<void> {
    if (this.#bytes === 0) return
    const pack = Buffer.concat(this.#parts.splice(0))
    this.#bytes = 0
    this.list.push([await this.#term.upload('packs', await compress(pack)), pack.length])
  }
}
