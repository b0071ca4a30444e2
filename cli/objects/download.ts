/** Downloads an object in pieces, and checks its size and MD5. */
import { createHash } from 'node:crypto'
import type { Client } from '../../client/client.ts'
import { FILE_PIECE_BYTES, type FileInfo } from '../../protocol/objects.ts'
import { CommandError } from '../command.ts'
import type { Write } from '../output/output-file.ts'
import { type ObjectPath, pathText } from './paths.ts'
import { ask } from './requests.ts'
import { withAttempts } from './transfer.ts'

export interface Download {
  readonly path: ObjectPath
  /** The answer to `open`, which has begun the transfer. */
  readonly info: FileInfo
  readonly stallMs: number
}

/**
 * If the node is lost, the download continues on another one, from the first byte that has not
 * arrived.
 */
export async function receive(
  client: Client,
  { path, info, stallMs }: Download,
  write: Write,
): Promise<FileInfo & { readonly md5: string }> {
  const hash = createHash('md5')
  let [length, isFirst, isOpen] = [0, true, true]
  await withAttempts(
    client,
    { stallMs, mayRepeat: () => isOpen, kept: () => length },
    async (pipeline) => {
      if (!isFirst) {
        isOpen = false
        const { etag, size } = await ask(client, 'open', { ...path, start: length })
        if (etag !== info.etag || size !== info.size) throw replaced(path)
      }
      ;[isFirst, isOpen] = [false, true]
      while (length < info.size) {
        while (!pipeline.isFull && length + pipeline.length * FILE_PIECE_BYTES < info.size)
          pipeline.send('read')
        const piece = await pipeline.receive()
        if (piece.length === 0) break
        hash.update(piece)
        length += piece.length
        await write(piece)
      }
    },
  )
  const md5 = hash.digest('hex')
  if (length !== info.size) throw damaged(path, `${info.size} bytes`, `${length}`)
  // The ETag of a multipart object is no MD5 of its data. The node has still checked the CRC of
  // each chunk.
  if (!info.etag.includes('-') && md5 !== info.etag)
    throw damaged(path, `the MD5 ${info.etag}`, md5)
  return { ...info, md5 }
}

function replaced(path: ObjectPath): CommandError {
  const what = `the download broke off, and ${pathText(path)} has been replaced since it began`
  return new CommandError('compare-failed', what, 'Run the command again')
}

function damaged(path: ObjectPath, required: string, found: string): CommandError {
  const what = `${pathText(path)} must have ${required}, but the download has ${found}`
  return new CommandError('io', what, 'Try again, or name another node with --connect URL')
}
