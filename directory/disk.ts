/**
 * What storage asks of a disk, so that the simulator can put a cruel one in its place. Each operation states what
 * survives a crash in the middle of it; nothing else may be relied on. Implementations throw or hand over StorageError
 * only: `disk-full` when there was no room (ENOSPC, EDQUOT) while writing, `io` for everything else. No room that shows
 * only in an fsync of its own is `io`: what the earlier writes became is unknown then.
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
   * Writes the buffers one behind the other at `position`, then makes them durable (fdatasync). Never calls `done` before
   * it returns. A crash before `done(null)` leaves any subset of the sectors written. So does `disk-full`, which may be tried again: the
   * bytes before and behind are as they were. `io`: unknown, and never to be retried. The buffers must not change before `done`.
   */
  write(
    buffers: readonly Uint8Array[],
    position: number,
    done: (error: StorageError | null) => void,
  ): void
  /** Never fails: what had to be durable is durable already. */
  close(done: () => void): void
}

/** A file open for reading. It can be read until `close`, even after the file was removed. */
export interface DiskReader {
  /** In the background; fewer bytes at the end of the file, none behind it. The buffer is the caller's own: a new one, or `into` if that is long enough. */
  read(
    position: number,
    length: number,
    done: (error: StorageError | null, bytes: Uint8Array | null) => void,
    into?: Uint8Array,
  ): void
  /** Idempotent; a read under way ends. */
  close(): void
}

export interface Disk {
  /** Null when there is nothing at `path`. */
  stat(path: string): FileStat | null
  /** The whole file; null when there is none. */
  read(path: string): Uint8Array | null
  /** A part of a file: fewer bytes at its end, null when there is none. For headers; long files have a reader. */
  readPart(path: string, position: number, length: number): Uint8Array | null
  /** The names in a directory, sorted; empty when there is no directory. */
  list(path: string): string[]
  /** With its parents, mode 0700, durable. One that exists is fine. */
  makeDirectory(path: string): void
  /** Makes the names in a directory durable, those that an operation cut short by a crash has left. */
  syncDirectory(path: string): void
  /** Atomic and durable, mode 0600: after a crash the old content or the new one, whole. */
  replace(path: string, bytes: Uint8Array): void
  /** Overwrites bytes in place and makes them durable. A crash leaves any subset of the sectors written. */
  overwrite(path: string, position: number, bytes: Uint8Array): void
  /** Atomic and durable. */
  rename(from: string, to: string): void
  /** A file, or a directory with all it holds; nothing there is fine. Durable; a directory may be half gone after a crash. */
  remove(path: string): void
  /**
   * Makes a file of `head` followed by zeros up to `sizeBytes`, mode 0600, and opens it. All or nothing: after a crash or
   * an error the file is there whole and durable, or not at all (save for a `<path>.tmp`). Does its work beside the
   * writes of other files. Never calls `done` before it returns. `mayFill` is asked after each piece of zeros. Once it answers false, the
   * rest of the file gets its size, but perhaps no room: a write there may be slower and find none.
   */
  allocate(
    path: string,
    head: Uint8Array,
    sizeBytes: number,
    done: (error: StorageError | null, file: DiskFile | null) => void,
    mayFill?: () => boolean,
  ): void
  /** Opens a file that exists for writing in place. It stays the same file when it is moved. */
  open(path: string): DiskFile
  /** Opens a file that exists for reading. */
  reader(path: string): DiskReader
  /** `rename` of a file, in the background: atomic, and durable at `done(null)`. Never calls `done` before it returns. */
  move(from: string, to: string, done: (error: StorageError | null) => void): void
  /** `remove` of a file, in the background: gone for good at `done(null)`. Never calls `done` before it returns. */
  discard(path: string, done: (error: StorageError | null) => void): void
  /** Runs `callback` in a later turn, so that no answer is given inside the question. */
  soon(callback: () => void): void
}

/** What only a real machine needs: the directory lock's file operations. The simulator has no use for them. */
export interface HostDisk extends Disk {
  /** Fails when there is something at `path`. Not durable: nothing that must survive a crash is made this way. */
  makeEphemeralDirectory(path: string): void
  /**
   * Renames a directory onto one that is absent or empty, in one atomic step. `occupied`: the target holds something.
   * `vanished`: `from` is gone.
   */
  moveOntoEmpty(from: string, to: string): 'moved' | 'occupied' | 'vanished'
  /** Removes one file and nothing else; one that is gone is fine. Not durable. */
  unlink(path: string): void
  /** Removes a directory in one step if it is empty, and else does nothing. Not durable. */
  removeIfEmpty(path: string): void
  makeSymlink(target: string, path: string): void
  /** `id` tells the file from a copy of it. Null when there is none, or this user may not look. */
  inode(path: string): { readonly id: string; readonly modifiedMs: number } | null
}
