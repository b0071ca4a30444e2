/**
 * Implements Disk with node:fs. It must never report a write as durable that fdatasync has not
 * confirmed, and never retry a failed sync (the kernel may have dropped the dirty pages).
 */
import fs from 'node:fs'
import path from 'node:path'
import { AtomicFile } from '../base/files/atomic-file.ts'
import { isDiskFull } from '../base/files/disk-full.ts'
import {
  DURABLE_WRITES,
  type FileWriter,
  openWriter,
  openWriterSync,
} from '../base/files/file-writer.ts'
import { mayHashOnThread, sha256Of } from '../base/files/hash-thread.ts'
import { inheritOwner, makeOwnedDirectory, ownerAdvice } from '../base/files/owner.ts'
import type { DiskFile, DiskReader, FileStat, HostDisk } from './disk.ts'
import { StorageError } from './storage-error.ts'

/**
 * Zeros are written and synced in pieces of this size, so that the saves of the log can run between
 * them.
 */
const ZERO_CHUNK_BYTES = 1 << 20
const FILE_MODE = 0o600
const DIRECTORY_MODE = 0o700
/** How long to wait for a free file descriptor. Until then the log behaves as on a slow disk. */
const DESCRIPTOR_MS_MAX = 60_000
const DESCRIPTOR_PAUSE_MS = 50
const { O_CREAT, O_RDONLY, O_RDWR, O_TRUNC, O_WRONLY } = fs.constants

type Cause = NodeJS.ErrnoException
// On success, Node and Bun pass null as the error and Deno passes undefined, so the callbacks here
// test only whether it is truthy.

export const nodeDisk: HostDisk = {
  stat(target): FileStat | null {
    return guarded('stat', target, () => {
      const found = fs.statSync(target, { throwIfNoEntry: false })
      if (found === undefined) return null
      const kind = found.isFile() ? 'file' : found.isDirectory() ? 'directory' : 'other'
      return { kind, sizeBytes: found.size }
    })
  },

  read(target, into) {
    const whole = (): Uint8Array =>
      into !== undefined && into.length === fs.statSync(target).size
        ? readInto(into, target, 0)
        : fs.readFileSync(target)
    return guarded('read', target, () => unlessMissing(whole, null))
  },

  readPart(target, position, length) {
    return guarded('read', target, () =>
      fs.existsSync(target) ? readInto(new Uint8Array(length), target, position) : null,
    )
  },

  list(target) {
    return guarded('list', target, () => unlessMissing(() => fs.readdirSync(target).sort(), []))
  },

  makeDirectory(target) {
    // Each new directory is durable only when its parent has been synced.
    const made = (directory: string) => syncDirectory(path.dirname(directory))
    guarded('make directory', target, () => makeOwnedDirectory(path.resolve(target), made))
  },

  syncDirectory(target) {
    syncDirectory(target)
  },

  replace(target, bytes) {
    const draft = guarded('create', target, () => new AtomicFile(target))
    try {
      guarded('write', target, () => draft.write(bytes))
      draft.commit()
    } catch (cause) {
      if (cause instanceof StorageError) throw cause
      throw storageError((cause as Cause).syscall ?? 'fsync', target, cause as Cause)
    } finally {
      draft.discard()
    }
  },

  overwrite(target, position, bytes) {
    const fd = guarded('open', target, () => fs.openSync(target, 'r+'))
    try {
      guarded('write', target, () => writeAllSync(fd, bytes, position))
      guarded('fdatasync', target, () => fs.fdatasyncSync(fd))
    } finally {
      fs.closeSync(fd)
    }
  },

  rename(from, to) {
    guarded('rename', from, () => fs.renameSync(from, to))
    syncDirectory(path.dirname(to))
    if (path.dirname(from) !== path.dirname(to)) syncDirectory(path.dirname(from))
  },

  remove(target) {
    if (!fs.existsSync(path.dirname(target))) return
    guarded('remove', target, () => fs.rmSync(target, { recursive: true, force: true }))
    syncDirectory(path.dirname(target))
  },

  allocate(target, head, sizeBytes, done, mayFill = () => true) {
    allocate(target, { head, sizeBytes, mayFill }, done)
  },

  open(target) {
    const fd = guarded('open', target, () => fs.openSync(target, O_RDWR | DURABLE_WRITES))
    return openFile({ fd, writer: openWriterSync(fd, target), target })
  },

  reader(target) {
    return openReader(
      guarded('open', target, () => fs.openSync(target, 'r')),
      target,
    )
  },

  move(from, to, done) {
    fs.rename(from, to, (failure) => {
      if (failure) return done(storageError('rename', from, failure))
      syncDirectoryLater(path.dirname(to), done)
    })
  },

  discard(target, done) {
    fs.unlink(target, (failure) => {
      if (failure && failure.code !== 'ENOENT') return done(storageError('remove', target, failure))
      syncDirectoryLater(path.dirname(target), done)
    })
  },

  soon(callback) {
    setImmediate(callback)
  },

  makeEphemeralDirectory(target) {
    guarded('make directory', target, () => fs.mkdirSync(target, { mode: DIRECTORY_MODE }))
    guarded('chown', target, () => unlessMissing(() => inheritOwner(target), undefined))
  },

  moveOntoEmpty(from, to) {
    return guarded('rename', from, () => {
      try {
        fs.renameSync(from, to)
        return 'moved'
      } catch (cause) {
        const code = (cause as Cause).code
        if (code === 'ENOTEMPTY' || code === 'EEXIST') return 'occupied'
        if (code === 'ENOENT') return 'vanished'
        throw cause
      }
    })
  },

  unlink(target) {
    guarded('unlink', target, () => unlessMissing(() => fs.unlinkSync(target), undefined))
  },

  removeIfEmpty(target) {
    guarded('remove', target, () => {
      try {
        fs.rmdirSync(target)
      } catch (cause) {
        if (!['ENOENT', 'ENOTEMPTY', 'EEXIST'].includes((cause as Cause).code ?? '')) throw cause
      }
    })
  },

  makeSymlink(pointsTo, target) {
    guarded('symlink', target, () => fs.symlinkSync(pointsTo, target))
  },

  inode(target) {
    try {
      const { dev, ino, mtimeMs } = fs.statSync(target)
      return { id: `${dev}:${ino}`, modifiedMs: mtimeMs }
    } catch {
      return null
    }
  },
}

