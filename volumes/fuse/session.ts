/**
 * Answers the kernel's requests for one mount. Only this process changes the files, so the kernel
 * may cache all that it learns. It also keeps locks, pipes and sockets by itself.
 *
 * What is answered with ENOSYS, the kernel does not ask again. It then opens and closes files
 * without a request, and refuses extended attributes and `fallocate` with EOPNOTSUPP.
 */
import fs from 'node:fs'
import { constants as osConstants } from 'node:os'
import type { Gate } from '../../hosting/gate.ts'
import type { Place } from '../copy/changes.ts'
import { nowUs } from '../copy/local-copy.ts'
import { type Inode, isFile, PERMISSIONS } from '../copy/tree.ts'
import { Errno, type FileSystem, NAME_BYTES_MAX } from './file-system.ts'
import { Holes } from './holes.ts'
import { idsOf, ownerOf } from './owners.ts'
import { FATTR, type Fields, INIT_FLAGS, OPCODES, pack, sizeOf, unpack } from './protocol.ts'

const { S_IFDIR, S_IFLNK } = fs.constants
const PAGE_BYTES = 4096
const WRITE_BYTES_MAX = 1024 * 1024
const CACHE_SECONDS = 86_400
const RENAME_NOREPLACE = 1
const SECTOR_BYTES = 512
const SEEK_HOLE = 4
const NO_ANSWER = null
/** These errors of the local disk go to the program. Any other means that the copy is unusable. */
const PASSED_ON = ['ENOSPC', 'EDQUOT', 'EFBIG']

export interface SessionParts {
  /** The descriptor of /dev/fuse, after the mount. */
  readonly device: number
  readonly files: FileSystem
  /** Returns a promise if no further request should be read until it resolves. */
  readonly room: () => Promise<void> | null
  readonly onFailure: (error: Error) => void
  /** A sync returns when this gate is open. Without one, it returns at once. */
  readonly synced: Gate | null
}

export class Session {
  readonly #parts: SessionParts
  readonly #holes: Holes
  /** How many of the answers that named an inode the kernel has not forgotten yet. */
  readonly #lookups = new Map<number, number>()
  /** The entries of each open folder, as they were when its reading began. */
  readonly #listings = new Map<number, (readonly [string, Inode])[]>()
  #lastListing = 0
  #isEnding = false
  #hasEnded = false

  constructor(parts: SessionParts) {
    this.#parts = parts
    this.#holes = new Holes(parts.files.copy.contents)
  }

  /** That request gets no answer. It fails when the caller of `run` closes the device. */
  endAtNextRequest(): void {
    this.#isEnding = true
  }

