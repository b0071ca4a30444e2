/** An upload or download that a client makes piece by piece, with one request for each. */
import { createHash } from 'node:crypto'
import { PassThrough } from 'node:stream'
import type { Content } from '../../node/state/catalog/records.ts'
import { FILE_PIECE_BYTES } from '../../protocol/objects.ts'
import { invalid } from '../errors.ts'
import type { OpenObject, Payload } from '../store.ts'

export class PiecewiseUpload {
  readonly key: string
  readonly #size: number | null
  readonly #pieces = new PassThrough()
  readonly #md5 = createHash('md5')
  readonly #stored: Promise<Content>
  #length = 0
  #etag = ''

  constructor(
    { key, size }: { readonly key: string; readonly size: number | null },
    put: (payload: Payload) => Promise<Content>,
  ) {
    this.key = key
    this.#size = size
    this.#stored = put({
      size,
      bytes: this.#pieces.on('error', () => {}),
      digest: () => ({ size: this.#length, etag: this.#etag }),
    })
    // If the upload fails, the client's next request reports that.
    this.#stored.catch(() => {})
  }

  async write(piece: Uint8Array): Promise<void> {
    this.#length += piece.length
    if (this.#length > (this.#size ?? this.#length)) throw this.#wrongSize()
    this.#md5.update(piece)
    await Promise.race([this.#stored, new Promise((taken) => this.#pieces.write(piece, taken))])
  }

  commit(md5: string): Promise<Content> {
    if (this.#length !== (this.#size ?? this.#length)) throw this.#wrongSize()
    this.#etag = this.#md5.digest('hex')
    if (this.#etag !== md5)
      throw invalid('the MD5 of the data', `${md5}, as the client says`, this.#etag, 'BadDigest')
    this.#pieces.end()
    return this.#stored
  }

  /** Nothing is stored unless `commit` was called. */
  close(): void {
    if (!this.#pieces.writableEnded) this.#pieces.destroy(new Error('the upload was given up'))
  }

  #wrongSize(): Error {
    return invalid(
      'the size of the file',
      `${this.#size} bytes, as it was when the upload began`,
      this.#length,
      'IncompleteBody',
    )
  }
}

export class PiecewiseDownload {
  readonly #open: OpenObject
  readonly #pieces: AsyncGenerator<Uint8Array>

  constructor(open: OpenObject, start = 0, endMax = Infinity) {
    const end = Math.min(endMax, open.object.size)
    this.#open = open
    this.#pieces = (async function* () {
      for await (const bytes of open.read({ start: Math.min(start, end), end })) {
        for (let at = 0; at < bytes.length; at += FILE_PIECE_BYTES)
          yield bytes.subarray(at, at + FILE_PIECE_BYTES)
      }
    })()
  }

  /** Returns undefined at the end. */
  async read(): Promise<Uint8Array | undefined> {
    return (await this.#pieces.next()).value
  }

  close(): void {
    void this.#pieces.return(undefined)
    this.#open.close()
  }
}