/**
 * Returns how many bytes this user may still write to the disk of `target`, or null when the system
 * does not tell.
 */
export async function freeBytesAt(target: string): Promise<number | null> {
  try {
    const { bavail, bsize } = await fs.promises.statfs(target)
    // Some network file systems claim 8 EiB.
    return bavail >= 0 && bsize > 0 ? Math.min(bavail * bsize, Number.MAX_SAFE_INTEGER) : null
  } catch {
    return null
  }
}

/** A file that was opened with DURABLE_WRITES. */
interface Opened {
  readonly fd: number
  readonly writer: FileWriter
  readonly target: string
}

function closeFile({ fd, writer }: Opened, done: () => void): void {
  writer.release()
  fs.close(fd, () => done())
}

function openFile(file: Opened): DiskFile {
  return {
    path: file.target,
    write(buffers, position, done) {
      writeDurably(file, buffers, position, done)
    },
    close(done) {
      closeFile(file, done)
    },
  }
}

function readInto(bytes: Uint8Array, target: string, position: number): Uint8Array {
  const fd = fs.openSync(target, 'r')
  try {
    let end = 0
    for (let count = -1; count !== 0 && end < bytes.length; end += count) {
      count = fs.readSync(fd, bytes, end, bytes.length - end, position + end)
    }
    return bytes.subarray(0, end)
  } finally {
    fs.closeSync(fd)
  }
}

/**
 * Closes the file after the last read: a descriptor that is closed during a read may be reused for
 * another file.
 */
