/** One machine's copy of a volume. The primary and the replicas change it with the same code. */
import { constants } from 'node:fs'
import type { Change } from './changes.ts'
import type { Contents } from './contents.ts'
import { Dirty, type Position } from './dirty.ts'
import { type Inode, isFile, isReplicated, ROOT_ID, Tree } from './tree.ts'

const DISK_BLOCK_BYTES = 4096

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
  /** Tells that batch from one with the same number in another history (log/replay.ts). */
  mark: string | null = null
  /** The number of the last batch of which this copy holds any change. */
  reach = 0
  readonly dirty = new Dirty()
  /** Whether the kernel still refers to the inode, so that it must outlast its last name. */
  isInUse: (id: number) => boolean = () => false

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
  replay(change: Change, position: Position): void {
    const { edit } = change
    this.noteLogged(change, position)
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
    this.dirty.forget(id)
    try {
      if (isFile({ mode })) this.contents.remove(id)
    } catch {
      // The change is applied and must be logged. The next start removes the file.
    }
  }

  noteLogged(change: Change, position: Position): void {
    this.reach = Math.max(this.reach, position.batch)
    this.dirty.note(change, position)
  }

  /** Roughly how much of a disk the replicated files take. */
  get diskBytes(): number {
    let bytes = 0
    for (const inode of this.tree.inodes.values())
      if (isFile(inode) && isReplicated(inode)) bytes += onDisk(this.contents.filledBytes(inode))
    return bytes
  }

  #applyToContents(change: Change): Change {
    const { edit } = change
    if (edit.type === 'write') {
      const count = this.contents.write(this.tree.get(edit.id), edit.offset, change.bytes)
      return { ...change, bytes: change.bytes.subarray(0, count) }
    }
    if (edit.type === 'set' && edit.size !== undefined)
      this.contents.resize(this.tree.get(edit.id), edit.size)
    return change
  }
}

const onDisk = (bytes: number): number => Math.ceil(bytes / DISK_BLOCK_BYTES) * DISK_BLOCK_BYTES
