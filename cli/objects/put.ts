/** `files put`: stores a file, stdin or a folder. */
import { stat } from 'node:fs/promises'
import { basename } from 'node:path'
import { mediaTypeOfName } from '../../base/media-types.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { pastable } from '../../options/data-flag.ts'
import type { ObjectPath } from '../../options/object-paths.ts'
import { isMediaType } from '../../protocol/protocol.ts'
import {
  CommandError,
  EXIT,
  failureOf,
  type Invocation,
  type Run,
  report,
  switchFlag,
  textFlag,
  UsageError,
} from '../command.ts'
import { reportsDryRun } from '../output/confirm.ts'
import { withProgress } from '../output/progress.ts'
import { folderCopyOf } from './folders/copy-all.ts'
import { exclusionOf, refuseFolderFlags } from './folders/exclusions.ts'
import { putFolder } from './folders/put-folder.ts'
import { asFolder, isFolder, pathOf, pathText } from './paths.ts'
import { ask, withFiles } from './requests.ts'
import { send, stallMsOf } from './transfer.ts'
import { openSource, type Source } from './upload-source.ts'

export const put: Run = (invocation) =>
  store(invocation).catch((error) => {
    // Add the bucket's name. The node's message lacks it, because S3 clients get the same message.
    const { code, message } = failureOf(error)
    if (code !== 'not-found' || !message.includes('the bucket does not exist')) throw error
    const { bucket } = pathOf(invocation.args[1])
    const hint = advice`Create it with: ${onCluster(`bucket create ${pastable(bucket)}`)}`
    throw new CommandError(code, `the bucket ${bucket} does not exist`, hint)
  })

async function store(invocation: Invocation): Promise<number> {
  const [file = '', destination] = invocation.args
  const given = pathOf(destination)
  if (file !== '-' && (await stat(file).catch(() => null))?.isDirectory()) {
    if (textFlag(invocation, 'type') !== null)
      throw new UsageError(`--type is for one file, but ${file} is a folder`)
    const copy = {
      invocation,
      prefix: asFolder(given),
      folder: file,
      excludes: exclusionOf(invocation, file),
    }
    return withFiles(invocation, 'write', (client, _, target) =>
      putFolder(folderCopyOf({ ...copy, client, target })),
    )
  }
  const source = await openSource(invocation.io, file)
  return putOne(invocation, given, file, source).finally(source.close)
}

async function putOne(
  invocation: Invocation,
  given: ObjectPath,
  file: string,
  source: Source,
): Promise<number> {
  refuseFolderFlags(invocation, `${source.name} is one file`)
  if (isFolder(given) && !source.isRepeatable) {
    throw new UsageError(
      `${source.name} has no file name, so the path must be BUCKET/KEY, but ${pathText(given)} is a folder`,
    )
  }
  const path = isFolder(given) ? { ...given, key: given.key + basename(file) } : given
  const mediaType = mediaTypeOf(invocation, path.key)
  if (switchFlag(invocation, 'dry-run')) return planOne(invocation, path, source)
  const upload = { ...path, source, mediaType, stallMs: stallMsOf(invocation) }
  const task = { label: 'uploading', unit: 'bytes', total: source.size } as const
  const stored = await withFiles(invocation, 'write', (client) =>
    withProgress(invocation, task, (advance) => send(client, upload, advance)),
  )
  return report(invocation, { ...path, ...stored }, [
    `OK ${pathText(path)}  (${sizeText(stored.size)}, md5 ${stored.etag})`,
  ])
}

async function planOne(invocation: Invocation, path: ObjectPath, source: Source): Promise<number> {
  const query = { bucket: path.bucket, prefix: path.key, delimiter: '/', after: '' }
  const { files } = await withFiles(invocation, 'write', (client) =>
    ask(client, 'files.list', query),
  )
  const replaces = files[0]?.key === path.key
  const what = [
    `This stores ${source.name} as ${pathText(path)}${replaces ? ', in place of the object there' : ''}`,
  ]
  reportsDryRun(invocation, { what, value: { ...path, size: source.size, replaces } })
  return EXIT.ok
}

function mediaTypeOf(invocation: Invocation, key: string): string {
  const type = textFlag(invocation, 'type')
  if (type === null) return mediaTypeOfName(key) ?? ''
  if (isMediaType(type)) return type
  throw new UsageError(`--type takes a media type such as text/plain, not ${JSON.stringify(type)}`)
}
