/**
 * Reads entries back from the disk for a leader whose follower needs them. Example: n3 was away for
 * a minute. n1 has applied the entries of that minute and dropped them from memory, and no snapshot
 * covers them yet.
 */
import { mark } from '../../base/pure/marks.ts'
import { StorageError } from '../../directory/storage-error.ts'
import type { Raft } from '../raft/raft.ts'
import type { Index } from '../raft/types.ts'
import type { LogStorage } from '../storage/storage.ts'

/** The limit of concurrent reads, which share the thread pool with saves. */
const READS_MAX = 2
/** How long to pause after a failed read. */
const PAUSE_TICKS = 10
/**
 * After more consecutive transient failures than this, such as a lack of file descriptors, the
 * entry is reported as unreadable. A wrong checksum is reported at once.
 */
const FAILURES_MAX = 3

export interface LogLoaderParts {
  readonly raft: Pick<Raft, 'log' | 'loaded'>
  readonly storage: Pick<LogStorage, 'read'>
  /** Reports that the entry cannot be read, so the follower needs a snapshot instead. */
  readonly unreadable: (index: Index, error: StorageError) => void
  /** Schedules a drain of the replica's effects. */
  readonly wake: () => void
}

export class LogLoader {
  readonly #parts: LogLoaderParts
  /** The first index of each read under way. */
  readonly #reading = new Set<Index>()
  #pauseTicks = 0
  #failures = 0

  constructor(parts: LogLoaderParts) {
    this.#parts = parts
  }

  tick(): void {
    if (this.#pauseTicks > 0) this.#pauseTicks--
  }

  /**
   * Starts a read at `from`, unless paused, at READS_MAX or already reading it. Skipping is safe:
   * the core asks again in every turn.
   */
  load(from: Index): void {
    if (this.#pauseTicks > 0 || this.#reading.size >= READS_MAX || this.#reading.has(from)) return
    const { raft, storage, unreadable, wake } = this.#parts
    this.#reading.add(from)
    // The range includes applied entries that are still in memory, because they may be dropped from
    // memory during the read.
    const to = Math.min(raft.log.appliedIndex, raft.log.stableIndex)
    storage.read({ from, to }, (result) => {
      this.#reading.delete(from)
      wake()
      // If the entries were compacted during the read, their log file may have been reused for
      // other entries, so the result is dropped.
      if (from < raft.log.firstIndex) return mark('loader: entries are compacted during their read')
      this.#failures = result instanceof StorageError ? this.#failures + 1 : 0
      if (!(result instanceof StorageError)) return raft.loaded(result)
      this.#pauseTicks = PAUSE_TICKS
      if (result.code === 'corrupt-log' || this.#failures > FAILURES_MAX) unreadable(from, result)
    })
  }
}
