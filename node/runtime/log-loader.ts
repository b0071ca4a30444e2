/**
 * Reads entries back from the disk for a leader whose follower needs them. Example: n3 was away for a minute. n1 has applied the entries
 * of that minute and dropped them from memory, and no snapshot covers them yet.
 */
import { mark } from '../../base/pure/marks.ts'
import { StorageError } from '../../directory/storage-error.ts'
import type { Raft } from '../raft/raft.ts'
import type { Index } from '../raft/types.ts'
import type { LogStorage } from '../storage/storage.ts'

/** Reads share the threads of the saves. */
const READS_MAX = 2
/** After a read that failed. */
const PAUSE_TICKS = 10
/** Failures in a row that may pass, such as a lack of file descriptors. A wrong checksum does not pass. */
const FAILURES_MAX = 3

export interface LogLoaderParts {
  readonly raft: Pick<Raft, 'log' | 'loaded'>
  readonly storage: Pick<LogStorage, 'read'>
  /** The entry cannot be read, so the follower needs a snapshot in its place. */
  readonly unreadable: (index: Index, error: StorageError) => void
  /** There is something to drain. */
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

  /** May do nothing: the core asks again in every turn until it has the entries. */
  load(from: Index): void {
    if (this.#pauseTicks > 0 || this.#reading.size >= READS_MAX || this.#reading.has(from)) return
    const { raft, storage, unreadable, wake } = this.#parts
    this.#reading.add(from)
    // Beyond `unloadedIndex`, which rises during the read.
    const to = Math.min(raft.log.appliedIndex, raft.log.stableIndex)
    storage.read({ from, to }, (result) => {
      this.#reading.delete(from)
      wake()
      // Their segment may hold other batches by now.
      if (from < raft.log.firstIndex) return mark('loader: entries are compacted during their read')
      this.#failures = result instanceof StorageError ? this.#failures + 1 : 0
      if (!(result instanceof StorageError)) return raft.loaded(result)
      this.#pauseTicks = PAUSE_TICKS
      if (result.code === 'corrupt-log' || this.#failures > FAILURES_MAX) unreadable(from, result)
    })
  }
}
