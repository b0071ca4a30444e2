/** One machine's copy of a volume. The primary and the replicas change it with the same code. */
import { constants } from 'node:fs'
import { Turns } from '../turns.ts'
import type { Change } from './changes.ts'
import type { Contents } from './contents.ts'
import { type Inode, isFile, ROOT_ID, Tree } from './tree.ts'

/** A base stores each file in pieces of this size. */
export const PIECE_BYTES = 128 * 1024

/** How a file differs from the last base. It may name more pieces than have changed. */
export interface Dirty {
  readonly pieces: Set<number>
  /** The file was truncated, so the base's pieces from this one on no longer count. */
  cutFrom: number
}

export const nowUs = (): number => Date.now() * 1000

export class LocalCopy {
  readonly tree: Tree
  readonly contents: Contents
  /** The number of the last batch of the log that this copy holds. */
  sequence: number
  /** Whether the kernel still refers to the inode, so that it must outlast its last name. */
  isInUse: (id: number) => boolean = () => false
  #dirty = new Map<number, Dirty>()

  static empty(contents: Contents, mode: number): LocalCopy {
    const tree = new Tree()
    tree.add({ id: ROOT_ID, mode: constants.S_IFDIR | mode, target: undefined }, nowUs())
    return new LocalCopy(tree, contents, 0)
  }

  constructor(tree: Tree, contents: Contents, sequence: number) {
    this.tree = tree
    this.contents = contents
    this.sequence = sequence
  }

  /** Applies the whole change, or throws. After an error the copy must not be used. */
  replay(change: Change): void {
    const { edit } = change
    for (let at = 0; ; ) {
      const part = edit.type === 'write' ? { ...edit, offset: edit.offset + at } : edit
      at += this.apply({ ...change, edit: part, bytes: change.bytes.subarray(at) }).bytes.length
      if (at >= change.bytes.length) return
    }
  }

  /**
   * Returns what was applied, which on a full disk may be the first part of a write. An error of
   * the disk leaves the copy unchanged.
   */
  apply(given: Change): Change {
    const change = this.#applyToContents(given)
    const unlinked = this.tree.apply(change)
    if (unlinked !== undefined) this.dropIfUnused(unlinked)
    return change
  }

  dropIfUnused({ id, links, mode }: Inode): void {
    if (links > 0 || this.isInUse(id)) return
    this.tree.inodes.delete(id)
    this.#dirty.delete(id)
    try {
      if (isFile({ mode })) this.contents.remove(id)
    } catch {
      // The change is applied and must be logged. The next start removes the file.
    }
  }

  /** Roughly how much a new base would have to store. */
  get dirtyBytes(): number {
    let bytes = 0
    for (const [id, { pieces }] of this.#dirty)
      bytes += Math.min(pieces.size * PIECE_BYTES, this.tree.get(id).size)
    return bytes
  }

  /** Whether the piece may have changed since the last `takeDirty`. */
  isDirty({ id, links }: Inode, piece: number): boolean {
    const dirty = this.#dirty.get(id)
    return (
      links === 0 || (dirty !== undefined && (piece >= dirty.cutFrom || dirty.pieces.has(piece)))
    )
  }

  takeDirty(): ReadonlyMap<number, Dirty> {
    const dirty = this.#dirty
    this.#dirty = new Map()
    return dirty
  }

  /** Throws DamagedCopy if another program has touched a file. It reads no content. */
  async verify(signal: AbortSignal): Promise<void> {
    const turns = new Turns(signal)
    for (const inode of this.tree.inodes.values()) {
      if (isFile(inode)) this.contents.verify(inode)
      if (turns.isDue) await turns.next()
    }
  }

  #applyToContents(change: Change): Change {
    const { edit } = change
    if (edit.type === 'write') {
      const inode = this.tree.get(edit.id)
      const count = this.contents.write(inode, edit.offset, change.bytes)
      const first = Math.floor(edit.offset / PIECE_BYTES)
      for (let piece = first; piece * PIECE_BYTES < edit.offset + count; piece++)
        this.#dirtyOf(inode)?.pieces.add(piece)
      return { ...change, bytes: change.bytes.subarray(0, count) }
    }
    if (edit.type === 'set' && edit.size !== undefined) {
      const inode = this.tree.get(edit.id)
      this.contents.resize(inode, edit.size)
      if (edit.size < inode.size) this.#noteCut(inode, edit.size)
    }
    return change
  }

  #noteCut(inode: Inode, size: number): void {
    const dirty = this.#dirtyOf(inode)
    if (dirty === undefined) return
    const count = Math.ceil(size / PIECE_BYTES)
    dirty.cutFrom = Math.min(dirty.cutFrom, count)
    for (const piece of dirty.pieces) if (piece >= count) dirty.pieces.delete(piece)
    if (size % PIECE_BYTES !== 0) dirty.pieces.add(count - 1)
  }

  #dirtyOf({ id, isLocal }: Inode): Dirty | undefined {
    if (!isLocal && !this.#dirty.has(id))
      this.#dirty.set(id, { pieces: new Set(), cutFrom: Number.POSITIVE_INFINITY })
    return this.#dirty.get(id)
  }
}
