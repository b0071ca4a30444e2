/**
 * `files get`: downloads an object in pieces, and checks its size and MD5. A file gets its name
 * only after that.
 */
import { createHash } from 'node:crypto'
import { lstatSync, statSync } from 'node:fs'
import { escapeControls } from '../../base/text/escape.ts'
import type { Client } from '../../client/client.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { FILE_PIECE_BYTES, type FileInfo } from '../../protocol/objects.ts'
import { CommandError, type Run, UsageError } from '../command.ts'
import { isStdout, reportOutput, type Write, withOutput } from '../output/output-file.ts'
import { withProgress } from '../output/progress.ts'
import { unwritable } from '../output/unwritable.ts'
import { type ObjectPath, objectOf, pathText } from './paths.ts'
import { ask, withFiles } from './requests.ts'
import { stallMsOf, withAttempts } from './transfer.ts'

interface Download {
  readonly path: ObjectPath
  /** The answer to `open`, which has begun the transfer. */
  readonly info: FileInfo
  readonly stallMs: number
}

export const get: Run = async (invocation) => {
  const path = objectOf(invocation.args[0])
  const file = destinationOf(invocation.args[1] ?? '.', path.key)
  const stallMs = stallMsOf(invocation)
  const fetched = await withOutput(invocation, file, (write) =>
    withFiles(invocation, 'read', async (client, view) => {
      const download = { path, info: await ask(client, 'open', path), stallMs }
      // A bar would be drawn into the data.
      if (isStdout(file) && view.isTerminal) return receive(client, download, write)
      const task = { label: 'downloading', unit: 'bytes', total: download.info.size } as const
      return withProgress(invocation, task, (advance) =>
        receive(client, download, (piece) => write(piece).then(() => advance(piece.length))),
      )
    }),
  )
  const line = `OK ${escapeControls(file)}  (${sizeText(fetched.size)}, md5 ${fetched.md5})`
  return reportOutput(invocation, file, { ...path, ...fetched, file }, isStdout(file) ? [] : [line])
}

/**
 * In a folder, the file is named after the key's last part. Such a name must not lead out of the
 * folder.
 */
function destinationOf(named: string, key: string): string {
  if (named === '') throw new UsageError('the file must be a path or -, but is ""')
  const look = (path: string, stat: typeof lstatSync) => {
    try {
      return stat(path, { throwIfNoEntry: false })
    } catch (error) {
      throw unwritable(path, error)
    }
  }
  if (isStdout(named) || !(named.endsWith('/') || look(named, statSync)?.isDirectory()))
    return named
  const name = key.slice(key.lastIndexOf('/') + 1)
  const hint = 'Name the file: raft-p2p files get BUCKET/KEY FILE'
  if (['', '.', '..'].includes(name))
    throw new UsageError(`the key ${JSON.stringify(key)} does not end with a file name`, hint)
  const file = `${named.replace(/\/+$/, '')}/${name}`
  if (isStdout(file) || look(file, lstatSync)?.isSymbolicLink())
    throw new UsageError(`${file} is a symbolic link, which may lead out of the folder`, hint)
  return file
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
