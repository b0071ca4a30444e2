/**
 * Answers the kernel's requests for one mount. Only this process changes the files, so the kernel
 * may cache all that it learns. It also keeps locks, pipes and sockets by itself.
 *
 * What is answered with ENOSYS, the kernel does not ask again. It then opens, closes and syncs
 * files without a request, and refuses extended attributes and `fallocate` with EOPNOTSUPP.
 */
import fs from 'node:fs'
import { constants as osConstants } from 'node:os'
import type { Place } from '../copy/changes.ts'
import { nowUs } from '../copy/local-copy.ts'
import { type Inode, PERMISSIONS } from '../copy/tree.ts'
import { Errno, type FileSystem, NAME_BYTES_MAX } from './file-system.ts'
import { FATTR, INIT_FLAGS, OPCODES, pack, sizeOf, unpack } from './protocol.ts'

const { S_IFDIR, S_IFLNK } = fs.constants
const PAGE_BYTES = 4096
const WRITE_BYTES_MAX = 1024 * 1024
const CACHE_SECONDS = 86_400
const RENAME_NOREPLACE = 1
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
}

export class Session {
  readonly #parts: SessionParts
  readonly #uid = process.getuid?.() ?? 0
  readonly #gid = process.getgid?.() ?? 0
  /** How many of the answers that named an inode the kernel has not forgotten yet. */
  readonly #lookups = new Map<number, number>()
  /** The entries of each open folder, as they were when its reading began. */
  readonly #listings = new Map<number, (readonly [string, Inode])[]>()
  #lastListing = 0
  #isEnding = false

  constructor(parts: SessionParts) {
    this.#parts = parts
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
    for (const id of [...this.#lookups.keys()]) this.#forget(id, Number.POSITIVE_INFINITY)
  }

  #serve(request: Buffer): void {
    const { opcode, nodeid } = unpack('in_header', request)
    let parts: Uint8Array[] | null = []
    let errno = 0
    try {
      parts = this.#answer(opcode, nodeid, request.subarray(sizeOf('in_header')))
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException
      const isAnswer = error instanceof Errno || PASSED_ON.includes(code)
      if (!isAnswer) this.#parts.onFailure(error as Error)
      errno = osConstants.errno[(isAnswer ? code : 'EIO') as 'EIO']
    }
    if (parts === NO_ANSWER) return
    const len = parts.reduce((sum, { length }) => sum + length, sizeOf('out_header'))
    const head = pack('out_header', { len, error: -errno, unique: 0 })
    // The id of a request may not fit into a number, so its bytes are copied.
    request.copy(head, 8, 8, 16)
    try {
      fs.writevSync(this.#parts.device, [head, ...parts])
    } catch (error) {
      // The caller may have been killed, or the mount may be gone.
      const { code } = error as NodeJS.ErrnoException
      if (code !== 'ENOENT' && code !== 'ENODEV') this.#parts.onFailure(error as Error)
    }
  }

  #answer(opcode: number, id: number, body: Buffer): Uint8Array[] | null {
    const { files } = this.#parts
    const { tree, contents } = files.copy
    const names = (at: number): string[] => body.toString('latin1', at).split('\0')
    const place = (at: number): Place => ({ parent: id, name: names(at)[0] as string })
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
        return this.#entry(files.create(place(0), S_IFLNK | 0o777, names(0)[1]))
      case OPCODES.MKNOD:
        return this.#entry(files.create(place(sizeOf('mknod_in')), unpack('mknod_in', body).mode))
      case OPCODES.MKDIR: {
        const mode = S_IFDIR | (unpack('mkdir_in', body).mode & PERMISSIONS)
        return this.#entry(files.create(place(sizeOf('mkdir_in')), mode))
      }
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
        return [contents.read(tree.get(id), offset, size)]
      }
      case OPCODES.WRITE: {
        const { offset, size } = unpack('write_in', body)
        const bytes = body.subarray(sizeOf('write_in'), sizeOf('write_in') + size)
        return [pack('write_out', { size: files.write(tree.get(id), offset, bytes) })]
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
    const { copy } = this.#parts.files
    const inode = copy.tree.inodes.get(id)
    if (inode !== undefined) copy.dropIfUnused(inode)
  }

  #attributes(inode: Inode): Buffer[] {
    return [pack('attr_out', { attr_valid: CACHE_SECONDS }, this.#attr(inode))]
  }

  #attr({ id, size, mode, links, atimeUs, mtimeUs, ctimeUs }: Inode): Buffer {
    const [atime, atimensec] = splitTime(atimeUs)
    const [mtime, mtimensec] = splitTime(mtimeUs)
    const [ctime, ctimensec] = splitTime(ctimeUs)
    return pack('attr', {
      ino: id,
      size,
      blocks: Math.ceil(size / 512),
      blksize: PAGE_BYTES,
      mode,
      nlink: links,
      atime,
      atimensec,
      mtime,
      mtimensec,
      ctime,
      ctimensec,
      uid: this.#uid,
      gid: this.#gid,
    })
  }

  #setAttributes(inode: Inode, body: Buffer): void {
    const given = unpack('setattr_in', body)
    const has = (bit: number): boolean => (given.valid & bit) !== 0
    // Machines number their users differently, so every file belongs to the user of `run`.
    if ((has(FATTR.UID) && given.uid !== this.#uid) || (has(FATTR.GID) && given.gid !== this.#gid))
      throw new Errno('EPERM')
    const timeUs = (isNow: boolean, seconds: number, nanoseconds: number): number =>
      isNow ? nowUs() : seconds * 1e6 + Math.floor(nanoseconds / 1000)
    this.#parts.files.set(inode, {
      ...(has(FATTR.MODE) && { mode: given.mode }),
      ...(has(FATTR.SIZE) && { size: given.size }),
      ...(has(FATTR.ATIME) && {
        atimeUs: timeUs(has(FATTR.ATIME_NOW), given.atime, given.atimensec),
      }),
      ...(has(FATTR.MTIME) && {
        mtimeUs: timeUs(has(FATTR.MTIME_NOW), given.mtime, given.mtimensec),
      }),
    })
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
