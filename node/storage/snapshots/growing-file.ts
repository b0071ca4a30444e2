/**
 * An append-only file. Small parts are gathered into writes of about half a MiB, which run one at a
 * time and are each synced: many small syncs delay the log's own syncs less than one large sync at
 * the end would. It uses callbacks, not promises.
 */
import { invariant } from '../../../base/pure/assert.ts'
import type { Disk, DiskFile } from '../../../directory/disk.ts'
import type { StorageError } from '../../../directory/storage-error.ts'
import { UNWRITTEN_BYTES_MAX } from './snapshots.ts'

/**
 * A write starts only once this many bytes are gathered, unless the file is flushed. It is also the
 * default of `writeBytes`: a write takes parts until it has reached that size.
 */
const GATHERED_BYTES = 512 * 1024
/**
 * How many bytes at the end of the file a crash may have damaged. Every write before the last was
 * synced, so this is an upper bound for one write. It holds only if `writeBytes` has its default
 * and no part is larger than `GATHERED_BYTES`.
 */
export const IN_DOUBT_BYTES = 2 * GATHERED_BYTES

/**
 * Parts of about this size are copied into pooled arrays, because fresh arrays would create as much
 * garbage as the file has bytes.
 */
const SPARE_BYTES = 64 * 1024

type Done = (error: StorageError | null) => void

export class GrowingFile {
  readonly #disk: Disk
  #file: DiskFile | null = null
  /**
   * The offset of the next write. Invariant: once the file is open, everything before it is
   * durable, unless `#error` is set.
   */
  #position: number
  #parts: Uint8Array[] = []
  readonly #spares: Uint8Array[] = []
  /**
   * The bytes that were appended and whose write has not ended. Invariant: 0 <= `#unwrittenBytes`
   * <= UNWRITTEN_BYTES_MAX.
   */
  #unwrittenBytes = 0
  /**
   * The target size of one disk write. It is also the high-water mark: the callbacks of `append`
   * wait until `#unwrittenBytes` is below it.
   */
  readonly #writeBytes: number
  /**
   * Whether the file is being opened or written. Invariant: at most one disk operation is in
   * flight.
   */
  #isBusy = true
  /** The callbacks of `append`, which wait until the buffer has space (backpressure). */
  readonly #waiters: Done[] = []
  /**
   * Whether a task is scheduled to run the callbacks in `#waiters`. There is at most one: a
   * callback may append again, and a second task would complete that append in the same turn.
   */
  #isAnswerDue = false
  /** The callbacks of `flush`, which wait until everything is durable. */
  readonly #flushers: Done[] = []
  /** The first error. Invariant: it is never cleared, and no write starts after it. */
  #error: StorageError | null = null
  #closing: 'no' | 'waits' | 'closed' = 'no'
  readonly #closers: (() => void)[] = []

