/**
 * Downloads an object in pieces, and checks its size and MD5. If the node is lost, the download
 * continues on another one, from the first byte that has not arrived.
 */
import { RaftError } from '../../protocol/errors.ts'
import { FILE_PIECE_BYTES, type FileInfo } from '../../protocol/objects.ts'
import { errorBody } from '../../protocol/protocol.ts'
import type { FileConnection } from '../file-requests.ts'
import { isTransient, retry } from '../retry.ts'
import { createMd5 } from './md5.ts'
import { Pipeline, type TransferLimits } from './pipeline.ts'
import { ATTEMPTS_MAX, type FilePath } from './requests.ts'

export interface DownloadPlan extends TransferLimits {
  readonly path: FilePath
  /** The answer to `open`, which has begun the transfer at `start`. */
  readonly info: FileInfo
  /** Sends `open` again on the same connection, for the bytes from this offset. */
  readonly reopen: (start: number) => Promise<FileInfo>
  readonly start?: number | undefined
  /** The offset after the last byte. */
  readonly end?: number | undefined
}

/** The bytes that have arrived are not those of the object. */
export class DamagedDownloadError extends RaftError {}

export class Download {
  /** The number of bytes to fetch. */
  readonly length: number
  receivedBytes = 0
  /** The MD5 of the fetched bytes, once all have arrived. */
  md5 = ''
  readonly #connection: FileConnection
  readonly #plan: DownloadPlan
  readonly #hash = createMd5()
  /** The open requests, or null while the node has no transfer for this download. */
  #pipeline: Pipeline | null

  /** The connection must carry no other transfer meanwhile. */
  constructor(connection: FileConnection, plan: DownloadPlan) {
    this.#connection = connection
    this.#plan = plan
    this.#pipeline = new Pipeline(connection, plan)
    this.length = Math.max(0, Math.min(plan.end ?? Infinity, plan.info.size) - (plan.start ?? 0))
    if (this.isDone) this.#finish()
  }

  get isDone(): boolean {
    return this.receivedBytes === this.length
  }

  /**
   * Returns the next piece. The last one comes only after the complete download has passed its
   * check.
   */
  async read(): Promise<Uint8Array> {
    const { signal, attemptsMax = ATTEMPTS_MAX } = this.#plan
    const piece = await retry(() => this.#receive(), {
      signal,
      attemptsMax,
      // `open` has been retried until its own timeout, so its failure is final.
      mayPass: (error) => this.#pipeline !== null && isTransient(error),
      onFailure: () => this.suspend(),
    })
    if (piece.length === 0) throw this.#damaged(`${this.length} bytes`, `${this.receivedBytes}`)
    this.#hash.update(piece)
    this.receivedBytes += piece.length
    if (this.isDone) this.#finish()
    return piece
  }

  /** Hands each remaining piece to `write`, and awaits each call. */
  async writeTo(write: (piece: Uint8Array) => unknown): Promise<void> {
    try {
      while (!this.isDone) await write(await this.read())
    } finally {
      this.suspend()
    }
  }

  /** Drops the pieces that were requested in advance. A further `read` opens the object again. */
  suspend(): void {
    this.#pipeline?.close()
    this.#pipeline = null
  }

  async #receive(): Promise<Uint8Array> {
    this.#pipeline ??= await this.#resume()
    const pipeline = this.#pipeline
    const missingBytes = this.length - this.receivedBytes
    while (!pipeline.isFull && pipeline.length * FILE_PIECE_BYTES < missingBytes)
      pipeline.send('read')
    return pipeline.receive()
  }

  async #resume(): Promise<Pipeline> {
    const { info, start, reopen } = this.#plan
    const { etag, size } = await reopen((start ?? 0) + this.receivedBytes)
    if (etag === info.etag && size === info.size) return new Pipeline(this.#connection, this.#plan)
    const message = `the download broke off, and ${this.#name} has been replaced since it began`
    throw new RaftError(errorBody('compare-failed', message))
  }

  #finish(): void {
    const { etag, size } = this.#plan.info
    this.suspend()
    this.md5 = this.#hash.digest('hex')
    // Neither a range nor a multipart object has a known MD5. The node has still checked the CRC of
    // each chunk.
    if (this.length === size && !etag.includes('-') && this.md5 !== etag)
      throw this.#damaged(`the MD5 ${etag}`, this.md5)
  }

  #damaged(required: string, found: string): RaftError {
    const message = `${this.#name} must have ${required}, but the download has ${found}`
    return new DamagedDownloadError(errorBody('internal', message))
  }

  get #name(): string {
    return `${this.#plan.path.bucket}/${this.#plan.path.key}`
  }
}
