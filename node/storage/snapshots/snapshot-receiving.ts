/**
 * Receives a snapshot file from another node, resuming after broken links and restarts. The partial
 * file stays until it is complete, or turns out to differ from the *offer*, the sender's
 * description of the file (size, checksum, cluster, index and term).
 */
import { createHash, type Hash } from 'node:crypto'
import { mark } from '../../../base/pure/marks.ts'
import type { Disk } from '../../../directory/disk.ts'
import type { StorageError } from '../../../directory/storage-error.ts'
import { GrowingFile, IN_DOUBT_BYTES } from './growing-file.ts'
import { corrupt, readSnapshot, type SnapshotContent } from './snapshot-read.ts'
import {
  type SnapshotInfo,
  type SnapshotMeta,
  type SnapshotOffer,
  type SnapshotReceiver,
  snapshotInfo,
} from './snapshots.ts'

/**
 * Larger writes are split into parts of this size, so that a crash can damage only the last
 * `IN_DOUBT_BYTES` of the file, which are received again.
 */
const PART_BYTES_MAX = 256 * 1024
const EMPTY = new Uint8Array(0)

type Done = (error: StorageError | null) => void
type Finished = (error: StorageError | null, info: SnapshotInfo | null) => void

/** The path and the operations that the snapshot folder provides for one partial file. */
export interface ReceivingTarget {
  readonly path: string
  /**
   * Checks header and trailer, and returns the metadata or a sentence fragment that says what is
   * wrong.
   */
  readonly meta: () => SnapshotMeta | string
  /**
   * Tells the folder to forget this Receiving, because the file is complete, was refused, or could
   * not be written or read.
   */
  readonly dropped: () => void
  /** Renames the file to its final name. */
  readonly keep: (info: SnapshotInfo, done: Done) => void
}

/**
 * One partial file, for as long as this process knows it. Several receivers may use it, one after
 * another.
 */
export class Receiving {
  readonly #disk: Disk
  readonly #offer: SnapshotOffer
  readonly #target: ReceivingTarget
  readonly #file: GrowingFile
  /** The offset of the next byte to receive. Invariant: it is at most `#offer.sizeBytes`. */
  #position: number
  /**
   * The SHA-256 of the bytes so far. It is null when an earlier process received the beginning:
   * then the whole file is read back at the end.
   */
  readonly #hash: Hash | null
  #isTaken = false
  #isDropped = false
  /** The callbacks of `finish`; null before it was called. */
  #finishers: Finished[] | null = null
  #error: StorageError | null = null

  /** Throws `io` when an existing partial file cannot be opened. */
  constructor(disk: Disk, offer: SnapshotOffer, target: ReceivingTarget) {
    this.#disk = disk
    this.#offer = offer
    this.#target = target
    const there = disk.stat(target.path)?.sizeBytes ?? 0
    this.#position = there > offer.sizeBytes ? 0 : Math.max(0, there - IN_DOUBT_BYTES)
    const isNew = this.#position === 0
    if (!isNew) mark('snapshots: a part was received before a restart')
    this.#hash = isNew ? createHash('sha256') : null
    this.#file = new GrowingFile(
      disk,
      target.path,
      isNew ? { head: EMPTY } : { at: this.#position },
    )
  }

  /** Whether the file is being received, verified or renamed, and so must not be removed. */
  get isBusy(): boolean {
    return !this.#isDropped && (this.#isTaken || this.#finishers !== null)
  }

  get isTaken(): boolean {
    return this.#isTaken && !this.#isDropped
  }

  /** Whether the offer describes this file, and the file can be continued. */
  isOf({ sizeBytes, index, term, clusterId }: SnapshotOffer): boolean {
    const own = this.#offer
    const isSame = own.sizeBytes === sizeBytes && own.index === index && own.term === term
    return isSame && own.clusterId === clusterId && !this.#isDropped
  }

  /** Closes the file. The received part stays on disk. */
  forget(): void {
    this.#isDropped = true
    this.#file.close()
  }

