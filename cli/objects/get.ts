/**
 * `files get`: fetches an object or a folder. A file gets its final name only when it is complete.
 */

import { lstatSync, type Stats, statSync } from 'node:fs'
import { unwritable } from '../../base/files/file-errors.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import type { Client } from '../../client/client.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import {
  CommandError,
  EXIT,
  failureOf,
  type Invocation,
  type Run,
  UsageError,
  warn,
} from '../command.ts'
import { suggestingStale } from '../connect/stale-hint.ts'
import { reportsDryRun } from '../output/confirm.ts'
import { isStdout, reportOutput, type Write, withOutput } from '../output/output-file.ts'
import { withProgress } from '../output/progress.ts'
import { dateDownload } from './file-metadata.ts'
import { folderCopyOf } from './folders/copy-all.ts'
import { exclusionOf, refuseFolderFlags } from './folders/exclusions.ts'
import { getFolder } from './folders/get-folder.ts'
import { asFolder, isFolder, objectOf, pathOf, pathText } from './paths.ts'
import { ask, filesAt, withFiles } from './requests.ts'
import { type OpenedFile, receive, stallMsOf } from './transfer.ts'

/**
 * After these errors, the path is tried as a folder. `unauthorised` is among them, because a grant
 * on `films/door/` does not cover the key `films/door`.
 */
const NO_OBJECT = ['not-found', 'unauthorised']

export const get: Run = suggestingStale(async (invocation) => {
  const [source, given] = invocation.args
  const named = given ?? '.'
  if (named === '') throw new UsageError('the file must be a path or -, but is ""')
  const path = isStdout(named) ? objectOf(source) : pathOf(source)
  const isIntoFolder =
    !isStdout(named) && (named.endsWith('/') || look(named, statSync)?.isDirectory())
  const stallMs = stallMsOf(invocation)
  // Validate the patterns before the first request to the cluster.
  exclusionOf(invocation, named)
  return withFiles(invocation, 'read', async (client, _, target) => {
    let absence: unknown
    const noObject = (error: unknown): null => {
      if (isStdout(named) || !NO_OBJECT.includes(failureOf(error).code)) throw error
      absence = error
      return null
    }
    const mayBeObject = path.key !== '' && !(isFolder(path) && isIntoFolder)
    const info =
      mayBeObject &&
      (await ask(client, 'files.open', { ...path, withMetadata: true }).catch(noObject))
    if (info)
      return getObject(
        invocation,
        client,
        { path, info, stallMs },
        isIntoFolder ? nameIn(named, path.key) : named,
      )
    const prefix = asFolder(path)
    const objects = await filesAt(client, prefix).catch((error) => {
      throw failureOf(error).code === 'bad-request' ? (absence ?? error) : error
    })
    if (objects.length === 0 && path.key !== '')
      throw absence ?? new CommandError('not-found', `there are no objects at ${pathText(prefix)}`)
    const folder = given ?? nameIn('.', prefix.key.slice(0, -1) || prefix.bucket)
    const excludes = exclusionOf(invocation, folder)
    return getFolder(
      folderCopyOf({ invocation, client, target, prefix, folder, excludes }),
      objects,
    )
  })
})

async function getObject(
  invocation: Invocation,
  client: Client,
  download: OpenedFile,
  file: string,
): Promise<number> {
  const { path, info } = download
  refuseFolderFlags(invocation, `${pathText(path)} is one object`)
  const replaces = !isStdout(file) && look(file, lstatSync) !== undefined
  const what = [
    `This fetches ${pathText(path)} (${sizeText(info.size)}) to ${file}${replaces ? ', in place of the file there' : ''}`,
  ]
  if (reportsDryRun(invocation, { what, value: { ...path, size: info.size, file, replaces } }))
    return EXIT.ok
  const fetchInto = (write: Write): ReturnType<typeof receive> => {
    // No progress bar if the data goes to the terminal, because the two would mix.
    if (isStdout(file) && invocation.io.stdout.isTTY) return receive(client, download, write)
    return withProgress(
      invocation,
      { label: 'downloading', unit: 'bytes', total: info.size },
      (advance) =>
        receive(client, download, (piece) => write(piece).then(() => advance(piece.length))),
    )
  }
  const finish = (fd: number): void => dateDownload(invocation, file, fd, info)
  const { metadata: _, ...fetched } = await withOutput(invocation, file, fetchInto, { finish })
  if (isFolder(path) && !isStdout(file))
    warn(
      invocation.io,
      `${pathText(path)} is itself an object, and only that was fetched. For the files below it, name a destination that ends with /`,
    )
  const line = `OK ${escapeControls(file)}  (${sizeText(fetched.size)}, md5 ${fetched.md5})`
  return reportOutput(invocation, file, { ...path, ...fetched, file }, isStdout(file) ? [] : [line])
}

function look(path: string, stat: typeof lstatSync): Stats | undefined {
  try {
    return stat(path, { throwIfNoEntry: false })
  } catch (error) {
    throw unwritable(path, error)
  }
}

/**
 * Returns the path in `folder` that is named after the key's last part. Throws if that path could
 * lead out of the folder.
 */
function nameIn(folder: string, key: string): string {
  const name = key.slice(key.lastIndexOf('/') + 1)
  const hint = advice`Name the file: ${onCluster('files get BUCKET/KEY FILE')}`
  if (['', '.', '..'].includes(name))
    throw new UsageError(`the key ${JSON.stringify(key)} does not end with a file name`, hint)
  const file = `${folder.replace(/\/+$/, '')}/${name}`
  if (isStdout(file) || look(file, lstatSync)?.isSymbolicLink())
    throw new UsageError(`${file} is a symbolic link, which may lead out of the folder`, hint)
  return file
}
