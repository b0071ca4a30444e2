/**
 * Makes the local files equal to a base. It fetches only the pieces that differ, so the same code
 * fills a new machine, repairs damage, and undoes what a former primary wrote beyond the log.
 */
import { inParallel } from '../../base/in-parallel.ts'
import { type Contents, withoutEndingZeros } from '../copy/contents.ts'
import { LocalCopy, PIECE_BYTES } from '../copy/local-copy.ts'
import { type Inode, isFile, Tree } from '../copy/tree.ts'
import type { BaseRecord, VolumeStore } from '../store.ts'
import { Turns } from '../turns.ts'
import { decompress } from './batches.ts'
import { decodeManifest, hashOf, type Piece } from './manifest.ts'

const PARALLEL_PACKS = 2

export type FileSource = Pick<VolumeStore, 'bucket' | 'read'>

export async function restore(
  { store, contents, signal }: { store: FileSource; contents: Contents; signal: AbortSignal },
  base: BaseRecord,
): Promise<LocalCopy> {
  const { nextId, packs, rows } = await decodeManifest(await store.read(base.file, signal))
  const turns = new Turns(signal)
  const tree = new Tree()
  const folders = new Map<number, readonly (readonly [string, number])[]>()
  for (const [[id, mode, size, atimeUs, mtimeUs, ctimeUs], content] of rows()) {
    const target = typeof content === 'string' ? content : undefined
    const inode = Object.assign(tree.add({ id, mode, target }, ctimeUs), { size, atimeUs, mtimeUs })
    if (inode.entries !== undefined) folders.set(id, content as [string, number][])
    if (turns.isDue) await turns.next()
  }
  for (const [parent, entries] of folders)
    for (const [name, id] of entries) tree.attach({ parent, name }, tree.get(id))
  tree.nextId = nextId
  contents.removeAllBut((id) => (tree.inodes.get(id)?.size ?? 0) > 0 && isFile(tree.get(id)))

  const missing = packs.map(() => [] as { inode: Inode; piece: Piece }[])
  for (const [[id, , size], content] of rows()) {
    const inode = tree.get(id)
    if (!isFile(inode) || size === 0) continue
    for (const piece of await differing(contents, inode, content as Piece[], turns))
      missing[piece[2]]?.push({ inode, piece })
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

/** Returns the pieces that the local file lacks, and fills the parts that differ with zeros. */
async function differing(
  contents: Contents,
  inode: Inode,
  pieces: readonly Piece[],
  turns: Turns,
): Promise<Iterable<Piece>> {
  if (!contents.adopt(inode)) return pieces
  const wanted = new Map(pieces.map((piece) => [piece[0], piece]))
  const buffer = Buffer.allocUnsafe(Math.min(PIECE_BYTES, inode.size))
  for (let index = 0; index * PIECE_BYTES < inode.size; index++) {
    const found = withoutEndingZeros(contents.learn(inode, index * PIECE_BYTES, buffer))
    if (found.length > 0 && hashOf(found) === wanted.get(index)?.[1]) wanted.delete(index)
    else contents.writeAll(inode, index * PIECE_BYTES, found.fill(0))
    if (turns.isDue) await turns.next()
  }
  return wanted.values()
}
