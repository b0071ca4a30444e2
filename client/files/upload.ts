/**
 * Uploads a file in pieces. The node replaces the object only at the commit, when it has all of
 * them with the right MD5.
 */
import type { RaftError } from '../../protocol/errors.ts'
import { FILE_PIECE_BYTES, type FileInfo } from '../../protocol/objects.ts'
import { askFiles, type FileConnection } from '../file-requests.ts'
import { aborted, isTransient, retry } from '../retry.ts'
import { createMd5 } from './md5.ts'
import { Pipeline, STALL_MS_DEFAULT, type TransferLimits } from './pipeline.ts'
import { ATTEMPTS_MAX } from './requests.ts'
import { nextPiece, piecesOf, type UploadSource } from './sources.ts'

export interface Upload extends TransferLimits {
  readonly source: UploadSource
  /** Sends the request that begins an attempt, `create` or `importFile`, on the same connection. */
  readonly begin: (size: number | null) => Promise<unknown>
  /** Called just before the commit. It can prevent the commit by throwing. */
  readonly confirm?: (() => Promise<void>) | undefined
  /** Receives the number of bytes that the node has accepted. Each attempt starts at 0. */
  readonly onProgress?: (bytes: number, size: number | null) => void
}

/**
 * The connection must carry no other transfer meanwhile. If its node is lost, a repeatable source
 * is sent again from its start, unless the commit may have been applied.
 */
export function upload(connection: FileConnection, given: Upload): Promise<FileInfo> {
  const { source, signal, attemptsMax = ATTEMPTS_MAX } = given
  let hasBegun = false
  const begin = async (size: number | null): Promise<void> => {
    await given.begin(size)
    hasBegun = true
  }
  const attempt = async (): Promise<FileInfo> => {
    hasBegun = false
    const md5 = await sendPieces(connection, { ...given, begin })
    await given.confirm?.()
    if (signal?.aborted) throw aborted(signal)
    // The commit ignores the signal, so that a caller that cancels learns what was stored.
    const timeoutMs = given.stallMs ?? STALL_MS_DEFAULT
    return (await askFiles(connection, 'commit', { md5 }, { timeoutMs })).head
  }
  // The first request has been retried until its own timeout, so its failure is final.
  const mayPass = (error: unknown): boolean =>
    hasBegun && source.isRepeatable && isTransient(error) && !(error as RaftError).maybeApplied
  return retry(attempt, { attemptsMax, mayPass, signal })
}

/** Returns the MD5 of the data, once the node has taken all of it. */
async function sendPieces(connection: FileConnection, given: Upload): Promise<string> {
  const { signal, onProgress } = given
  const content = await given.source.read()
  const pieces = piecesOf(content.chunks)
  const pipeline = new Pipeline(connection, given)
  try {
    // Only an object whose size is known at the start can be stored inline (in the replicated
    // state, without chunks), so a stream is read ahead to see whether it is short.
    let piece = await nextPiece(pieces, signal)
    const firstBytes = piece?.length ?? 0
    const size = content.size ?? (firstBytes < FILE_PIECE_BYTES ? firstBytes : null)
    await given.begin(size)
    onProgress?.(0, size)
    const md5 = createMd5()
    let sentBytes = 0
    let answers = 0
    const receive = async (): Promise<void> => {
      await pipeline.receive()
      answers++
      onProgress?.(Math.min(sentBytes, answers * FILE_PIECE_BYTES), size)
    }
    for (; piece !== undefined; piece = await nextPiece(pieces, signal)) {
      md5.update(piece)
      sentBytes += piece.length
      pipeline.send('write', piece)
      if (pipeline.isFull) await receive()
    }
    while (pipeline.length > 0) await receive()
    return md5.digest('hex')
  } finally {
    pipeline.close()
    pieces.return(undefined).catch(() => {})
  }
}