function openReader(fd: number, target: string): DiskReader {
  let isOpen = true
  let reading = 0
  const closed = new AbortController()
  const ended = () => {
    reading--
    if (!isOpen && reading === 0) fs.close(fd, () => {})
  }
  return {
    sha256() {
      if (!isOpen) throw new Error('bug: read after close')
      if (!mayHashOnThread()) return undefined
      reading++
      return sha256Of(fd, closed.signal)
        .catch((failure) => storageError('read', target, failure))
        .finally(ended)
    },
    read(position, length, done, into) {
      if (!isOpen) throw new Error('bug: read after close')
      reading++
      const fits = into !== undefined && into.length >= length
      const bytes = fits ? into.subarray(0, length) : new Uint8Array(length)
      readAll(fd, bytes, 0, position, (failure, end) => {
        ended()
        if (failure) done(storageError('read', target, failure), null)
        else done(null, bytes.subarray(0, end))
      })
    },
    close() {
      if (!isOpen) return
      isOpen = false
      if (reading === 0) fs.close(fd, () => {})
      else closed.abort()
    },
  }
}

function readAll(
  fd: number,
  bytes: Uint8Array,
  from: number,
  position: number,
  done: (failure: Cause | null, end: number) => void,
): void {
  fs.read(fd, bytes, from, bytes.length - from, position + from, (failure, count) => {
    if (failure) return done(failure, from)
    const end = from + count
    if (count === 0 || end === bytes.length) return done(null, end)
    readAll(fd, bytes, end, position, done)
  })
}

interface Content {
  readonly head: Uint8Array
  readonly sizeBytes: number
  readonly mayFill: () => boolean
}

function allocate(
  target: string,
  content: Content,
  done: (error: StorageError | null, file: DiskFile | null) => void,
): void {
  const temporary = `${target}.tmp`
  openLater(temporary, O_CREAT | O_TRUNC | O_WRONLY | DURABLE_WRITES, (openFailure, fd) => {
    if (openFailure) return done(storageError('create', temporary, openFailure), null)
    void openWriter(fd, temporary).then((writer) =>
      finishDraft({ fd, writer, target: temporary }, target, content, done),
    )
  })
}

/** Fills the temporary file, syncs it, and renames it to `target`. */
function finishDraft(
  draft: Opened,
  target: string,
  content: Content,
  done: (error: StorageError | null, file: DiskFile | null) => void,
): void {
  const { fd, target: temporary } = draft
  const give = (error: StorageError) => {
    closeFile(draft, () => fs.unlink(temporary, () => done(error, null)))
  }
  try {
    inheritOwner(temporary, fd)
  } catch (cause) {
    return give(storageError('chown', temporary, cause as Cause))
  }
  fillWithZeros(draft, content, (fillFailure) => {
    if (fillFailure !== null) return give(fillFailure)
    fs.fsync(fd, (syncFailure) => {
      if (syncFailure) return give(storageError('fsync', temporary, syncFailure))
      fs.rename(temporary, target, (renameFailure) => {
        if (renameFailure) return give(storageError('rename', target, renameFailure))
        syncDirectoryLater(path.dirname(target), (failure) => {
          if (failure) return closeFile(draft, () => done(failure, null))
          done(null, openFile({ ...draft, target }))
        })
      })
    })
  })
}

/**
 * Opens a file asynchronously, and retries for up to DESCRIPTOR_MS_MAX while file descriptors are
 * exhausted. A failed open is safe to retry.
 */
function openLater(
  target: string,
  flags: number,
  done: (failure: Cause | null, fd: number) => void,
): void {
  const endMs = performance.now() + DESCRIPTOR_MS_MAX
  const attempt = (): void => {
    fs.open(target, flags, FILE_MODE, (failure, fd) => {
      const isExhausted = failure?.code === 'EMFILE' || failure?.code === 'ENFILE'
      if (isExhausted && performance.now() < endMs) setTimeout(attempt, DESCRIPTOR_PAUSE_MS)
      else done(failure, fd)
    })
  }
  attempt()
}