  /**
   * With `head`, creates a file that begins with these bytes, replacing any existing one. With
   * `at`, continues an existing file at that offset, and throws `io` if there is none.
   */
  constructor(
    disk: Disk,
    path: string,
    from: { readonly head: Uint8Array } | { readonly at: number },
    writeBytes = GATHERED_BYTES,
  ) {
    this.#disk = disk
    this.#writeBytes = writeBytes
    if ('head' in from) {
      this.#position = from.head.length
      disk.allocate(path, from.head, from.head.length, (error, file) => {
        this.#file = file
        this.#ended(error)
      })
      return
    }
    this.#position = from.at
    this.#file = disk.open(path)
    disk.soon(() => this.#ended(null))
  }

  /**
   * Copies the parts. Calls `done` in a later turn, when the buffer has space for more. A write
   * error may be reported only to a later call.
   */
  append(parts: readonly Uint8Array[], done: Done): void {
    if (this.#closing !== 'no') throw new Error('bug: append after close')
    this.#waiters.push(done)
    if (this.#error === null) {
      for (const part of parts) this.#unwrittenBytes += part.length
      if (this.#unwrittenBytes > UNWRITTEN_BYTES_MAX) throw new Error('bug: too much is unwritten')
      for (const part of parts) this.#parts.push(this.#copyOf(part))
      this.#write(GATHERED_BYTES)
    }
    if (this.#isAnswerDue || !this.#hasRoom) return
    this.#isAnswerDue = true
    this.#disk.soon(() => {
      this.#isAnswerDue = false
      if (this.#hasRoom) this.#answer(this.#waiters)
    })
  }

  /** Calls `done` in a later turn, when everything appended is durable or a write has failed. */
  flush(done: Done): void {
    if (this.#closing !== 'no') throw new Error('bug: flush after close')
    this.#flushers.push(done)
    this.#disk.soon(() => this.#next())
  }

  /**
   * Drops the unwritten parts and the waiting callbacks of `append` and `flush`. If one such
   * callback closes the file, the others that were due with it still run. Calls `closed` in a later
   * turn, when the last write has ended.
   */
  close(closed: () => void = () => {}): void {
    this.#closers.push(closed)
    this.#parts = []
    this.#waiters.length = this.#flushers.length = 0
    if (this.#closing === 'closed') this.#disk.soon(() => this.#tellClosed())
    else if (this.#closing === 'no') {
      this.#closing = 'waits'
      if (!this.#isBusy) this.#close()
    }
  }

  get #hasRoom(): boolean {
    return this.#error !== null || this.#unwrittenBytes < this.#writeBytes
  }

  #copyOf(part: Uint8Array): Uint8Array {
    if (part.length < SPARE_BYTES / 2 || part.length > SPARE_BYTES) return new Uint8Array(part)
    const spare = this.#spares.pop() ?? new Uint8Array(SPARE_BYTES)
    spare.set(part)
    return spare.subarray(0, part.length)
  }

  #write(bytesMin: number): void {
    const file = this.#file
    if (this.#isBusy || file === null || this.#error !== null) return
    if (this.#unwrittenBytes < bytesMin) return
    const taken: Uint8Array[] = []
    let size = 0
    for (const part of this.#parts) {
      if (size >= this.#writeBytes) break
      taken.push(part)
      size += part.length
    }
    this.#parts.splice(0, taken.length)
    this.#isBusy = true
    file.write(taken, this.#position, (error) => {
      for (const { buffer } of taken) {
        if (buffer.byteLength === SPARE_BYTES) this.#spares.push(new Uint8Array(buffer))
      }
      invariant(size <= this.#unwrittenBytes, 'a write must not exceed the unwritten bytes')
      this.#unwrittenBytes -= size
      this.#position += size
      this.#ended(error)
    })
  }

  #ended(error: StorageError | null): void {
    this.#isBusy = false
    this.#error ??= error
    if (this.#closing === 'waits') this.#close()
    else this.#next()
  }

  #next(): void {
    if (this.#closing !== 'no') return
    if (this.#error !== null) this.#parts = []
    this.#write(this.#flushers.length > 0 ? 1 : GATHERED_BYTES)
    // The callbacks of `append` are left to the scheduled task, if there is one. With a flush
    // pending they run now, because they must run before the callback of the flush.
    if (this.#hasRoom && (!this.#isAnswerDue || this.#flushers.length > 0))
      this.#answer(this.#waiters)
    const isWritten = !this.#isBusy && this.#parts.length === 0
    if (this.#error !== null || isWritten) this.#answer(this.#flushers)
  }

  /** Answers every waiting callback, even when one of them closes the file. */
  #answer(waiting: Done[]): void {
    for (const done of waiting.splice(0)) done(this.#error)
  }

  #close(): void {
    this.#closing = 'closed'
    if (this.#file === null) this.#disk.soon(() => this.#tellClosed())
    else this.#file.close(() => this.#tellClosed())
  }

  #tellClosed(): void {
    for (const closed of this.#closers.splice(0)) closed()
  }
}
