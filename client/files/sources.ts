/** Reads the data of an upload, in whichever form it comes, as the pieces of the protocol. */
import { toBytes } from '../../protocol/kv/transaction.ts'
import { FILE_PIECE_BYTES } from '../../protocol/objects.ts'
import { aborted } from '../retry.ts'
import { onAbort } from '../signals.ts'

/** The data of a file. Text is stored as UTF-8. A stream of Node is an async iterable. */
export type FileBody =
  | string
  | ArrayBuffer
  | ArrayBufferView
  | Blob
  | ReadableStream<Uint8Array>
  | AsyncIterable<Uint8Array | string>

type Chunks = AsyncIterable<unknown> | Iterable<unknown>

export interface UploadSource {
  /** Whether `read` may be called again, so that an upload can start over. */
  readonly isRepeatable: boolean
  /** Begins to read. The size is null if it is not known. The chunks may have any length. */
  read(): Promise<{ readonly size: number | null; readonly chunks: Chunks }>
  /** Frees a stream whose rest is not needed, also while a read of it is waiting. */
  cancel?(): void
}

/** The streams of Node and the generators that an upload has taken. */
const taken = new WeakSet<object>()

/**
 * Copies the bytes, or takes control of the stream, at once, because an upload may wait long for a
 * connection. `size` is what the caller has announced. Throws TypeError for anything but a
 * FileBody.
 */
export function sourceOf(body: FileBody, size: number | null = null): UploadSource {
  const given = Object(body)
  if (typeof given.stream === 'function' && typeof given.size === 'number') {
    // `openAsBlob` of Node reports the size of a file modulo 4 GiB, and `slice` ends there too. So
    // a Blob is read as a stream, and only the size of a File is announced to the node.
    const known = size ?? (typeof given.name === 'string' ? given.size : null)
    return { isRepeatable: true, read: () => sourceOf(given.stream(), known).read() }
  }
  // Safari cannot iterate over a ReadableStream, so it is read through its reader.
  if (typeof given.getReader === 'function') {
    const reader = given.getReader()
    const cancel = (): void => void reader.cancel().catch(() => {})
    const iterator: AsyncIterator<unknown> = {
      next: () => reader.read(),
      return: async () => ({ done: true, value: cancel() }),
    }
    const chunks = { [Symbol.asyncIterator]: () => iterator }
    return { isRepeatable: false, read: async () => ({ size, chunks }), cancel }
  }
  if (Symbol.asyncIterator in given) {
    // A program may repeat a failed upload with the same stream. That would end at once, without an
    // error, and so replace the file with an empty one.
    if (taken.has(given) || given.readableEnded)
      throw new TypeError('the stream of a file must be unread, but was used before')
    if ('pipe' in given || 'next' in given) taken.add(given)
    // A stream of Node may fail while the upload waits for a connection, as that of a missing file
    // does. Without a listener that would end the process. Reading it throws the same error.
    given.on?.('error', () => {})
    // A `data` listener or a pipe makes a stream flow, and its data would be lost before the upload
    // reads it. With a `readable` listener it flows only as it is read. Event emitters that are not
    // streams of Node need no such help, because they keep their data for an iterator.
    given.on?.('readable', () => {})
    const iterator = given[Symbol.asyncIterator]()
    const chunks = { [Symbol.asyncIterator]: () => iterator }
    return {
      isRepeatable: false,
      read: async () => ({ size, chunks }),
      cancel: () => void given.destroy?.(),
    }
  }
  // The caller may reuse its buffer as soon as the call has returned.
  const bytes = typeof body === 'string' ? toBytes(body) : new Uint8Array(bytesOf(body))
  return { isRepeatable: true, read: async () => ({ size: size ?? bytes.length, chunks: [bytes] }) }
}

function bytesOf(chunk: unknown): Uint8Array {
  if (typeof chunk === 'string') return toBytes(chunk)
  if (ArrayBuffer.isView(chunk))
    return new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.byteLength)
  const kind = Object.prototype.toString.call(chunk).slice('[object '.length, -1)
  if (kind === 'ArrayBuffer') return new Uint8Array(chunk as ArrayBuffer)
  throw new TypeError(
    `the data of a file must be text, bytes, a Blob or a stream of bytes, but has the type ${kind}`,
  )
}

/** Only the last piece is shorter than FILE_PIECE_BYTES. Each is valid until the next is read. */
export async function* piecesOf(chunks: Chunks): AsyncGenerator<Uint8Array, undefined> {
  let buffer = new Uint8Array(0)
  let length = 0
  for await (const chunk of chunks) {
    const bytes = bytesOf(chunk)
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + FILE_PIECE_BYTES - length)
      at += part.length
      if (part.length === FILE_PIECE_BYTES) {
        yield part
        continue
      }
      if (length + part.length > buffer.length) {
        // Most small files come as one chunk, and should not cost the memory of a whole piece.
        const larger = new Uint8Array(length === 0 ? part.length : FILE_PIECE_BYTES)
        larger.set(buffer)
        buffer = larger
      }
      buffer.set(part, length)
      length = (length + part.length) % FILE_PIECE_BYTES
      if (length === 0) yield buffer
    }
  }
  if (length > 0) yield buffer.subarray(0, length)
}

/** Returns undefined at the end. A stream may stay silent for ever, so the signal ends the wait. */
export function nextPiece(
  pieces: AsyncIterator<Uint8Array, undefined>,
  signal: AbortSignal | undefined,
): Promise<Uint8Array | undefined> {
  return new Promise((resolve, reject) => {
    const forget = onAbort(signal, () => reject(aborted(signal as AbortSignal)))
    pieces
      .next()
      .finally(forget)
      .then(({ value }) => resolve(value), reject)
  })
}
