/**
 * Writes a file atomically, in four steps: a temporary file with a unique name, fsync, rename, and
 * an fsync of the directory. Of concurrent writers the last one wins. It must never rename over
 * anything but a regular file. The log and the snapshots of a node have crash protocols of their
 * own (docs/internals/wal.md).
 */

import { createHash, randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { hostname } from 'node:os'
import { basename, dirname, isAbsolute, join } from 'node:path'
import { processExists } from '../process-exists.ts'
import { heirOf, isShared, setOwner } from './owner.ts'
import { writeAll } from './write-all.ts'

export interface AtomicFileOptions {
  /**
   * True if the user named this file as an output: an existing file keeps its mode and owner, and a
   * new one gets mode 0600 and this process's user. If false, the file always gets mode 0600. Its
   * owner is the one that `heirOf` (owner.ts) returns, or else that of the replaced file, where
   * permitted.
   */
  readonly isOutput?: boolean
  /** Never replaces an existing file: `commit` throws EEXIST instead. */
  readonly isExclusive?: boolean
  /**
   * Skips the search for temporary files that earlier writers have abandoned. That search takes
   * quadratic time for many files in one folder.
   */
  readonly isSwept?: boolean
}

const PRIVATE = 0o600
const GROUP_BITS = 0o070
const LINKS_MAX = 40
/**
 * The errors of a directory fsync that an output file tolerates: a write-only directory cannot be
 * opened, and some network file systems cannot sync one.
 */
const CANNOT_SYNC = ['EACCES', 'EINVAL', 'ENOTSUP', 'EPERM', 'EROFS']
/** The name of a temporary file (a draft): host tag, process id and a random suffix. */
const DRAFT_NAME = /^\.raft-p2p-([0-9a-f]{8})-(\d{1,9})-[0-9a-f]{12}\.tmp$/
/**
 * A draft counts as abandoned after this time without a write. That covers writers on another host
 * or container, whose pid cannot be checked.
 */
const IDLE_MS_MAX = 60 * 60_000

let ownTag: string | undefined

/** Failures are thrown as errors with a `code`, such as ENOSPC. `discard` never throws. */
export class AtomicFile {
  readonly #target: string
  readonly #path: string
  readonly #options: AtomicFileOptions
  #fd: number | null

  constructor(path: string, options: AtomicFileOptions = {}) {
    const { isOutput = false } = options
    const { target, old } = destinationOf(path)
    if (!options.isSwept) removeAbandoned(dirname(target))
    const name = `.raft-p2p-${hostTag()}-${process.pid}-${randomBytes(6).toString('hex')}.tmp`
    this.#target = target
    this.#path = join(dirname(target), name)
    this.#options = options
    this.#fd = fs.openSync(this.#path, 'wx', PRIVATE)
    try {
      if (isOutput && old !== null) keepAccess(this.#fd, old)
      const owner = isOutput ? null : (heirOf(target) ?? old)
      if (owner !== null && owner.uid !== process.geteuid?.()) setOwner(this.#fd, owner)
    } catch (error) {
      this.discard()
      throw error
    }
  }

  write(bytes: Uint8Array): void {
    writeAll(this.fd, bytes)
  }

  /**
   * Gives the temporary file its final name. It is durable on return, unless it is an output file
   * whose directory cannot be synced.
   */
  commit(): void {
    fs.fsyncSync(this.fd)
    this.#rename()
    try {
      syncDirectory(dirname(this.#target))
    } catch (error) {
      if (!this.#options.isOutput || !cannotSync(error)) throw error
    }
  }

  /**
   * Like `commit`, but for one of many output files. It waits for the disk off the main thread, and
   * leaves the directory to one `syncOutputFolder` after the last file. The content is durable
   * before it gets its name, so a power cut until then leaves the old file or the complete new one.
   */
  async commitContent(): Promise<void> {
    await new Promise<void>((resolve, reject) =>
      fs.fsync(this.fd, (error) => (error ? reject(error) : resolve())),
    )
    this.#rename()
  }

  #rename(): void {
    this.#close()
    // Check again that the target is a regular file or absent: something else may have taken the
    // name during a long write.
    regularFileAt(this.#target)
    if (this.#options.isExclusive) fs.linkSync(this.#path, this.#target)
    else fs.renameSync(this.#path, this.#target)
  }

  /**
   * Removes the temporary file. It is idempotent, safe after `commit`, and never throws: a later
   * AtomicFile removes any leftover.
   */
  discard(): void {
    attempt(() => this.#close())
    if (fs.existsSync(this.#path)) attempt(() => fs.unlinkSync(this.#path))
  }

  /** The descriptor of the temporary file. */
  get fd(): number {
    if (this.#fd === null) throw new Error('bug: the draft is closed')
    return this.#fd
  }

  #close(): void {
    const fd = this.#fd
    this.#fd = null
    if (fd !== null) fs.closeSync(fd)
  }
}

export function writeWhole(
  path: string,
  content: Uint8Array | string,
  options?: AtomicFileOptions,
): void {
  const draft = new AtomicFile(path, options)
  try {
    draft.write(typeof content === 'string' ? Buffer.from(content) : content)
    draft.commit()
  } finally {
    draft.discard()
  }
}

/** Makes the names in a directory of output files durable, if it can be synced. */
export async function syncOutputFolder(path: string): Promise<void> {
  try {
    const handle = await fs.promises.open(path, 'r')
    await handle.sync().finally(() => handle.close())
  } catch (error) {
    if (!cannotSync(error)) throw error
  }
}

function cannotSync(error: unknown): boolean {
  return CANNOT_SYNC.includes((error as NodeJS.ErrnoException).code ?? '')
}

export function isTemporaryName(name: string): boolean {
  return DRAFT_NAME.test(name)
}

/**
 * Resolves symbolic links, even dangling ones, to the `target` path. `old` is the existing file
 * whose owner and mode may be kept, or null.
 */
function destinationOf(path: string): { target: string; old: fs.Stats | null } {
  const self = process.geteuid?.()
  const linkOwners: number[] = []
  let named = path
  for (let links = 0; links <= LINKS_MAX; links++) {
    if (named.endsWith('/')) throw failure('EISDIR', `${path} is a directory`)
    const folder = fs.realpathSync.native(dirname(named))
    const target = join(folder, basename(named))
    const found = fs.lstatSync(target, { throwIfNoEntry: false })
    if (found?.isSymbolicLink() === true) {
      linkOwners.push(found.uid)
      const next = fs.readlinkSync(target)
      named = isAbsolute(next) ? next : `${folder}/${next}`
      continue
    }
    const directory = fs.statSync(folder)
    // Another user's link must not make this process, perhaps root, write where that user cannot.
    if (linkOwners.some((uid) => uid !== self && uid !== 0 && uid !== directory.uid)) {
      throw failure('ELINK', `${path} is another user's symbolic link`)
    }
    const old = regularFileAt(target)
    // A file that another user has left in a shared directory such as /tmp must not pass its owner
    // and mode on to the new content.
    return { target, old: old?.uid !== self && isShared(directory) ? null : old }
  }
  throw failure('ELOOP', `${path} is a loop of symbolic links`)
}

function regularFileAt(path: string): fs.Stats | null {
  const found = fs.lstatSync(path, { throwIfNoEntry: false })
  if (found === undefined || found.isFile()) return found ?? null
  if (found.isDirectory()) throw failure('EISDIR', `${path} is a directory`)
  throw failure('EFTYPE', `${path} is not a regular file`)
}

/**
 * Copies the owner, group and mode of the old file. Only root can keep another user as owner. If
 * the group cannot be kept either, its permission bits are cleared.
 */
function keepAccess(fd: number, old: fs.Stats): void {
  const made = fs.fstatSync(fd)
  const hasGroup = setOwner(fd, old) || setOwner(fd, { uid: made.uid, gid: old.gid })
  // FAT and some network file systems have no modes.
  attempt(() => fs.fchmodSync(fd, old.mode & 0o777 & ~(hasGroup ? 0 : GROUP_BITS)))
}

/**
 * Removes the abandoned drafts in `directory`, whatever their targets. If a draft's writer is still
 * alive, its `commit` fails, so no data is lost silently.
 */
function removeAbandoned(directory: string): void {
  for (const name of attempt(() => fs.readdirSync(directory)) ?? []) {
    const [, host, pid] = DRAFT_NAME.exec(name) ?? []
    if (host === undefined) continue
    const path = join(directory, name)
    attempt(() => {
      const isDead = host === hostTag() && !processExists(Number(pid))
      // A download gets its original, old mtime just before it is renamed. So a draft with an old
      // mtime may still be in use, and only its atime shows that.
      const { mtimeMs, atimeMs } = fs.lstatSync(path)
      if (isDead || Date.now() - Math.max(mtimeMs, atimeMs) > IDLE_MS_MAX) fs.unlinkSync(path)
    })
  }
}

/** Returns a tag that is equal for processes on the same host and in the same PID namespace. */
function hostTag(): string {
  if (ownTag !== undefined) return ownTag
  const namespace = attempt(() => fs.readlinkSync('/proc/self/ns/pid'))
  ownTag = createHash('sha256').update(`${hostname()} ${namespace}`).digest('hex').slice(0, 8)
  return ownTag
}

function syncDirectory(path: string): void {
  const fd = fs.openSync(path, 'r')
  try {
    fs.fsyncSync(fd)
  } finally {
    fs.closeSync(fd)
  }
}

function attempt<T>(work: () => T): T | null {
  try {
    return work()
  } catch {
    return null
  }
}

function failure(code: string, message: string): Error {
  return Object.assign(new Error(message), { code })
}
