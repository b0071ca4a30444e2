/**
 * What the rest of the node sees of storage. The write-ahead log (wal.ts) and the log in memory that tests use implement
 * LogStorage and pass the same contract suite.
 */
import type { StorageError } from '../../directory/storage-error.ts'
import type { Entry, EntryId, HardState, Index } from '../raft/types.ts'

/**
 * One batch: durable as a whole or not at all. `entries` are consecutive; if the first one's index is not
 * past the end of the log, everything from that index on is replaced (truncation is implied by overwriting).
 */
export interface Save {
  readonly hardState: HardState | null
  readonly entries: readonly Entry[]
  /**
   * Present when a snapshot takes the place of the log: every entry is forgotten, the log starts behind `base`, and `entries`
   * go on from there. The snapshot must be durable before. Never behind the base the log already has.
   */
  readonly base?: EntryId
}

/** What was found on disk at start. `entries` are consecutive and start at `firstIndex`, which is `base.index + 1`. */
export interface Recovered {
  /** Null when nothing was ever saved. */
  readonly hardState: HardState | null
  /** The entry before the first one; {0, 0} when the log reaches back to index 1. Beyond 0 only a snapshot can go before it. */
  readonly base: EntryId
  readonly firstIndex: Index
  readonly entries: readonly Entry[]
  /** True when a torn last batch was cut; worth a log line, not an alarm. */
  readonly tornTailCut: boolean
}

/** Both inclusive. */
export interface LogRange {
  readonly from: Index
  readonly to: Index
}

export type EntriesRead = (result: readonly Entry[] | StorageError) => void

/**
 * Exactly one save is in flight at a time: calling `save` again before `done` is a bug (assertion).
 * `done(null)` means the batch is durable. A failed write before the fsync leaves the log as it was and may be
 * retried when there is room (`disk-full`); a failed fsync is fatal and never retried (`io`).
 */
export interface LogStorage {
  readonly recovered: Recovered
  /** Empties `recovered.entries`, so that their memory can go. */
  releaseRecovered(): void
  /**
   * Reads the first entries of the range beside the saves: at least one, and a few megabytes at most. The range is durable, committed and
   * not compacted. If it is compacted before `done`, the read may fail. A failure harms no save.
   */
  read(range: LogRange, done: EntriesRead): void
  /** `progress`: the disk works, but the save has not begun, because room is still being made for it. */
  save(batch: Save, done: (error: StorageError | null) => void, progress?: () => void): void
  /**
   * Entries at or below `to` may be forgotten, because a durable snapshot has them. Returns at once; the work is done beside the
   * saves, and may leave any part of these entries. `to` is at most the last durable index, and committed. A failure is
   * what the next save fails with (`io`), unless there was no room for it: then a later call tries again.
   */
  compact(to: Index): void
  /** Idempotent. Waits for the save in flight. */
  close(done: () => void): void
}

/**
 * What every log asserts of a batch before it writes it: a log that broke one of these could never be read back.
 * `floor`: what was compacted, and all before it; `lastIndex`: the end of the log. Throws on a bug of the caller.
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
      throw new Error(`bug: a base at ${base.index}, behind ${log.floor}, which was compacted`)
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

/** Eight bytes hold more than a number can, and the decoder takes no more than that: what is beyond would be lost. */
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
