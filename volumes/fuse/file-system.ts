/**
 * The calls of a file system, on the primary's copy. Each change is applied and handed to the log
 * before its call returns. The kernel has checked permissions and the types of the files.
 */

import { constants } from 'node:fs'
import {
  type Attributes,
  type Change,
  type Edit,
  NO_BYTES,
  type Owner,
  type Place,
} from '../copy/changes.ts'
import type { Position } from '../copy/dirty.ts'
import { type LocalCopy, nowUs } from '../copy/local-copy.ts'
import { type Inode, isReplicated } from '../copy/tree.ts'

const { S_IFBLK, S_IFCHR, S_IFDIR, S_IFMT, S_IFSOCK } = constants
const SETGID = 0o2000
export const NAME_BYTES_MAX = 255
/** ext4 holds no larger file, and a replica may use it. */
const FILE_BYTES_MAX = 2 ** 44 - 4096

/** An answer of the file system that is no fault of the volume. */
export class Errno extends Error {
  readonly code: string

  constructor(code: string) {
    super(code)
    this.code = code
  }
}

export interface FileSystemParts {
  readonly copy: LocalCopy
  /** Whether `--local` matches the path, which holds bytes as Latin-1. */
  readonly isLocal: (path: string) => boolean
  /** Returns where the change's bytes will be in the log. It is absent during an import. */
  readonly log?: (change: Change) => Position
  /** Takes the name that a local file was refused. */
  readonly refusedName?: (path: string) => void
}

export class FileSystem {
  readonly copy: LocalCopy
  readonly #parts: FileSystemParts

  constructor(parts: FileSystemParts) {
    this.copy = parts.copy
    this.#parts = parts
  }

  find(place: Place): Inode | undefined {
    if (place.name.length > NAME_BYTES_MAX) throw new Errno('ENAMETOOLONG')
    return this.copy.tree.at(place)
  }

  /** Folders are always replicated, so that a program finds them on the next machine. */
  create({ parent, name }: Place, given: number, target?: string, owner: Owner = {}): Inode {
    const { tree } = this.copy
    const type = given & S_IFMT
    if (type === S_IFBLK || type === S_IFCHR) throw new Errno('EPERM')
    if (this.find({ parent, name }) !== undefined) throw new Errno('EEXIST')
    const isLocal = type === S_IFSOCK || (type !== S_IFDIR && this.#matches({ parent, name }))
    const id = tree.nextId
    // A folder with the setgid bit gives new entries its group, and new folders that bit.
    const folder = tree.get(parent)
    const mode = given | (type === S_IFDIR ? folder.mode & SETGID : 0)
    const { uid = null, gid = null } = folder.mode & SETGID ? { ...owner, gid: folder.gid } : owner
    const more = {
      ...(target && { target }),
      ...(uid !== null && { uid }),
      ...(gid !== null && { gid }),
    }
    this.#change({ type: 'create', parent, name, id, mode, ...more }, !isLocal)
    return Object.assign(tree.get(id), { isLocal })
  }

  link(place: Place, id: number): Inode {
    const inode = this.copy.tree.get(id)
    if (inode.links === 0) throw new Errno('ENOENT')
    if (this.find(place) !== undefined) throw new Errno('EEXIST')
    this.#requireStillLocal(inode, this.copy.tree.pathOf(place))
    this.#change({ type: 'link', ...place, id }, !inode.isLocal)
    return inode
  }

  remove(place: Place): void {
    const inode = this.#existing(place)
    if (inode.entries?.size) throw new Errno('ENOTEMPTY')
    this.#change({ type: 'remove', ...place }, !inode.isLocal)
  }

  rename(from: Place, to: Place): void {
    const inode = this.#existing(from)
    const replaced = this.find(to)
    if (replaced === inode) return
    if (replaced?.entries?.size) throw new Errno('ENOTEMPTY')
    this.#requireStillLocal(inode, this.copy.tree.pathOf(to))
    if (inode.isLocal && replaced?.isLocal === false) this.remove(to)
    this.#change({ type: 'rename', ...from, to }, !inode.isLocal)
  }

  set(inode: Inode, attributes: Attributes): void {
    if ((attributes.size ?? 0) > FILE_BYTES_MAX) throw new Errno('EFBIG')
    this.#change({ type: 'set', id: inode.id, ...attributes }, isReplicated(inode))
  }

  /** Returns how many bytes were written. */
  write(inode: Inode, offset: number, bytes: Uint8Array): number {
    if (offset + bytes.length > FILE_BYTES_MAX) throw new Errno('EFBIG')
    const edit = { type: 'write', id: inode.id, offset } as const
    return this.#change(edit, isReplicated(inode), bytes).bytes.length
  }

  #change(edit: Edit, isLogged: boolean, bytes: Uint8Array = NO_BYTES): Change {
    const applied = this.copy.apply({ edit, atUs: nowUs(), bytes })
    const { log } = this.#parts
    if (isLogged && log) this.copy.noteLogged(applied, log(applied))
    return applied
  }

  #existing(place: Place): Inode {
    const inode = this.find(place)
    if (inode === undefined) throw new Errno('ENOENT')
    return inode
  }

  #matches(place: Place): boolean {
    return this.#parts.isLocal(this.copy.tree.pathOf(place))
  }

  /**
   * A local file must not get a name that looks replicated. EXDEV is the error for a move between
   * two file systems, after which `mv` and most libraries copy the file.
   */
  #requireStillLocal(inode: Inode, path: string): void {
    const isSocket = (inode.mode & S_IFMT) === S_IFSOCK
    if (inode.isLocal && !isSocket && !this.#parts.isLocal(path)) {
      this.#parts.refusedName?.(path)
      throw new Errno('EXDEV')
    }
    for (const [name, inner] of inode.entries ?? [])
      this.#requireStillLocal(inner, `${path}/${name}`)
  }
}