  /** Returns a receiver for the file. Only one may be open at a time. */
  take(): SnapshotReceiver {
    this.#isTaken = true
    let isMine = true
    const own = this
    return {
      get position() {
        return own.#position
      },
      write: (bytes, done) => {
        if (!isMine) throw new Error('bug: write to a receiver that was closed')
        this.#write(bytes, (error) => isMine && done(error))
      },
      finish: (done) => {
        if (!isMine) throw new Error('bug: finish of a receiver that was closed')
        this.#finish((error, info) => isMine && done(error, info))
      },
      close: () => {
        if (isMine) this.#release()
        isMine = false
      },
    }
  }

  #release(): void {
    this.#isTaken = false
    // Write the bytes that are still buffered, so that a restart can resume after them.
    if (!this.#isDropped && this.#finishers === null) this.#file.flush(() => {})
  }

  #write(bytes: Uint8Array, done: Done): void {
    if (this.#finishers !== null) throw new Error('bug: write after finish')
    const error = this.#error
    if (error !== null) return this.#disk.soon(() => done(error))
    if (this.#position + bytes.length > this.#offer.sizeBytes) {
      const refusal = corrupt(this.#target.path, 'more bytes were received than were offered')
      return this.#disk.soon(() => done(refusal))
    }
    this.#position += bytes.length
    this.#hash?.update(bytes)
    const parts: Uint8Array[] = []
    for (let at = 0; at < bytes.length; at += PART_BYTES_MAX) {
      parts.push(bytes.subarray(at, at + PART_BYTES_MAX))
    }
    this.#file.append(parts, (failure) => {
      if (failure !== null) this.#fail(failure)
      done(failure)
    })
  }

  #finish(done: Finished): void {
    const error = this.#error
    if (error !== null) return this.#disk.soon(() => done(error, null))
    if (this.#finishers !== null) {
      this.#finishers.push(done)
      return
    }
    this.#finishers = [done]
    this.#file.flush((failure) => {
      if (failure !== null) this.#fail(failure)
      else this.#file.close(() => this.#verify())
    })
  }

  #verify(): void {
    const { sizeBytes } = this.#offer
    if (this.#position !== sizeBytes) {
      return this.#refuse(`${sizeBytes} bytes were offered, but ${this.#position} were received`)
    }
    if (this.#hash === null) {
      readSnapshot(this.#disk, this.#target.path, {
        piece: () => {},
        done: (error, content) => {
          if (content !== null) this.#judge(content)
          else if (error?.code === 'corrupt-snapshot') this.#refuse(error.message)
          else if (error !== null) this.#fail(error)
        },
      })
      return
    }
    const checksum = this.#hash.digest('hex')
    const meta = this.#target.meta()
    if (typeof meta === 'string') this.#refuse(meta)
    else this.#judge({ meta, checksum })
  }

  #judge({ meta, checksum }: SnapshotContent): void {
    const { clusterId, index, term, sizeBytes } = this.#offer
    if (checksum !== this.#offer.checksum)
      return this.#refuse('its checksum differs from the offered one')
    if (meta.clusterId !== clusterId || meta.index !== index || meta.term !== term) {
      return this.#refuse('its cluster, index or term differs from the offer')
    }
    const info = snapshotInfo(meta, sizeBytes, checksum)
    this.#target.keep(info, (error) => {
      if (error !== null) return this.#fail(error)
      this.#end(null, info)
    })
  }

  #refuse(what: string): void {
    const error = corrupt(this.#target.path, what)
    try {
      this.#disk.remove(this.#target.path)
    } catch {
      // A damaged file that cannot be removed does no harm: the next attempt to receive it checks
      // it again.
    }
    this.#fail(error)
  }

  #fail(error: StorageError): void {
    if (this.#error !== null) return
    this.#error = error
    this.#file.close()
    this.#end(error, null)
  }

  #end(error: StorageError | null, info: SnapshotInfo | null): void {
    this.#isDropped = true
    this.#target.dropped()
    // The callbacks of `finish` run in a later turn, after those of the writes that failed with the
    // same error.
    const finishers = this.#finishers ?? []
    this.#disk.soon(() => {
      for (const done of finishers) done(error, info)
    })
  }
}
