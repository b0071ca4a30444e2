/**
 * Makes the local files equal to a base. It fetches only the spans that differ, so the same code
 * fills a new machine, repairs damage, and undoes what a former primary wrote beyond the log.
 * It finds all differences before it changes a file.
 */
import { inParallel } from '../../base/in-parallel.ts'
import { type Contents, withoutEndingZeros } from '../copy/contents.ts'
import { PIECE_BYTES } from '../copy/dirty.ts'
import { LocalCopy } from '../copy/local-copy.ts'
import type { Inode } from '../copy/tree.ts'
import type { BaseRecord, VolumeStore } from '../store.ts'
import { Turns } from '../turns.ts'
import { type Batch, batchesIn, decompress } from './batches.ts'
import { decodeManifest, hashOf, type StoredSpan, spansIn, treeOf } from './manifest.ts'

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
  const missing = packs.map(() => [] as { inode: Inode; span: StoredSpan }[])
  const isLearnt = new Map<number, boolean>()
  const stale: Stale[] = []
  for (const [id, pieces] of spansIn(manifest, base)) {
    const inode = tree.get(id)
    if (inode.size === 0) continue
    isLearnt.set(id, contents.mayHave(inode))
    if (isLearnt.get(id)) await dropEqual(contents, inode, pieces, stale, turns)
    for (const spans of pieces.values())
      for (const span of spans) missing[span[2]]?.push({ inode, span })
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
    const stored = await store.read(file, signal)
    const pack = await decompress(file.startsWith('log/') ? payloadOf(stored) : stored, size)
    for (const { inode, span } of wanted) {
      const [start, hash, , at, length] = span
      const bytes = pack.subarray(at, at + length)
      if (hashOf(bytes) !== hash) throw new Error(`the file ${store.bucket}/${file} is damaged`)
      contents.writeAll(inode, start, bytes)
      if (turns.isDue) await turns.next()
    }
  })
  return new LocalCopy(tree, contents, base.sequence)
}

const payloadOf = (file: Buffer): Buffer => (batchesIn(file).next().value as Batch).payload

/** Leaves the spans that the local file lacks, and adds what it has between spans to `stale`. */
async function dropEqual(
  contents: Contents,
  inode: Inode,
  pieces: Map<number, StoredSpan[]>,
  stale: Stale[],
  turns: Turns,
): Promise<void> {
  const buffer = Buffer.allocUnsafe(Math.min(PIECE_BYTES, inode.size))
  for (let offset = 0; offset < inode.size; offset += PIECE_BYTES) {
    const found = contents.learn(inode, offset, buffer)
    const bytesAt = (start: number, end: number): Buffer =>
      found.subarray(start - offset, end - offset)
    const spans = pieces.get(offset / PIECE_BYTES) ?? []
    const differs = ([start, hash, , , length]: StoredSpan): boolean =>
      hashOf(bytesAt(start, start + length)) !== hash
    if (spans.length > 0) pieces.set(offset / PIECE_BYTES, spans.filter(differs))
    let gap = offset
    for (const [start, , , , length] of [...spans, [offset + PIECE_BYTES, '', 0, 0, 0] as const]) {
      const filled = withoutEndingZeros(bytesAt(gap, start)).length
      if (filled > 0) stale.push([inode, gap, filled])
      gap = start + length
    }
    if (turns.isDue) await turns.next()
  }
}
