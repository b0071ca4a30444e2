/**
 * The disk interface of storage, which the simulator replaces with one that injects faults. Each
 * operation states what survives a crash in the middle of it; nothing else may be relied on.
 * Implementations throw or pass only StorageError: `disk-full` for ENOSPC or EDQUOT, and `io` for
 * everything else. ENOSPC from a separate fsync is also `io`, because the fate of the earlier
 * writes is then unknown.
 */
import type { StorageError } from './storage-error.ts'

export interface FileStat {
  readonly kind: 'file' | 'directory' | 'other'
  readonly sizeBytes: number
}

/** A file open for writing in place. One write at a time. */
export interface DiskFile {
  readonly path: string
  /**
   * Writes the buffers consecutively at `position`, then makes them durable (fdatasync). Never
   * calls `done` before it returns. A crash before `done(null)` leaves any subset of the sectors
   * written. So does `disk-full`, which may be tried again: the bytes outside the range are
   * unchanged. After `io` the contents are unknown, and the write must never be retried. The
   * buffers must not change before `done`.
   */
  write(
    buffers: readonly Uint8Array[],
    position: number,
    done: (error: StorageError | null) => void,
  ): void
  /** Never reports an error, because each successful `write` is already durable. */
  close(done: () => void): void
}

/** A file open for reading. It can be read until `close`, even after the file was removed. */
export interface DiskReader {
  /**
   * Reads in the background: fewer bytes at the end of the file, and none beyond it. The caller
   * owns the result, which is in `into` if that is long enough, and else in a new buffer.
   */
  read(
    position: number,
    length: number,
    done: (error: StorageError | null, bytes: Uint8Array | null) => void,
    into?: Uint8Array,
  ): void
  /**
   * Hashes the whole file on another thread, if the runtime and the free memory allow one. A
   * `close` in the meantime may make it fail.
   */
  sha256?(): Promise<string | StorageError> | undefined
  /** Idempotent. A read in flight still completes. */
  close(): void
}

export interface Disk {
  /** Returns null when there is nothing at `path`. */
  stat(path: string): FileStat | null
  /**
   * Returns the whole file, or null when it does not exist. It uses `into` if that has its size.
   */
  read(path: string, into?: Uint8Array): Uint8Array | null
  /**
   * Reads a part of a file: fewer bytes at its end, and null when it does not exist. It is meant
   * for headers; use `reader` for long files.
   */
  readPart(path: string, position: number, length: number): Uint8Array | null
  /** The names in a directory, sorted; empty when there is no directory. */
  list(path: string): string[]
  /** Durably creates the directory and its parents, with mode 0700. It may exist already. */
  makeDirectory(path: string): void
  /**
   * Makes the entries of a directory durable, including those left by an operation that a crash
   * interrupted.
   */
  syncDirectory(path: string): void
  /**
   * Replaces the file atomically and durably, with mode 0600. A crash leaves either the complete
   * old content or the complete new one.
   */
  replace(path: string, bytes: Uint8Array): void
  /**
   * Overwrites bytes in place and makes them durable. A crash leaves any subset of the sectors
   * written.
   */
  overwrite(path: string, position: number, bytes: Uint8Array): void
  /** Renames a file or a directory, atomically and durably. */
  rename(from: string, to: string): void
  /**
   * Durably removes a file, or a directory recursively. A missing path is not an error. A crash may
   * leave a directory half removed.
   */
  remove(path: string): void
  /**
   * Makes a file of `head` followed by zeros up to `sizeBytes`, mode 0600, and opens it. All or
   * nothing: after a crash or an error the file is there complete and durable, or not at all (save
   * for a `<path>.tmp`). Runs concurrently with the writes of other files. Never calls `done`
   * before it returns. `mayFill` is asked after each piece of zeros. Once it returns false, the
   * rest of the file is left sparse: a write there may be slower, and may find the disk full.
   */
  allocate(
    path: string,
    head: Uint8Array,
    sizeBytes: number,
    done: (error: StorageError | null, file: DiskFile | null) => void,
    mayFill?: () => boolean,
  ): void
  /**
   * Opens an existing file for writing in place. The handle stays valid when the file is renamed.
   */
  open(path: string): DiskFile
  /** Opens a file that exists for reading. */
  reader(path: string): DiskReader
  /**
   * Renames a file atomically in the background. The rename is durable at `done(null)`. Never calls
   * `done` before it returns.
   */
  move(from: string, to: string, done: (error: StorageError | null) => void): void
  /**
   * Removes a file in the background. The removal is durable at `done(null)`. Never calls `done`
   * before it returns.
   */
  discard(path: string, done: (error: StorageError | null) => void): void
  /**
   * Runs `callback` in a later event-loop turn, so that no operation calls back before it has
   * returned.
   */
  soon(callback: () => void): void
}

/**
 * Adds the file operations of the directory lock, which only a real host needs. The simulator has
 * no use for them.
 */
export interface HostDisk extends Disk {
  /**
   * Creates a directory, and fails when `path` exists. Not durable: nothing that must survive a
   * crash is made this way.
   */
  makeEphemeralDirectory(path: string): void
  /**
   * Renames a directory onto one that is absent or empty, in one atomic step. Returns `occupied`
   * when the target is not empty, and `vanished` when `from` is gone.
   */
  moveOntoEmpty(from: string, to: string): 'moved' | 'occupied' | 'vanished'
  /** Removes one file, never a directory. A missing file is not an error. Not durable. */
  unlink(path: string): void
  /** Removes a directory in one step if it is empty, and else does nothing. Not durable. */
  removeIfEmpty(path: string): void
  makeSymlink(target: string, path: string): void
  /**
   * `id` (device and inode) tells the file from a copy of it. Returns null when the file is missing
   * or this user may not stat it.
   */
  inode(path: string): { readonly id: string; readonly modifiedMs: number } | null
}
