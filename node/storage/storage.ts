/**
 * The log interface that the rest of the node uses. The write-ahead log (wal.ts) and the in-memory
 * log of the tests implement LogStorage and pass the same contract suite.
 */
import type { StorageError } from '../../directory/storage-error.ts'
import type { Entry, EntryId, HardState, Index } from '../raft/types.ts'

/**
 * One batch: durable as a whole or not at all. `entries` are consecutive; if the first one's index
 * is not past the end of the log, everything from that index on is replaced (truncation is implied
 * by overwriting).
 */
export interface Save {
  readonly hardState: HardState | null
  readonly entries: readonly Entry[]
  /**
   * Present when a snapshot replaces the log: every entry is dropped, the log starts after `base`,
   * and `entries` continue from there. The snapshot must already be durable. `base` is never lower
   * than the log's current base.
   */
  readonly base?: EntryId
}

/**
 * What was found on disk at start. `entries` are consecutive and start at `firstIndex`, which is
 * `base.index + 1`.
 */
export interface Recovered {
  /** Null when nothing was ever saved. */
  readonly hardState: HardState | null
  /**
   * The entry before the first one; {0, 0} when the log reaches back to index 1. Any other base
   * requires a snapshot that covers it.
   */
  readonly base: EntryId
  readonly firstIndex: Index
  readonly entries: readonly Entry[]
  /** Whether recovery truncated a torn last batch. That deserves a log line, not an alarm. */
  readonly tornTailCut: boolean
}

/** A range of log indexes. Both ends are inclusive. */
export interface LogRange {
  readonly from: Index
  readonly to: Index
}

export type EntriesRead = (result: readonly Entry[] | StorageError) => void

/**
 * At most one save is in flight at a time: calling `save` again before `done` is a bug (assertion).
 * `done(null)` means the batch is durable. A write that fails with `disk-full` may be retried when
 * there is space. It leaves the earlier batches intact, though after a crash the failed batch may
 * be recovered too. A failed fsync is fatal and never retried (`io`).
 */
export interface LogStorage {
  readonly recovered: Recovered
  /** Empties `recovered.entries`, so that they can be garbage-collected. */
  releaseRecovered(): void
  /**
   * Reads the first entries of the range concurrently with saves: at least one, and a few megabytes
   * at most. The range is durable, committed and not compacted. If it is compacted before `done`,
   * the read may fail. A failure harms no save.
   */
  read(range: LogRange, done: EntriesRead): void
  /**
   * Writes the batch. `progress` is called while the save waits for a new segment to be allocated,
   * to show that the disk is not stalled.
   */
  save(batch: Save, done: (error: StorageError | null) => void, progress?: () => void): void
  /**
   * Allows the log to drop the entries up to `to`, because a durable snapshot covers them. `to` is
   * committed and at most the last durable index. Returns at once: the work runs in the background,
   * and may keep any of these entries. If it fails, the next save fails with `io`. If the disk was
   * only full, a later call tries again.
   */
  compact(to: Index): void
  /**
   * Retires all files that the log has now, for `snapshot purge`, which removes deleted data from
   * the disk: further saves go to new files, and `compact` deletes the retired ones instead of
   * reusing them. The returned function says what must happen before the last of them can go: a
   * save, or a compaction up to the returned index.
   * It returns null once all are gone. A log in memory lacks this method.
   */
  retire?(): () => 'save' | Index | null
  /** Idempotent. Waits for the save in flight. */
  close(done: () => void): void
}

/**
 * Asserts the preconditions of a save, because a log that violated one could never be read back.
 * Throws on a bug of the caller. `floor` is the highest compacted index, and `lastIndex` the end of
 * the log.
 */
export function checkSave(
  batch: Save,
  log: { readonly floor: Index; readonly lastIndex: Index },
): void {
  const { hardState, entries, base } = batch
  if (hardState !== null) {
    checkNumber(hardState.term)
    checkNumber(hardState.commit)
  }
  if (base !== undefined) {
    checkNumber(base.term)
    checkNumber(base.index)
    if (base.index === 0 || base.index < log.floor) {
      throw new Error(
        `bug: a base at ${base.index}, but it must be above 0 and not below ${log.floor}, which was compacted`,
      )
    }
  }
  const [first] = entries
  if (first === undefined) return
  for (const [i, entry] of entries.entries()) {
    checkNumber(entry.term)
    checkNumber(entry.index)
    if (entry.index !== first.index + i) throw new Error('bug: entries are not consecutive')
  }
  const firstIndex = (base?.index ?? log.floor) + 1
  const end = base === undefined ? log.lastIndex + 1 : firstIndex
  if (first.index < firstIndex || first.index > end) {
    throw new Error(`bug: entry ${first.index} does not touch the log [${firstIndex}, ${end - 1}]`)
  }
}

/**
 * The format has 64 bits, but the decoder accepts only safe integers, so any other value could not
 * be read back.
 */
function checkNumber(value: number): void {
  if (!Number.isSafeInteger(value) || value < 0) {
    throw new Error(`bug: ${value} cannot be written so that it is read back`)
  }
}

/** Resolves when the storage calls back, and rejects with its error. */
export function promised<T = unknown>(
  ask: (done: (error: StorageError | null, value?: T | null) => void) => void,
): Promise<T> {
  return new Promise((resolve, reject) => {
    ask((error, value) => (error === null ? resolve(value as T) : reject(error)))
  })
}
