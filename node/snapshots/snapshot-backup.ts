/**
 * Backups on demand. A backup is an ordinary snapshot file: a request waits for a snapshot that
 * holds everything applied before the request, and then reads that file.
 */

import { StorageError } from '../../directory/storage-error.ts'
import { LIMITS } from '../../options/config.ts'
import { type ErrorBody, errorBody } from '../../protocol/protocol.ts'
import type { Features } from '../features.ts'
import type { Index } from '../raft/types.ts'
import type { Backup, Service } from '../service.ts'
import type {
  SnapshotInfo,
  SnapshotReader,
  SnapshotStorage,
} from '../storage/snapshots/snapshots.ts'

interface Waiting {
  readonly index: Index
  readonly answer: (backup: Backup | ErrorBody) => void
}

/**
 * The most requests that may wait for a snapshot. Backups that are already being read do not count.
 */
const WAITING_MAX = 8

export class Backups {
  readonly #storage: SnapshotStorage
  #waiting: Waiting[] = []

  constructor(storage: SnapshotStorage) {
    this.#storage = storage
  }

  /** Whether any request is waiting for a snapshot. */
  get isRequested(): boolean {
    return this.#waiting.length > 0
  }

  /**
   * `answer` gets a snapshot at `index` or later, or an error: `overloaded` at once if too many
   * wait. Returns a function that cancels.
   */
  request(index: Index, answer: (backup: Backup | ErrorBody) => void): () => void {
    if (this.#waiting.length >= WAITING_MAX) {
      answer(
        errorBody(
          'overloaded',
          `too many backups are being made: at most ${WAITING_MAX} may wait, try again later`,
        ),
      )
      return () => {}
    }
    const waiting = { index, answer }
    this.#waiting.push(waiting)
    return () => {
      this.#waiting = this.#waiting.filter((one) => one !== waiting)
    }
  }

  /** Answers the requests that this snapshot covers. The snapshot must be complete and durable. */
  serve(info: SnapshotInfo): void {
    const served = this.#waiting.filter(({ index }) => index <= info.index)
    this.#waiting = this.#waiting.filter(({ index }) => index > info.index)
    for (const { answer } of served) answer(this.#backupOf(info))
  }

  failed(error: ErrorBody): void {
    for (const { answer } of this.#waiting.splice(0)) answer(error)
  }

  #backupOf(info: SnapshotInfo): Backup | ErrorBody {
    let reader: SnapshotReader
    try {
      reader = this.#storage.open(info)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      return errorBody('internal', error.message)
    }
    const { clusterId, index, term, sizeBytes, checksum } = info
    return {
      info: { clusterId, index, term, sizeBytes, checksum },
      read: (offset, length, done) => {
        reader.read(offset, length, (error, bytes) => done(error === null ? bytes : null))
      },
      close: () => reader.close(),
    }
  }
}

/**
 * Begins a backup of the state, and lets the features add their data to it. Returns a function that
 * cancels.
 */
export function completedBackup(
  begin: Service['backup'],
  features: Pick<Features, 'completeSnapshot'>,
  answer: (backup: Backup | ErrorBody) => void,
): () => void {
  const wanted = new AbortController()
  const { signal } = wanted
  const cancel = begin((state) => {
    if ('code' in state) return answer(state)
    features.completeSnapshot(state, signal).then(
      (whole) => (signal.aborted ? whole.close() : answer(whole)),
      ({ message }: Error) => {
        state.close()
        if (!signal.aborted)
          answer(errorBody('internal', `this node cannot complete a snapshot: ${message}`))
      },
    )
  })
  return () => {
    wanted.abort()
    cancel()
  }
}

const NO_QUERY = new Uint8Array(0)

/**
 * Begins a backup after a linearizable read, so that it holds everything that was acknowledged
 * before the call. Returns a function that cancels.
 */
export function backupAfterRead(
  request: Service['request'],
  begin: () => () => void,
  answer: (backup: Backup | ErrorBody) => void,
): () => void {
  const read = { type: 'query', query: NO_QUERY, consistency: 'linearizable' } as const
  let giveUp = request({ ...read, timeoutMs: LIMITS.requestTimeoutMs }, (given) => {
    // `bad-request` counts as success: the state machine refuses the empty query, but by then this
    // node has applied the read index.
    if (given.ok || given.error.code === 'bad-request') giveUp = begin()
    else answer(given.error)
  })
  return () => giveUp()
}
