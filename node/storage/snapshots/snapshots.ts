/**
 * What the rest of the node sees of snapshot files. The folder on disk (snapshot-folder.ts) and the one in memory that tests use
 * implement SnapshotStorage and pass the same contract suite. Callbacks are never called before the call returns.
 */

import { StorageError } from '../../../directory/storage-error.ts'
import type { EntryId, Index, Term } from '../../raft/types.ts'
import type { Recovered } from '../storage.ts'

/** How much a writer or receiver holds in memory before it is written. More is a bug of the caller. */
export const UNWRITTEN_BYTES_MAX = 32 << 20
/** One read of a file that is being sent. */
export const SNAPSHOT_READ_BYTES_MAX = 1 << 20

/** Everything but the state itself. */
export interface SnapshotMeta {
  /** 32 lower-case hex digits. */
  readonly clusterId: string
  readonly index: Index
  readonly term: Term
  /** The newest configuration entry at or before `index`, as it is encoded in the log. */
  readonly configuration: { readonly index: Index; readonly payload: Uint8Array }
}

/** What names a snapshot file before any byte of it is here. */
export interface SnapshotOffer {
  readonly clusterId: string
  readonly index: Index
  readonly term: Term
  readonly sizeBytes: number
  /** SHA-256 of the file, 64 lower-case hex digits. */
  readonly checksum: string
}

export interface SnapshotInfo extends SnapshotMeta, SnapshotOffer {}

/** What names a whole file. */
export function snapshotInfo(
  meta: SnapshotMeta,
  sizeBytes: number,
  checksum: string,
): SnapshotInfo {
  const { clusterId, index, term, configuration } = meta
  return { clusterId, index, term, configuration, sizeBytes, checksum }
}

export interface SnapshotStorage {
  /** At open: the newest file that is complete by its header and trailer. Whether it goes with the log says `snapshotFor`. */
  readonly newest: SnapshotInfo | null
  /** At open: all of them, the newest first. */
  readonly found: readonly SnapshotInfo[]
  /** One at a time: a second one before the first has ended is a bug (assertion). */
  write(meta: SnapshotMeta): SnapshotWriter
  /**
   * Reads the state back and verifies it: `piece` for each piece in order, then `done` once. What the pieces said may be believed
   * only after `done(null)`; `corrupt-snapshot` or `io` otherwise. Other work has its turn between reads. The bytes may be
   * kept, unless the sink `borrows`. Returns a function that cancels: nothing is called after it.
   */
  load(info: SnapshotInfo, sink: SnapshotSink): () => void
  /** The raw bytes of the file, for sending; throws `io` when it is gone. They can be read until `close`, also when `keepOnly` has removed the file. */
  open(info: SnapshotInfo): SnapshotReader
  /** Continues what an earlier receiver has got of the file with this checksum; throws `io`. One at a time for each checksum. */
  receive(offer: SnapshotOffer): SnapshotReceiver
  /** Removes all other files, and what was received of others. Files being written or received are left alone. */
  keepOnly(infos: readonly SnapshotOffer[]): void
}

export interface SnapshotSink {
  /** It keeps no piece, so their memory is used again. New buffers would be as much garbage as the file has bytes. */
  readonly borrows?: boolean | undefined
  piece(bytes: Uint8Array): void
  done(error: StorageError | null): void
}

/** `done` is called in the order of the calls. After a failure every further call fails with the same error, and nothing is left on disk. */
export interface SnapshotWriter {
  /** A piece keeps its boundaries: `load` gives back the same. 1 byte to 16 MiB; it is copied. `done` when there is room for more. */
  append(piece: Uint8Array, done: (error: StorageError | null) => void): void
  /** The file is there, durable and whole, or not at all. */
  finish(done: (error: StorageError | null, info: SnapshotInfo | null) => void): void
  /** Idempotent; removes what was written. No `done` is called any more. Nothing after `finish` has succeeded. */
  abort(): void
}

export interface SnapshotReader {
  /** Fewer bytes at the end of the file, none behind it. `length`: at most 1 MiB. */
  read(
    offset: number,
    length: number,
    done: (error: StorageError | null, bytes: Uint8Array | null) => void,
  ): void
  /** Idempotent. Reads under way end. */
  close(): void
}

export interface SnapshotReceiver {
  /** The offset of the next byte that is wanted. */
  readonly position: number
  /**
   * Takes the bytes at `position`, and a copy of them. `done` when there is room for more; a failure may show only at a later call. What
   * survives a crash says the `position` of the next receiver. `corrupt-snapshot`: more than the offer's size.
   */
  write(bytes: Uint8Array, done: (error: StorageError | null) => void): void
  /**
   * Checks size, checksum, and that the file is a snapshot of the offered entry; then it is there durably, as if written here, and
   * `info` is what its header says. `corrupt-snapshot` removes what was received.
   */
  finish(done: (error: StorageError | null, info: SnapshotInfo | null) => void): void
  /** Idempotent; keeps what was received. No `done` is called any more. */
  close(): void
}

/**
 * The newest snapshot that fits a recovered log; null when there is none and the log needs none. A snapshot that is newer than the log
 * does not count: it was received, but the batch that names it never became durable. Throws `corrupt-snapshot` when the log starts
 * behind an entry that no snapshot holds.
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
    `The log starts behind entry ${describe(base)}, and no snapshot here reaches it. The state of this node is lost.`,
  )
}

function describe({ term, index }: EntryId): string {
  return `${index} of term ${term}`
}