function fillWithZeros(
  file: Opened,
  { head, sizeBytes, mayFill }: Content,
  done: (error: StorageError | null) => void,
): void {
  const { fd, target } = file
  const resized = (failure: Cause | null): void =>
    done(failure ? storageError('resize', target, failure) : null)
  const zeros = new Uint8Array(ZERO_CHUNK_BYTES)
  const step = (position: number, chunk: Uint8Array) => {
    writeDurably(file, [chunk], position, (error) => {
      if (error !== null) return done(error)
      const next = position + chunk.length
      if (next >= sizeBytes) return done(null)
      if (!mayFill()) return fs.ftruncate(fd, sizeBytes, resized)
      step(next, zeros.subarray(0, Math.min(ZERO_CHUNK_BYTES, sizeBytes - next)))
    })
  }
  step(0, head)
}

function writeDurably(
  { fd, writer, target }: Opened,
  buffers: readonly Uint8Array[],
  position: number,
  done: (error: StorageError | null) => void,
): void {
  writeAll(writer, buffers, position, (failure) => {
    if (failure) return done(storageError('write', target, failure))
    if (DURABLE_WRITES !== 0) return done(null)
    fs.fdatasync(fd, (cause) => done(cause ? storageError('fdatasync', target, cause) : null))
  })
}

/**
 * Retries the remainder after a short write. A short write reports no error, so its cause, such as
 * ENOSPC, shows only on the retry.
 */
function writeAll(
  writer: FileWriter,
  buffers: readonly Uint8Array[],
  position: number,
  done: (failure: Cause | null) => void,
): void {
  const written = (failure: Cause | null, count: number) => {
    if (failure) return done(failure)
    const rest = without(buffers, count)
    if (rest.length === 0) return done(null)
    writeAll(writer, rest, position + count, done)
  }
  if (buffers.length === 0) setImmediate(done, null)
  else writer.write(buffers, position, written)
}

function without(buffers: readonly Uint8Array[], count: number): Uint8Array[] {
  const rest: Uint8Array[] = []
  let skip = count
  for (const buffer of buffers) {
    const taken = Math.min(skip, buffer.length)
    skip -= taken
    if (taken < buffer.length) rest.push(buffer.subarray(taken))
  }
  return rest
}

function writeAllSync(fd: number, bytes: Uint8Array, position: number): void {
  let at = 0
  while (at < bytes.length) at += fs.writeSync(fd, bytes, at, bytes.length - at, position + at)
}

function syncDirectory(target: string): void {
  const fd = guarded('open', target, () => fs.openSync(target, 'r'))
  try {
    guarded('fsync', target, () => fs.fsyncSync(fd))
  } finally {
    fs.closeSync(fd)
  }
}

function syncDirectoryLater(target: string, done: (error: StorageError | null) => void): void {
  openLater(target, O_RDONLY, (openFailure, fd) => {
    if (openFailure) return done(storageError('open', target, openFailure))
    fs.fsync(fd, (failure) => {
      fs.close(fd, () => done(failure ? storageError('fsync', target, failure) : null))
    })
  })
}

function guarded<T>(call: string, target: string, work: () => T): T {
  try {
    return work()
  } catch (cause) {
    throw cause instanceof StorageError ? cause : storageError(call, target, cause as Cause)
  }
}

function unlessMissing<T>(work: () => T, missing: T): T {
  try {
    return work()
  } catch (cause) {
    if ((cause as Cause).code === 'ENOENT') return missing
    throw cause
  }
}

/**
 * A failed sync is always `io`, even on a full disk, because the contents of the file are unknown
 * afterwards.
 */
function storageError(call: string, target: string, cause: Cause): StorageError {
  const details = { path: target, cause }
  if (isDiskFull(cause) && call !== 'fsync' && call !== 'fdatasync') {
    return new StorageError(
      'disk-full',
      `No room on the disk for ${target} (${cause.code}).`,
      details,
    )
  }
  const advice = cause.code === 'EACCES' ? ownerAdvice(target) : null
  const what = `Could not ${call} ${target}: ${cause.message}`
  return new StorageError('io', advice === null ? what : `${what}. ${advice}`, details)
}