  /** Resolves when the mount is gone, or after `endAtNextRequest`. */
  async run(): Promise<void> {
    const { device, files, room } = this.#parts
    const { copy } = files
    copy.isInUse = (id) => this.#lookups.has(id)
    const buffer = Buffer.allocUnsafe(WRITE_BYTES_MAX + PAGE_BYTES)
    for (;;) {
      const wait = room()
      if (wait !== null) await wait
      const length = await new Promise<number | NodeJS.ErrnoException>((resolve) =>
        fs.read(device, buffer, 0, buffer.length, null, (error, count) => resolve(error ?? count)),
      )
      if (this.#isEnding) break
      if (typeof length === 'number') this.#serve(buffer.subarray(0, length))
      else if (!['EINTR', 'EAGAIN', 'ENOENT'].includes(`${length.code}`)) break
    }
    this.#hasEnded = true
    for (const id of [...this.#lookups.keys()]) this.#forget(id, Number.POSITIVE_INFINITY)
  }

  #serve(request: Buffer): void {
    const header = unpack('in_header', request)
    const { synced } = this.#parts
    // The id of a request may not fit into a number.
    const unique = request.readBigUInt64LE(8)
    if (
      synced !== null &&
      (header.opcode === OPCODES.FSYNC || header.opcode === OPCODES.FSYNCDIR)
    ) {
      if (synced.isOpen) return this.#reply(unique, 0)
      return void synced.opened().then(
        () => this.#reply(unique, 0),
        () => this.#reply(unique, osConstants.errno.EIO),
      )
    }
    let parts: Uint8Array[] | null = []
    let errno = 0
    try {
      parts = this.#answer(header, request.subarray(sizeOf('in_header')))
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException
      const isAnswer = error instanceof Errno || PASSED_ON.includes(code)
      if (!isAnswer) this.#parts.onFailure(error as Error)
      errno = osConstants.errno[(isAnswer ? code : 'EIO') as 'EIO']
    }
    if (parts !== NO_ANSWER) this.#reply(unique, errno, parts)
  }

  #reply(unique: bigint, errno: number, parts: readonly Uint8Array[] = []): void {
    // The device may be closed, and its number in other use.
    if (this.#hasEnded) return
    const len = parts.reduce((sum, { length }) => sum + length, sizeOf('out_header'))
    const head = pack('out_header', { len, error: -errno, unique: 0 })
    head.writeBigUInt64LE(unique, 8)
    try {
      fs.writevSync(this.#parts.device, [head, ...parts])
    } catch (error) {
      // The caller may have been killed, or the mount may be gone.
      const { code } = error as NodeJS.ErrnoException
      if (code !== 'ENOENT' && code !== 'ENODEV') this.#parts.onFailure(error as Error)
    }
  }

  #answer(header: Fields<'in_header'>, body: Buffer): Uint8Array[] | null {
    const { opcode, nodeid: id } = header
    const { files } = this.#parts
    const { tree, contents } = files.copy
    const names = (at: number): string[] => body.toString('latin1', at).split('\0')
    const place = (at: number): Place => ({ parent: id, name: names(at)[0] as string })
    const create = (at: number, mode: number, target?: string): Buffer[] =>
      this.#entry(files.create(place(at), mode, target, ownerOf(header)))
    switch (opcode) {
      case OPCODES.INIT:
        return [initAnswer(body)]
      case OPCODES.LOOKUP:
        return this.#entry(files.find(place(0)))
      case OPCODES.FORGET:
        this.#forget(id, unpack('forget_in', body).nlookup)
        return NO_ANSWER
      case OPCODES.BATCH_FORGET:
        for (let at = 0; at < unpack('batch_forget_in', body).count; at++) {
          const start = sizeOf('batch_forget_in') + at * sizeOf('forget_one')
          const { nodeid, nlookup } = unpack('forget_one', body, start)
          this.#forget(nodeid, nlookup)
        }
        return NO_ANSWER
      case OPCODES.INTERRUPT:
        return NO_ANSWER
      case OPCODES.SETATTR:
        this.#setAttributes(tree.get(id), body)
        return this.#attributes(tree.get(id))
      case OPCODES.GETATTR:
        return this.#attributes(tree.get(id))
      case OPCODES.READLINK:
        return [Buffer.from(tree.get(id).target ?? '', 'latin1')]
      case OPCODES.SYMLINK:
        return create(0, S_IFLNK | 0o777, names(0)[1])
      case OPCODES.MKNOD:
        return create(sizeOf('mknod_in'), unpack('mknod_in', body).mode)
      case OPCODES.MKDIR:
        return create(sizeOf('mkdir_in'), S_IFDIR | (unpack('mkdir_in', body).mode & PERMISSIONS))
      case OPCODES.LINK:
        return this.#entry(files.link(place(sizeOf('link_in')), unpack('link_in', body).oldnodeid))
      case OPCODES.UNLINK:
      case OPCODES.RMDIR:
        files.remove(place(0))
        return []
      case OPCODES.RENAME:
      case OPCODES.RENAME2: {
        // The kernel itself has checked that the new name is free, if that was demanded.
        const hasFlags = opcode === OPCODES.RENAME2
        if (hasFlags && unpack('rename2_in', body).flags & ~RENAME_NOREPLACE)
          throw new Errno('EINVAL')
        const at = sizeOf(hasFlags ? 'rename2_in' : 'rename_in')
        files.rename(place(at), {
          parent: unpack('rename_in', body).newdir,
          name: `${names(at)[1]}`,
        })
        return []
      }
      case OPCODES.READ: {
        const { offset, size } = unpack('read_in', body)
        this.#holes.noteCached(tree.get(id), offset, size)
        return [contents.read(tree.get(id), offset, size)]
      }
      case OPCODES.WRITE: {
        const { offset, size } = unpack('write_in', body)
        const bytes = body.subarray(sizeOf('write_in'), sizeOf('write_in') + size)
        const count = files.write(tree.get(id), offset, bytes)
        this.#holes.noteCached(tree.get(id), offset, count)
        return [pack('write_out', { size: count })]
      }
      case OPCODES.LSEEK: {
        const { offset, whence } = unpack('lseek_in', body)
        const found = this.#holes.seek(tree.get(id), offset, whence === SEEK_HOLE)
        if (found === null) throw new Errno('ENXIO')
        return [pack('lseek_out', { offset: found })]
      }
      case OPCODES.STATFS: {
        const { blocks, bfree, bavail, files: count, ffree, bsize } = fs.statfsSync(contents.folder)
        const sizes = { bsize, frsize: bsize, namelen: NAME_BYTES_MAX }
        return [pack('kstatfs', { blocks, bfree, bavail, files: count, ffree, ...sizes })]
      }
      case OPCODES.OPENDIR:
        return [pack('open_out', { fh: ++this.#lastListing })]
      case OPCODES.READDIR:
        return [this.#list(tree.get(id), body)]
      case OPCODES.RELEASEDIR:
        this.#listings.delete(unpack('release_in', body).fh)
        return []
      default:
        throw new Errno('ENOSYS')
    }
  }

  /** An entry without an inode lets the kernel remember that the name is free. */
  #entry(inode: Inode | undefined): Buffer[] {
    if (inode !== undefined) this.#lookups.set(inode.id, (this.#lookups.get(inode.id) ?? 0) + 1)
    const fields = { nodeid: inode?.id ?? 0, entry_valid: CACHE_SECONDS, attr_valid: CACHE_SECONDS }
    return [pack('entry_out', fields, inode && this.#attr(inode))]
  }

  #forget(id: number, count: number): void {
    const left = (this.#lookups.get(id) ?? 0) - count
    if (left > 0) return void this.#lookups.set(id, left)
    this.#lookups.delete(id)
    this.#holes.forget(id)
    const { copy } = this.#parts.files
    const inode = copy.tree.inodes.get(id)
    if (inode !== undefined) copy.dropIfUnused(inode)
  }

  #attributes(inode: Inode): Buffer[] {
    return [pack('attr_out', { attr_valid: CACHE_SECONDS }, this.#attr(inode))]
  }

  #attr(inode: Inode): Buffer {
    const { id, size, mode, links, atimeUs, mtimeUs, ctimeUs } = inode
    // `tar` does not read a file without blocks, but the kernel may hold unwritten pages of it.
    const filled = isFile(inode) ? this.#parts.files.copy.contents.filledBytes(inode) : size
    const [atime, atimensec] = splitTime(atimeUs)
    const [mtime, mtimensec] = splitTime(mtimeUs)
    const [ctime, ctimensec] = splitTime(ctimeUs)
    return pack('attr', {
      ino: id,
      size,
      blocks: Math.ceil((filled || Math.min(size, 1)) / SECTOR_BYTES),
      blksize: PAGE_BYTES,
      mode,
      nlink: links,
      atime,
      atimensec,
      mtime,
      mtimensec,
      ctime,
      ctimensec,
      ...idsOf(inode),
    })
  }

  #setAttributes(inode: Inode, body: Buffer): void {
    const given = unpack('setattr_in', body)
    const has = (bit: number): boolean => (given.valid & bit) !== 0
    const { uid, gid } = ownerOf(given)
    const sizeBefore = inode.size
    const timeUs = (isNow: boolean, seconds: number, nanoseconds: number): number =>
      isNow ? nowUs() : seconds * 1e6 + Math.floor(nanoseconds / 1000)
    this.#parts.files.set(inode, {
      ...(has(FATTR.MODE) && { mode: given.mode }),
      ...(has(FATTR.UID) && uid !== undefined && { uid }),
      ...(has(FATTR.GID) && gid !== undefined && { gid }),
      ...(has(FATTR.SIZE) && { size: given.size }),
      ...(has(FATTR.ATIME) && {
        atimeUs: timeUs(has(FATTR.ATIME_NOW), given.atime, given.atimensec),
      }),
      ...(has(FATTR.MTIME) && {
        mtimeUs: timeUs(has(FATTR.MTIME_NOW), given.mtime, given.mtimensec),
      }),
    })
    if (has(FATTR.SIZE) && given.size < sizeBefore) this.#holes.noteCached(inode, given.size, 1)
  }

  #list(folder: Inode, body: Buffer): Buffer {
    const { fh, offset, size } = unpack('read_in', body)
    if (offset === 0 || !this.#listings.has(fh)) {
      const parent = this.#parts.files.copy.tree.get(folder.place?.parent ?? folder.id)
      this.#listings.set(fh, [['.', folder], ['..', parent], ...(folder.entries ?? [])])
    }
    const entries = this.#listings.get(fh) ?? []
    const page = Buffer.alloc(size)
    let end = 0
    for (let at = offset; at < entries.length; at++) {
      const [name, { id, mode }] = entries[at] as (typeof entries)[number]
      const length = 8 * Math.ceil((sizeOf('dirent') + name.length) / 8)
      if (end + length > size) break
      pack('dirent', { ino: id, off: at + 1, namelen: name.length, type: mode >> 12 }).copy(
        page,
        end,
      )
      page.write(name, end + sizeOf('dirent'), 'latin1')
      end += length
    }
    return page.subarray(0, end)
  }
}

function initAnswer(body: Buffer): Buffer {
  return pack('init_out', {
    major: 7,
    minor: 31,
    max_readahead: unpack('init_in', body).max_readahead,
    flags: INIT_FLAGS.ASYNC_READ | INIT_FLAGS.BIG_WRITES | INIT_FLAGS.MAX_PAGES,
    max_write: WRITE_BYTES_MAX,
    max_pages: WRITE_BYTES_MAX / PAGE_BYTES,
    time_gran: 1000,
  })
}

function splitTime(us: number): [seconds: number, nanoseconds: number] {
  const rest = ((us % 1e6) + 1e6) % 1e6
  return [Math.round((us - rest) / 1e6), rest * 1000]
}
