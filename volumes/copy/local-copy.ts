/** One machine's copy of a volume. The primary and the replicas change it with the same code. */
import { constants } from 'node:fs'
import type { Change } from './changes.ts'
import type { Contents } from './contents.ts'
import { type Inode, isFile, ROOT_ID, Tree } from './tree.ts'

/** A base stores each file in pieces of this size. */
export const PIECE_BYTES = 128 * 1024

/** How a file differs from the last base. It may name more pieces than have changed. */
export interface Dirty {
  /** The changed pieces, each with the number of the last batch that has changed it. */
  readonly pieces: Map<number, number>
  /** The file was truncated, so the base's pieces from this one on no longer count. */
  cutFrom: number
  /** The number of the last batch that has truncated it. */
  cutBy: number
}

let lastUs = 0

/** The wall clock has milliseconds. Within one, each call gets the next microsecond. */
export function nowUs(): number {
  const us = Date.now() * 1000
  lastUs = lastUs >= us && lastUs < us + 1000 ? lastUs + 1 : us
  return lastUs
}

export class LocalCopy {
  readonly tree: Tree
  readonly contents: Contents
  /** The number of the last batch of the log that this copy holds. A primary's holds more. */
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
    for (let at = 0; ;) {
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

  /**
   * A replica calls this when the cluster has a base of that batch. Otherwise, after a takeover, it
   * would store again all that has changed since its start.
   */
  noteBase(sequence: number): void {
    for (const [id, dirty] of this.#dirty) {
      // `cutFrom` may stem from an earlier cut, and then the pieces behind it must stay listed.
      if (dirty.cutBy > sequence) continue
      dirty.cutFrom = Number.POSITIVE_INFINITY
      for (const [piece, batch] of dirty.pieces) if (batch <= sequence) dirty.pieces.delete(piece)
      if (dirty.pieces.size === 0) this.#dirty.delete(id)
    }
  }

  takeDirty(): ReadonlyMap<number, Dirty> {
    const dirty = this.#dirty
    this.#dirty = new Map()
    return dirty
  }

  #applyToContents(change: Change): Change {
    const { edit } = change
    if (edit.type === 'write') {
      const inode = this.tree.get(edit.id)
      const count = this.contents.write(inode, edit.offset, change.bytes)
      const first = Math.floor(edit.offset / PIECE_BYTES)
      for (let piece = first; piece * PIECE_BYTES < edit.offset + count; piece++)
        this.#dirtyOf(inode)?.pieces.set(piece, this.sequence + 1)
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
    dirty.cutBy = this.sequence + 1
    for (const piece of dirty.pieces.keys()) if (piece >= count) dirty.pieces.delete(piece)
    if (size % PIECE_BYTES !== 0) dirty.pieces.set(count - 1, this.sequence + 1)
  }

  #dirtyOf({ id, isLocal }: Inode): Dirty | undefined {
    if (!isLocal && !this.#dirty.has(id))
      this.#dirty.set(id, { pieces: new Map(), cutFrom: Number.POSITIVE_INFINITY, cutBy: 0 })
    return this.#dirty.get(id)
  }
}
