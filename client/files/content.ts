/** Turns a download into the stream of `files.get`, which borrows a connection while it is read. */
import type { RaftError } from '../../protocol/errors.ts'
import { decodeUtf8 } from '../../protocol/kv/transaction.ts'
import { FILE_PIECE_BYTES } from '../../protocol/objects.ts'
import type { FileConnection } from '../file-requests.ts'
import { onAbort } from '../signals.ts'
import type { ConnectionPool, Loan } from './connection-pool.ts'
import { Download } from './download.ts'
import type { FilePath } from './requests.ts'
import type { FileContent, FileStat, GetFileOptions } from './types.ts'

/**
 * A program may never read or cancel a stream. After this time such a stream gives up its
 * connection, and a later read resumes on another one.
 */
export const UNREAD_MS = 60_000

interface Wanted extends GetFileOptions {
  readonly path: FilePath
  /** Aborts when the client is closed. */
  readonly closed: AbortSignal
  /** Sends `open` for the bytes from this offset. */
  readonly open: (connection: FileConnection, start: number) => Promise<FileStat>
}

export async function openContent(pool: ConnectionPool, wanted: Wanted): Promise<FileContent> {
  const { signal, closed, onProgress } = wanted
  let loan: Loan | null = await pool.borrow(signal)
  const connection: FileConnection = { admin: (...request) => (loan as Loan).admin(...request) }
  const reopen = (start: number): Promise<FileStat> => wanted.open(connection, start)
  const info = await reopen(wanted.start ?? 0).catch((error: RaftError) => {
    loan?.release(error.code === 'not-found')
    throw error
  })
  const download = new Download(connection, { ...wanted, stallMs: wanted.timeoutMs, info, reopen })
  let isCancelled = false
  let stopWaiting = (): void => {}
  const release = (): void => {
    stopWaiting()
    download.suspend()
    loan?.release(download.isDone)
    loan = null
  }
  const waitForReader = (controller: { close(): void }): void => {
    if (download.isDone) controller.close()
    if (download.isDone || signal?.aborted || closed.aborted) return release()
    const timer = setTimeout(release, UNREAD_MS)
    const listeners = [onAbort(signal, release), onAbort(closed, release)]
    stopWaiting = () => {
      clearTimeout(timer)
      for (const forget of listeners) forget()
    }
  }
  const body = new ReadableStream<Uint8Array>(
    {
      start: waitForReader,
      async pull(controller) {
        stopWaiting()
        try {
          loan ??= await pool.borrow(signal)
          if (isCancelled) return release()
          const piece = await download.read()
          onProgress?.({ bytes: download.receivedBytes, total: download.length })
          // The piece is a view of a WebSocket message, which may hold other answers too. The
          // program may transfer the buffer of what it reads to a worker, so the piece is copied.
          controller.enqueue(new Uint8Array(piece))
          waitForReader(controller)
        } catch (error) {
          release()
          throw error
        }
      },
      cancel() {
        isCancelled = true
        release()
      },
    },
    // A small file is fetched at once, so that its connection is released even if the program reads
    // the stream late.
    { highWaterMark: download.length <= FILE_PIECE_BYTES ? Infinity : 0 },
  )
  const bytes = (): Promise<Uint8Array> => gather(body, download.length)
  return { ...info, body, bytes, text: async () => decodeUtf8(await bytes()) }
}

async function gather(body: ReadableStream<Uint8Array>, length: number): Promise<Uint8Array> {
  const reader = body.getReader()
  const all = new Uint8Array(length)
  for (let at = 0; at < length;) {
    const { value } = await reader.read()
    if (value === undefined)
      throw new TypeError('the data of a file can be read only once, but its "body" was used')
    all.set(value, at)
    at += value.length
  }
  return all
}
