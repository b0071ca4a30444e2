/**
 * Makes the local files equal to a base. It fetches only the pieces that differ, so the same code
 * fills a new machine, repairs damage, and undoes what a former primary wrote beyond the log.
 * It finds all differences before it changes a file.
 */
import { inParallel } from '../../base/in-parallel.ts'
import { type Contents, withoutEndingZeros } from '../copy/contents.ts'
import { LocalCopy, PIECE_BYTES } from '../copy/local-copy.ts'
import { type Inode, isFile } from '../copy/tree.ts'
import type { BaseRecord, VolumeStore } from '../store.ts'
import { Turns } from '../turns.ts'
import { decompress } from './batches.ts'
import { decodeManifest, hashOf, type Piece, treeOf } from './manifest.ts'

export const PARALLEL_PACKS = 2

export type FileSource = Pick<VolumeStore, 'bucket' | 'read'>

export interface RestoreParts {
  readonly store: FileSource
  readonly contents: Contents
  readonly signal: AbortSignal
  /** Takes the packs that will be read. If it rejects, no local file is changed. */
  readonly beforeChanges?: (packs: readonly string[]) => Promise<void>
}

/** A part of a local file that must become zeros. */
type Stale = readonly [inode: Inode, offset: number, length: number]

export async function restore(parts: RestoreParts, base: BaseRecord): Promise<LocalCopy> {
  const { store, contents, signal } = parts
  const manifest = await decodeManifest(await store.read(base.file, signal))
  const { packs } = manifest
  const turns = new Turns(signal)
  const tree = await treeOf(manifest, turns)
  const missing = packs.map(() => [] as { inode: Inode; piece: Piece }[])
  const isLearnt = new Map<number, boolean>()
  const stale: Stale[] = []
  for (const [[id, , size], content] of manifest.rows()) {
    const inode = tree.get(id)
    if (!isFile(inode) || size === 0) continue
    isLearnt.set(id, contents.mayHave(inode))
    const pieces = content as Piece[]
    for (const piece of isLearnt.get(id)
      ? await differing(contents, inode, pieces, stale, turns)
      : pieces)
      missing[piece[2]]?.push({ inode, piece })
    if (turns.isDue) await turns.next()
  }
  await parts.beforeChanges?.(packs.flatMap(([file], at) => (missing[at]?.length ? file : [])))

  contents.removeAllBut((id) => isLearnt.has(id))
  for (const [id, isKept] of isLearnt) {
    contents.adopt(tree.get(id), isKept)
    if (turns.isDue) await turns.next()
  }
  const zeros = Buffer.alloc(PIECE_BYTES)
  for (const [inode, offset, length] of stale) {
    contents.writeAll(inode, offset, zeros.subarray(0, length))
    if (turns.isDue) await turns.next()
  }
  await inParallel(packs.entries(), PARALLEL_PACKS, async ([position, [file, size]]) => {
    const wanted = missing[position] ?? []
    if (wanted.length === 0) return
    const pack = await decompress(await store.read(file, signal), size)
    for (const { inode, piece } of wanted) {
      const [index, hash, , at, length] = piece
      const bytes = pack.subarray(at, at + length)
      if (hashOf(bytes) !== hash) throw new Error(`the file ${store.bucket}/${file} is damaged`)
      contents.writeAll(inode, index * PIECE_BYTES, bytes)
      if (turns.isDue) await turns.next()
    }
  })
  return new LocalCopy(tree, contents, base.sequence)
}

/** Returns the pieces that the local file lacks, and adds the parts that differ to `stale`. */
async function differing(
  contents: Contents,
  inode: Inode,
  pieces: readonly Piece[],
  stale: Stale[],
  turns: Turns,
): Promise<Iterable<Piece>> {
  const wanted = new Map(pieces.map((piece) => [piece[0], piece]))
  const buffer = Buffer.allocUnsafe(Math.min(PIECE_BYTES, inode.size))
  for (let index = 0; index * PIECE_BYTES < inode.size; index++) {
    const found = withoutEndingZeros(contents.learn(inode, index * PIECE_BYTES, buffer))
    if (found.length > 0 && hashOf(found) === wanted.get(index)?.[1]) wanted.delete(index)
    else if (found.length > 0) stale.push([inode, index * PIECE_BYTES, found.length])
    if (turns.isDue) await turns.next()
  }
  return wanted.values()
}
