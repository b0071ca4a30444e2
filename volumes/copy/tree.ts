/**
 * The folders and the attributes of a volume's files, in memory. It applies changes that the
 * primary has checked, so a change that does not fit is a fault of the log, and throws.
 */
import { constants } from 'node:fs'
import { unreachable } from '../../base/pure/assert.ts'
import type { Change, Owner, Place } from './changes.ts'

const { S_IFDIR, S_IFMT, S_IFREG } = constants
export const ROOT_ID = 1
export const PERMISSIONS = 0o7777

/**
 * Numbers and names become paths on the disk of whoever copies the volume. So they are checked,
 * although no primary writes others.
 */
const NAME = /^(?!\.\.?$)[^\0/\u0100-\uffff]+$/

export interface Inode {
  readonly id: number
  mode: number
  /** As in `Owner`. */
  uid: number | null
  gid: number | null
  size: number
  atimeUs: number
  mtimeUs: number
  ctimeUs: number
  /** As `st_nlink`. It is 0 for a file that is deleted, but still open. */
  links: number
  /** Set for a symbolic link. */
  readonly target: string | undefined
  /** Set for a folder. */
  readonly entries: Map<string, Inode> | undefined
  /** Where a folder is. The root and other files have no place. */
  place: Place | undefined
  /** Whether the file exists only on the primary, as `--local` demands. */
  isLocal: boolean
}

export const isFile = ({ mode }: Pick<Inode, 'mode'>): boolean => (mode & S_IFMT) === S_IFREG

/** A replica has dropped a deleted file, although the program may still write to it. */
export const isReplicated = ({ isLocal, links }: Inode): boolean => !isLocal && links > 0

export class Tree {
  readonly inodes = new Map<number, Inode>()
  nextId = ROOT_ID

  get sizeBytes(): number {
    let bytes = 0
    for (const inode of this.inodes.values())
      if (isFile(inode) && isReplicated(inode)) bytes += inode.size
    return Math.min(bytes, Number.MAX_SAFE_INTEGER)
  }

  /** Makes an inode that is in no folder yet. */
  add(given: Pick<Inode, 'id' | 'mode' | 'target'> & Owner, atUs: number): Inode {
    const { id, mode, target, uid = null, gid = null } = given
    if (!Number.isSafeInteger(id) || this.inodes.has(id))
      throw new Error(`a new inode must have an unused number, but has ${JSON.stringify(id)}`)
    const isFolder = (mode & S_IFMT) === S_IFDIR
    const inode: Inode = {
      id,
      mode,
      uid,
      gid,
      size: target?.length ?? 0,
      atimeUs: atUs,
      mtimeUs: atUs,
      ctimeUs: atUs,
      links: id === ROOT_ID ? 2 : 0,
      target,
      entries: isFolder ? new Map() : undefined,
      place: undefined,
      isLocal: false,
    }
    this.inodes.set(id, inode)
    this.nextId = Math.max(this.nextId, id + 1)
    return inode
  }

  get(id: number): Inode {
    const inode = this.inodes.get(id)
    if (inode === undefined) throw new Error(`the volume has no inode ${id}`)
    return inode
  }

  at({ parent, name }: Place): Inode | undefined {
    return this.get(parent).entries?.get(name)
  }

  /** Returns the path within the volume, without a leading slash. */
  pathOf({ parent, name }: Place): string {
    const { place } = this.get(parent)
    return place === undefined ? name : `${this.pathOf(place)}/${name}`
  }

  /** Yields all names below the folder, with their paths. */
  *walk(folder = this.get(ROOT_ID), prefix = ''): Generator<[path: string, inode: Inode]> {
    for (const [name, inode] of folder.entries ?? []) {
      yield [prefix + name, inode]
      if (inode.entries !== undefined) yield* this.walk(inode, `${prefix}${name}/`)
    }
  }

  /** Puts the inode into a folder, and changes no time. */
  attach(place: Place, inode: Inode): void {
    const folder = this.get(place.parent)
    if (typeof place.name !== 'string' || !NAME.test(place.name))
      throw new Error(`a folder cannot have the name ${JSON.stringify(place.name)}`)
    if (folder.entries?.has(place.name) !== false)
      throw new Error(`${this.pathOf(place)} must be a free name in a folder`)
    folder.entries.set(place.name, inode)
    if (inode.entries === undefined) return void inode.links++
    inode.place = { parent: place.parent, name: place.name }
    inode.links += 2
    folder.links++
  }

  /** Returns the inode that has lost a name, if there is one. It stays in `inodes`. */
  apply({ edit, atUs, bytes }: Change): Inode | undefined {
    switch (edit.type) {
      case 'create':
        return this.#enter(edit, this.add({ target: undefined, ...edit }, atUs), atUs)
      case 'link':
        return this.#enter(edit, this.get(edit.id), atUs)
      case 'remove':
        return this.#leave(edit, atUs)
      case 'rename': {
        const replaced = this.at(edit.to) && this.#leave(edit.to, atUs)
        this.#enter(edit.to, this.#leave(edit, atUs), atUs)
        return replaced
      }
      case 'set': {
        const inode = this.get(edit.id)
        if (edit.mode !== undefined) inode.mode = (inode.mode & S_IFMT) | (edit.mode & PERMISSIONS)
        if (edit.uid !== undefined) inode.uid = edit.uid
        if (edit.gid !== undefined) inode.gid = edit.gid
        inode.size = edit.size ?? inode.size
        inode.atimeUs = edit.atimeUs ?? inode.atimeUs
        inode.mtimeUs = edit.mtimeUs ?? (edit.size === undefined ? inode.mtimeUs : atUs)
        inode.ctimeUs = atUs
        return undefined
      }
      case 'write': {
        const inode = this.get(edit.id)
        inode.size = Math.max(inode.size, edit.offset + bytes.length)
        inode.mtimeUs = inode.ctimeUs = atUs
        return undefined
      }
      default:
        return unreachable(edit)
    }
  }

  #enter(place: Place, inode: Inode, atUs: number): undefined {
    this.attach(place, inode)
    const folder = this.get(place.parent)
    inode.ctimeUs = folder.mtimeUs = folder.ctimeUs = atUs
  }

  #leave(place: Place, atUs: number): Inode {
    const folder = this.get(place.parent)
    const inode = this.at(place)
    if (inode === undefined) throw new Error(`the volume has no ${this.pathOf(place)}`)
    folder.entries?.delete(place.name)
    inode.links -= inode.entries === undefined ? 1 : 2
    if (inode.entries !== undefined) folder.links--
    inode.place = undefined
    inode.ctimeUs = folder.mtimeUs = folder.ctimeUs = atUs
    return inode
  }
}
