/**
 * The interface to snapshot files that the rest of the node uses. The folder on disk
 * (snapshot-folder.ts) and the one in memory that tests use implement SnapshotStorage and pass the
 * same contract suite. Callbacks are never called before the call returns.
 */

import { StorageError } from '../../../directory/storage-error.ts'
import type { EntryId, Index, Term } from '../../raft/types.ts'
import type { Recovered } from '../storage.ts'

/**
 * The most bytes that a writer or receiver buffers in memory. Exceeding it is a bug of the caller.
 */
export const UNWRITTEN_BYTES_MAX = 32 << 20
/** The size limit for one read of a file that is being sent. */
export const SNAPSHOT_READ_BYTES_MAX = 1 << 20

/** Everything in a snapshot except the state itself. */
export interface SnapshotMeta {
  /** 32 lower-case hex digits. */
  readonly clusterId: string
  readonly index: Index
  readonly term: Term
  /** The newest configuration entry at or before `index`, as it is encoded in the log. */
  readonly configuration: { readonly index: Index; readonly payload: Uint8Array }
}

/** Identifies a snapshot file before any of its bytes are received. */
export interface SnapshotOffer {
  readonly clusterId: string
  readonly index: Index
  readonly term: Term
  readonly sizeBytes: number
  /** SHA-256 of the file, 64 lower-case hex digits. */
  readonly checksum: string
}

export interface SnapshotInfo extends SnapshotMeta, SnapshotOffer {}

/** Returns the description of a complete file. */
export function snapshotInfo(
  meta: SnapshotMeta,
  sizeBytes: number,
  checksum: string,
): SnapshotInfo {
  const { clusterId, index, term, configuration } = meta
  return { clusterId, index, term, configuration, sizeBytes, checksum }
}

export interface SnapshotStorage {
  /**
   * The newest file that had a valid header and trailer at open. `snapshotFor` decides which file
   * matches the log.
   */
  readonly newest: SnapshotInfo | null
  /** All such files at open, newest first. */
  readonly found: readonly SnapshotInfo[]
  /**
   * For error messages: a sentence that names the damaged files that were left out at open, or says
   * that the folder is empty.
   */
  readonly lack?: string | undefined
  /** Begins a snapshot. Beginning a second one before the first has ended is a bug (assertion). */
  write(meta: SnapshotMeta): SnapshotWriter
  /**
   * Reads the state back and verifies it: calls `piece` for each piece in order, then `done` once.
   * The pieces may be trusted only after `done(null)`; the errors are `corrupt-snapshot` and `io`.
   * It yields to the event loop between reads. The sink may keep the bytes, unless it `borrows`.
   * Returns a function that cancels, after which nothing is called.
   */
  load(info: SnapshotInfo, sink: SnapshotSink): () => void
  /**
   * Opens the raw file for sending; throws `io` when it is gone. It stays readable until `close`,
   * even if `keepOnly` removes it.
   */
  open(info: SnapshotInfo): SnapshotReader
  /**
   * Begins or resumes receiving the file with this checksum; throws `io`. Only one receiver per
   * checksum may be open.
   */
  receive(offer: SnapshotOffer): SnapshotReceiver
  /**
   * Removes all complete and partial files except these. Files that are being written or received
   * are left alone.
   */
  keepOnly(infos: readonly SnapshotOffer[]): void
}

export interface SnapshotSink {
  /**
   * True promises that the sink keeps no piece, so buffers can be reused. Fresh buffers would
   * create as much garbage as the file has bytes.
   */
  readonly borrows?: boolean | undefined
  piece(bytes: Uint8Array): void
  done(error: StorageError | null): void
}

/**
 * `done` is called in the order of the calls. After a failure every further call fails with the
 * same error, and nothing is left on disk.
 */
export interface SnapshotWriter {
  /**
   * Copies and appends a piece of 1 byte to 16 MiB; `load` returns it with the same boundaries.
   * Calls `done` when the buffer can take more.
   */
  append(piece: Uint8Array, done: (error: StorageError | null) => void): void
  /** Completes the file atomically: afterwards it is durable and complete, or absent. */
  finish(done: (error: StorageError | null, info: SnapshotInfo | null) => void): void
  /**
   * Removes what was written, and calls no `done` any more. It is idempotent. If `finish` has
   * already begun to rename the file, the file is kept.
   */
  abort(): void
}

export interface SnapshotReader {
  /**
   * Reads `length` bytes, at most 1 MiB. It returns fewer at the end of the file, and none beyond
   * it.
   */
  read(
    offset: number,
    length: number,
    done: (error: StorageError | null, bytes: Uint8Array | null) => void,
  ): void
  /** Idempotent. Reads in flight still complete. */
  close(): void
}

export interface SnapshotReceiver {
  /** The offset of the next byte that is wanted. */
  readonly position: number
  /**
   * Copies the bytes and appends them at `position`. Calls `done` when the buffer can take more; a
   * write error may be reported only to a later call. After a crash, the next receiver's `position`
   * tells how much survived. Fails with `corrupt-snapshot` beyond the offer's size.
   */
  write(bytes: Uint8Array, done: (error: StorageError | null) => void): void
  /**
   * Checks size, checksum, and that the file is a snapshot of the offered entry. On success the
   * file is durable, like one written by this node, and `info` comes from its header. On
   * `corrupt-snapshot` the partial file is removed.
   */
  finish(done: (error: StorageError | null, info: SnapshotInfo | null) => void): void
  /** Idempotent; keeps what was received. No `done` is called any more. */
  close(): void
}

/**
 * Returns the newest snapshot that matches a recovered log; null when there is none and the log
 * needs none. A snapshot that is newer than the log does not count: it was received, but the log's
 * save that installs it never became durable. Throws `corrupt-snapshot` when the log starts after
 * an entry that no snapshot holds.
 */
export function snapshotFor(
  recovered: Pick<Recovered, 'base' | 'entries'>,
  found: readonly SnapshotInfo[],
  clusterId: string,
): SnapshotInfo | null {
  const { base, entries } = recovered
  for (const info of found) {
    const own = info.index === base.index ? base : entries[info.index - base.index - 1]
    if (info.clusterId === clusterId && info.index > 0 && own?.term === info.term) return info
  }
  if (base.index === 0) return null
  throw new StorageError(
    'corrupt-snapshot',
    `The log starts after entry ${describe(base)}, and no snapshot here covers that entry. The state of this node is lost.`,
  )
}

function describe({ term, index }: EntryId): string {
  return `${index} of term ${term}`
}
