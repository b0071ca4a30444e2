/**
 * Writes a snapshot of the applied state, piece by piece, while applying goes on: the state is
 * captured copy-on-write in one turn, and pieces are made only when those before are written. It
 * runs concurrently with the saves of the log, so that no write waits for it.
 *
 * Then the whole file is read back, by the code that a start uses. `taken` must never be called
 * before that: the log and the older snapshot are removed then, and a snapshot that cannot be read
 * would be all that is left.
 */

import { mark } from '../../base/pure/marks.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { encodeConfigurationRecord } from '../raft/configuration.ts'
import type { ConfigurationRecord, Index } from '../raft/types.ts'
import type { Captured } from '../replica/replica.ts'
import type { SnapshotStatus } from '../service.ts'
import type { StateRestorer } from '../state/applied-state.ts'
import { PIECE_BYTES_MAX } from '../state/pieces.ts'
import type {
  SnapshotInfo,
  SnapshotMeta,
  SnapshotStorage,
  SnapshotWriter,
} from '../storage/snapshots/snapshots.ts'
import { loadState } from './snapshot-fetching.ts'

/**
 * The snapshot is written at least this many times as fast as the log grows, if the disk and
 * TURN_BYTES_MAX allow. The copy-on-write state keeps overwritten values until the snapshot is
 * written, so a slow snapshot costs memory.
 */
const PACE = 8
/**
 * The most bytes of pieces in one batch, which takes a few milliseconds. A turn makes one batch, or
 * two after a wait for the disk.
 */
const TURN_BYTES_MAX = 8 * PIECE_BYTES_MAX

export interface TakingParts {
  readonly storage: SnapshotStorage
  readonly clusterId: string
  /** Returns the index up to which this node's log is durable. */
  readonly durableIndex: () => Index
  /** Returns the size of the applied entries in the log. */
  readonly logBytes: () => number
  /** Returns a restorer that is used only to verify that the new file can be loaded. */
  readonly checker: () => StateRestorer
  /**
   * Called when the file is complete and durable, and was read back; `captured` is what it holds.
   */
  readonly taken: (info: SnapshotInfo, captured: Captured) => void
  readonly failed: (error: StorageError) => void
  /**
   * Called when the state cannot be serialised, or its file cannot be read back. The file is
   * useless.
   */
  readonly unusable: (index: Index, error: StorageError) => void
}

/**
 * A generator, so that an exception of the state machine at its first piece is caught in
 * `#nextPiece` too.
 */
function* piecesOf(captured: Captured): Generator<Uint8Array> {
  yield* captured.pieces()
}

interface Taking {
  readonly index: Index
  readonly captured: Captured
  readonly writer: SnapshotWriter
  readonly pieces: Iterator<Uint8Array>
  bytes: number
  /** The number of appended pieces whose callback has not run yet. */
  unanswered: number
  /** The size of the applied log that the pieces so far keep pace with. */
  logBytes: number
  /**
   * Whether every piece is written and the file waits to be finished, until this node's log is
   * durable up to the snapshot's index.
   */
  complete: boolean
  /** The file, while it is read back. */
  written: SnapshotInfo | null
  cancelCheck: () => void
}

export class SnapshotTaking {
  readonly #parts: TakingParts
  #taking: Taking | null = null

  constructor(parts: TakingParts) {
    this.#parts = parts
  }

  get progress(): SnapshotStatus | null {
    if (this.#taking === null) return null
    const { index, bytes } = this.#taking
    return { state: 'writing', index, bytes, sizeBytes: null }
  }

  /** The file that is being read back. It must stay. */
  get written(): SnapshotInfo | null {
    return this.#taking?.written ?? null
  }

  start(captured: Captured): void {
    const { storage, clusterId } = this.#parts
    const taking: Taking = {
      index: captured.id.index,
      captured,
      writer: storage.write(metaOf(clusterId, captured)),
      pieces: piecesOf(captured),
      bytes: 0,
      unanswered: 0,
      logBytes: this.#parts.logBytes(),
      complete: false,
      written: null,
      cancelCheck: () => {},
    }
    this.#taking = taking
    this.#next(taking)
  }

  /**
   * Called once per event-loop turn: finishes a snapshot that waited for the log to become durable.
   */
  step(): void {
    if (this.#taking?.complete === true) this.#finish(this.#taking)
  }

  /** Idempotent. */
  abort(): void {
    this.#taking?.writer.abort()
    this.#taking?.pieces.return?.()
    this.#taking?.cancelCheck()
    this.#taking = null
  }

  /**
   * Appends at least one piece, and more in proportion to the growth of the log. What exceeds a
   * turn's limit stays due.
   */
  #next(taking: Taking): void {
    const logBytes = this.#parts.logBytes()
    const dueBytes = Math.min(PACE * (logBytes - taking.logBytes), TURN_BYTES_MAX)
    taking.logBytes += dueBytes / PACE
    for (let left = Math.max(1, Math.ceil(dueBytes / PIECE_BYTES_MAX)); left > 0; left--) {
      const piece = this.#nextPiece(taking)
      if (piece === null) break
      const { length } = piece
      taking.unanswered++
      taking.writer.append(piece, (error) => {
        if (this.#taking !== taking) return
        if (error !== null) return this.#fail(error)
        taking.bytes += length
        if (--taking.unanswered === 0) this.#next(taking)
      })
    }
    if (this.#taking !== taking || taking.unanswered > 0) return
    taking.complete = true
    this.#finish(taking)
  }

  /** Returns null after the last piece, and when the state cannot be serialised. */
  #nextPiece(taking: Taking): Uint8Array | null {
    try {
      const { value, done } = taking.pieces.next()
      return done === true ? null : value
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error)
      this.#unusable(taking, new StorageError('corrupt-snapshot', why))
      return null
    }
  }

  /**
   * Finishes the file only once the log is durable up to its index (rule 45). Followers may commit
   * entries before the leader's own disk has them, and a crash would then leave a gap between the
   * log and the snapshot.
   */
  #finish(taking: Taking): void {
    if (taking.index > this.#parts.durableIndex())
      return mark('snapshots: a snapshot waits for the log')
    taking.complete = false
    taking.writer.finish((error, info) => {
      if (this.#taking !== taking) return
      if (error !== null || info === null) return this.#fail(error as StorageError)
      this.#readBack(taking, info)
    })
  }

  #readBack(taking: Taking, info: SnapshotInfo): void {
    const { storage, checker, taken } = this.#parts
    taking.written = info
    taking.cancelCheck = loadState(storage, info, checker(), (result) => {
      if (this.#taking !== taking) return
      if (result instanceof StorageError) return this.#unusable(taking, result)
      this.#taking = null
      taken(info, taking.captured)
    })
  }

  #unusable(taking: Taking, error: StorageError): void {
    mark('snapshots: a new snapshot cannot be read back')
    this.abort()
    this.#parts.unusable(taking.index, error)
  }

  #fail(error: StorageError): void {
    mark('snapshots: the state cannot be written')
    this.abort()
    this.#parts.failed(error)
  }
}

/** The encoded form of each configuration: most snapshots share one. */
const encoded = new WeakMap<ConfigurationRecord, Uint8Array>()

export function metaOf(clusterId: string, { id, configuration }: Captured): SnapshotMeta {
  const { record } = configuration
  const payload = encoded.get(record) ?? encodeConfigurationRecord(record)
  encoded.set(record, payload)
  return { clusterId, ...id, configuration: { index: configuration.index, payload } }
}
