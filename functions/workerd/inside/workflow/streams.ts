/** Stores the stream that a step returns, in the rows of a table. */
import { errorOf, shownError } from './errors.ts'
import type { Storage, StoredStream } from './history.ts'

export const UNREADABLE = 'InvalidStepReadableStreamError'
const CHUNK_BYTES = 256 * 1024
const PREVIEW_LENGTH = 1024

export function deleteStream({ sql }: Storage, key: string): void {
  sql.exec(`CREATE TABLE IF NOT EXISTS chunks
    (key TEXT, attempt INTEGER, i INTEGER, chunk BLOB, PRIMARY KEY (key, attempt, i)) WITHOUT ROWID`)
  sql.exec('DELETE FROM chunks WHERE key = ?', key)
}

/** Once `signal` has aborted, it writes nothing, because a later attempt may own the rows. */
export async function storeStream(
  storage: Storage,
  { key, attempt }: { readonly key: string; readonly attempt: number },
  stream: ReadableStream<Uint8Array>,
  signal: AbortSignal,
): Promise<StoredStream> {
  const reader = stream.getReader()
  const cancel = (): void => void reader.cancel().catch(() => {})
  if (signal.aborted) cancel()
  signal.throwIfAborted()
  signal.addEventListener('abort', cancel)
  deleteStream(storage, key)
  const buffer = new Uint8Array(CHUNK_BYTES)
  let head = new Uint8Array()
  let chunks = 0
  let bytes = 0
  let filled = 0
  const flush = (): void => {
    const chunk = buffer.slice(0, filled)
    if (chunks === 0) head = chunk.slice(0, 4 * PREVIEW_LENGTH)
    storage.sql.exec('INSERT INTO chunks VALUES (?, ?, ?, ?)', key, attempt, chunks++, chunk.buffer)
    bytes += filled
    filled = 0
  }
  for (;;) {
    const { done, value } = await reader.read().catch((error) => {
      const { message } = shownError(error)
      throw errorOf(UNREADABLE, `Failed to read from step ReadableStream output. ${message}`)
    })
    signal.throwIfAborted()
    if (done) break
    for (let at = 0; at < value.length;) {
      const piece = value.subarray(at, at + CHUNK_BYTES - filled)
      buffer.set(piece, filled)
      at += piece.length
      filled += piece.length
      if (filled === CHUNK_BYTES) flush()
    }
  }
  if (filled > 0) flush()
  return { attempt, chunks, bytes, preview: previewOf(head, bytes) }
}

export function storedStream(
  { sql }: Storage,
  key: string,
  { attempt, chunks }: StoredStream,
): ReadableStream {
  let at = 0
  return new ReadableStream({
    type: 'bytes',
    pull(stream) {
      if (at === chunks) return stream.close()
      const query = 'SELECT chunk FROM chunks WHERE key = ? AND attempt = ? AND i = ?'
      const [row] = sql.exec(query, key, attempt, at++).toArray() as { chunk: ArrayBuffer }[]
      if (row === undefined)
        throw errorOf('WorkflowInternalError', `the stored output of ${key} is incomplete`)
      stream.enqueue(new Uint8Array(row.chunk))
    },
  })
}

function previewOf(head: Uint8Array, bytes: number): string {
  const isCut = bytes > head.length
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(head, { stream: isCut })
    const isWhole = !isCut && text.length <= PREVIEW_LENGTH
    return isWhole ? text : `${text.slice(0, PREVIEW_LENGTH)}[truncated output]`
  } catch {
    return `[ReadableStream (binary): ${bytes} bytes]`
  }
}
