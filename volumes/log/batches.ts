/**
 * Compresses changes into numbered batches, and back. Small batches share one Brotli stream, so a
 * page that a database writes again costs only its difference. A large batch is compressed alone,
 * which is faster, and lets a base point into it.
 *
 *   number (6), kind (1), size of the changes (4), size of the rest (4), the compressed changes
 */
import { promisify } from 'node:util'
import zlib from 'node:zlib'

const { BROTLI_OPERATION_FLUSH, BROTLI_PARAM_LGWIN, BROTLI_PARAM_QUALITY } = zlib.constants
const HEAD_BYTES = 15
const KINDS = { alone: 0, beginsStream: 1, continuesStream: 2 }
/** A larger batch goes into a file, because every node holds all keys in memory. */
export const INLINE_BYTES_MAX = 32 * 1024
const STREAMED_BYTES_MAX = 512 * 1024
/** Bytes that keep this share of their size, such as those of a photo, do not enter the stream. */
const INCOMPRESSIBLE_SHARE = 0.9
/** A writer ends a batch at 2 MiB, after a change of at most 1 MiB (log-writer.ts). */
const RAW_BYTES_MAX = 16 * 1024 * 1024
/** A manifest is made from one string, which cannot yield more than this. */
const FILE_BYTES_MAX = 2 ** 30
const STREAM = { params: { [BROTLI_PARAM_QUALITY]: 4, [BROTLI_PARAM_LGWIN]: 22 } }
const ALONE = { params: { [BROTLI_PARAM_QUALITY]: 1 }, chunkSize: 256 * 1024 }

export const compress = (bytes: Uint8Array): Promise<Buffer> =>
  promisify(zlib.brotliCompress)(bytes, ALONE)
/** Rejects with a RangeError as soon as the result exceeds `bytesMax`. */
export const decompress = (bytes: Uint8Array, bytesMax = FILE_BYTES_MAX): Promise<Buffer> =>
  promisify(zlib.brotliDecompress)(bytes, {
    chunkSize: ALONE.chunkSize,
    maxOutputLength: Math.max(1, bytesMax),
  })

export interface Batch {
  readonly sequence: number
  readonly kind: number
  readonly rawBytes: number
  readonly payload: Buffer
}

export const isAlone = ({ kind }: Batch): boolean => kind === KINDS.alone

export function* batchesIn(bytes: Buffer): Generator<Batch> {
  for (let at = 0; at < bytes.length;) {
    const end = at + HEAD_BYTES + bytes.readUInt32LE(at + 11)
    if (end > bytes.length) throw new RangeError('a batch of the log is cut short')
    yield {
      sequence: bytes.readUIntLE(at, 6),
      kind: bytes.readUInt8(at + 6),
      rawBytes: bytes.readUInt32LE(at + 7),
      payload: bytes.subarray(at + HEAD_BYTES, end),
    }
    at = end
  }
}

/** Passes bytes through one Brotli stream, and returns all output for each input. */
class FlushedStream {
  readonly #stream: zlib.BrotliCompress | zlib.BrotliDecompress
  #last: Promise<unknown> = Promise.resolve()

  constructor(stream: zlib.BrotliCompress | zlib.BrotliDecompress) {
    this.#stream = stream.on('error', () => {})
  }

  /** Rejects with a RangeError, and ends the stream, as soon as the output exceeds `bytesMax`. */
  pass(bytes: Uint8Array, bytesMax = Number.POSITIVE_INFINITY): Promise<Buffer> {
    const result = this.#last.then(() => this.#pass(bytes, bytesMax))
    this.#last = result.catch(() => {})
    return result
  }

  close(): void {
    void this.#last.then(() => this.#stream.destroy())
  }

  #pass(bytes: Uint8Array, bytesMax: number): Promise<Buffer> {
    const stream = this.#stream
    const parts: Buffer[] = []
    let room = bytesMax
    return new Promise((resolve, reject) => {
      const take = (): void => {
        for (let part = stream.read(); part !== null; part = stream.read()) {
          parts.push(part)
          room -= part.length
          if (room >= 0) continue
          stream.destroy()
          return reject(new RangeError(`the output must have at most ${bytesMax} bytes`))
        }
      }
      stream.on('readable', take).once('error', reject)
      stream.write(bytes, (error) => {
        take()
        stream.off('readable', take).off('error', reject)
        if (error) reject(error)
        else resolve(Buffer.concat(parts))
      })
    })
  }
}

/** Returns the compressed bytes if the files' contents among them are large, and hardly shrink. */
function ifNoise(changes: Buffer, dataBytes: number): Buffer | null {
  if (dataBytes <= INLINE_BYTES_MAX) return null
  const payload = zlib.brotliCompressSync(changes, ALONE)
  return payload.length > INCOMPRESSIBLE_SHARE * dataBytes ? payload : null
}

export class BatchEncoder {
  #stream: FlushedStream | null = null

  /** Call it in the order of the numbers. It need not wait for the last call's result. */
  async encode(sequence: number, changes: Buffer, dataBytes = changes.length): Promise<Buffer> {
    const head = Buffer.alloc(HEAD_BYTES)
    let payload =
      changes.length > STREAMED_BYTES_MAX ? await compress(changes) : ifNoise(changes, dataBytes)
    if (payload === null) {
      head.writeUInt8(this.#stream === null ? KINDS.beginsStream : KINDS.continuesStream, 6)
      const options = { ...STREAM, flush: BROTLI_OPERATION_FLUSH }
      this.#stream ??= new FlushedStream(zlib.createBrotliCompress(options))
      payload = await this.#stream.pass(changes)
    }
    head.writeUIntLE(sequence, 0, 6)
    head.writeUInt32LE(changes.length, 7)
    head.writeUInt32LE(payload.length, 11)
    return Buffer.concat([head, payload])
  }

  /** After this, a reader needs none of the earlier batches. */
  reset(): void {
    this.#stream?.close()
    this.#stream = null
  }
}

export class BatchDecoder {
  #stream: FlushedStream | null = null

  /** Whether the batch needs earlier ones that this decoder has not had. */
  lacksStreamOf({ kind }: Batch): boolean {
    return kind === KINDS.continuesStream && this.#stream === null
  }

  /** Returns the batch's changes. Call it for every batch, in their order. */
  async decode({ sequence, kind, rawBytes, payload }: Batch): Promise<Buffer> {
    if (rawBytes > RAW_BYTES_MAX)
      throw new Error(
        `batch ${sequence} must have at most ${RAW_BYTES_MAX} bytes, but declares ${rawBytes}`,
      )
    if (kind === KINDS.beginsStream) {
      this.close()
      this.#stream = new FlushedStream(zlib.createBrotliDecompress())
    }
    const wrongSize = (found: number | 'more'): Error =>
      new Error(`batch ${sequence} must have ${rawBytes} bytes, but has ${found}`)
    const output =
      kind === KINDS.alone ? decompress(payload, rawBytes) : this.#stream?.pass(payload, rawBytes)
    const changes = await output?.catch((error) => {
      throw error instanceof RangeError ? wrongSize('more') : error
    })
    if (changes?.length !== rawBytes) throw wrongSize(changes?.length ?? 0)
    return changes
  }

  close(): void {
    this.#stream?.close()
    this.#stream = null
  }
}
