/** Writes one snapshot file (header, pieces, trailer), and computes its SHA-256 while writing. */
import { createHash, type Hash } from 'node:crypto'
import { mark } from '../../../base/pure/marks.ts'
import type { Disk } from '../../../directory/disk.ts'
import type { StorageError } from '../../../directory/storage-error.ts'
import { GrowingFile } from './growing-file.ts'
import {
  encodePieceHeader,
  encodeSnapshotHeader,
  encodeSnapshotTrailer,
  SNAPSHOT_TRAILER_BYTES,
} from './snapshot-format.ts'
import {
  type SnapshotInfo,
  type SnapshotMeta,
  type SnapshotWriter,
  snapshotInfo,
} from './snapshots.ts'

/**
 * Writes are large, because a busy event loop starts only one per turn and the snapshot must
 * outpace the log. Any size is crash-safe: an unfinished file is never resumed.
 */
const WRITE_BYTES = 4 * 1024 * 1024

type Done = (error: StorageError | null) => void
type Finished = (error: StorageError | null, info: SnapshotInfo | null) => void

/**
 * The path and the operations that the snapshot folder provides for the file that is being written.
 */
export interface WritingTarget {
  readonly path: string
  /** Tells the folder that another snapshot may be written. */
  readonly ended: () => void
  readonly discard: () => void
  /** Renames the file to its final name. */
  readonly keep: (info: SnapshotInfo, done: Done) => void
}

export class Writing implements SnapshotWriter {
  readonly #disk: Disk
  readonly #meta: SnapshotMeta
  readonly #target: WritingTarget
  readonly #file: GrowingFile
  readonly #hash: Hash = createHash('sha256')
  /**
   * The size of the file so far. Invariant: it and `#hash` cover exactly the bytes that were given
   * to `#file`.
   */
  #sizeBytes: number
  #checksum: number
  #pieces = 0
  /** Whether `append` and `finish` may still be called. */
  #isOpen = true
  #isAborted = false
  #isKept = false
  #error: StorageError | null = null
  #finished: Finished | null = null

  constructor(disk: Disk, meta: SnapshotMeta, target: WritingTarget) {
    const { bytes, checksum } = encodeSnapshotHeader(meta)
    this.#disk = disk
    this.#meta = meta
    this.#target = target
    this.#hash.update(bytes)
    this.#sizeBytes = bytes.length
    this.#checksum = checksum
    this.#file = new GrowingFile(disk, target.path, { head: bytes }, WRITE_BYTES)
  }

  append(piece: Uint8Array, done: Done): void {
    if (!this.#isOpen) throw new Error('bug: append to a snapshot that has ended')
    const { bytes, checksum } = encodePieceHeader(piece, this.#checksum)
    if (this.#error !== null) return this.#later(() => done(this.#error))
    this.#checksum = checksum
    this.#pieces++
    this.#add([bytes, piece], done)
  }

  finish(done: Finished): void {
    if (!this.#isOpen) throw new Error('bug: finish of a snapshot that has ended')
    this.#isOpen = false
    if (this.#error !== null) return this.#later(() => done(this.#error, null))
    this.#finished = done
    const sizeBytes = this.#sizeBytes + SNAPSHOT_TRAILER_BYTES
    const trailer = { pieces: this.#pieces, sizeBytes, previous: this.#checksum }
    this.#add([encodeSnapshotTrailer(trailer)], () => {})
    const info = snapshotInfo(this.#meta, sizeBytes, this.#hash.digest('hex'))
    this.#file.flush((error) => {
      if (error !== null) this.#fail(error)
      else this.#file.close(() => this.#keep(info))
    })
  }

  abort(): void {
    this.#isOpen = false
    if (this.#isAborted) return
    this.#isAborted = true
    // The rename is under way and cannot be stopped. The folder's next cleanup (`keepOnly`) removes
    // the file.
    if (this.#isKept) this.#target.ended()
    else if (this.#error === null) this.#giveUp()
  }

  #keep(info: SnapshotInfo): void {
    if (this.#isAborted) return
    this.#isKept = true
    this.#target.keep(info, (error) => {
      if (error !== null) return this.#fail(error)
      if (this.#isAborted) return
      this.#target.ended()
      this.#finished?.(null, info)
    })
  }

  #add(parts: readonly Uint8Array[], done: Done): void {
    for (const part of parts) {
      this.#hash.update(part)
      this.#sizeBytes += part.length
    }
    this.#file.append(parts, (error) => {
      if (this.#isAborted) return
      if (error !== null) this.#fail(error)
      done(error)
    })
  }

  #fail(error: StorageError): void {
    if (this.#error !== null) return
    mark('snapshots: a snapshot could not be written')
    this.#error = error
    this.#giveUp()
    // The callback of `finish` runs after those of the appends that failed with the same error.
    this.#later(() => this.#finished?.(error, null))
  }

  /** Removes the file without waiting for `keepOnly`, because it may be what fills the disk. */
  #giveUp(): void {
    this.#target.ended()
    this.#file.close(() => this.#target.discard())
  }

  #later(answer: () => void): void {
    this.#disk.soon(() => {
      if (!this.#isAborted) answer()
    })
  }
}
