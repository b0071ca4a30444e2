/**
 * `files put`: uploads a file or stdin in pieces. The object is replaced only when the node has all
 * of them, with the right MD5.
 */
import { createHash } from 'node:crypto'
import { basename, extname } from 'node:path'
import { lookup } from 'mime-types'
import type { Client } from '../../client/client.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import type { FileInfo } from '../../protocol/objects.ts'
import { isMediaType } from '../../protocol/protocol.ts'
import { type Invocation, type Run, report, textFlag, UsageError } from '../command.ts'
import { type Advance, withProgress } from '../output/progress.ts'
import { isFolder, type ObjectPath, pathOf, pathText } from './paths.ts'
import { ask, withFiles } from './requests.ts'
import { stallMsOf, withAttempts } from './transfer.ts'
import { openSource, type Source } from './upload-source.ts'

interface Upload extends ObjectPath {
  readonly source: Source
  readonly mediaType: string
  readonly stallMs: number
  /** It is called last, and prevents the change by throwing. */
  readonly confirm?: () => Promise<void>
}

export const put: Run = async (invocation) => {
  const [file = '', target] = invocation.args
  const given = pathOf(target)
  const source = await openSource(invocation.io, file)
  if (isFolder(given) && !source.isFile) {
    throw new UsageError(
      `${source.name} has no file name, so the path must be BUCKET/KEY, but ${pathText(given)} is a folder`,
    )
  }
  const path = isFolder(given) ? { ...given, key: given.key + basename(file) } : given
  const mediaType = mediaTypeOf(invocation, path.key)
  const upload = { ...path, source, mediaType, stallMs: stallMsOf(invocation) }
  const task = { label: 'uploading', unit: 'bytes', total: source.size } as const
  const stored = await withFiles(invocation, 'write', (client) =>
    withProgress(invocation, task, (advance) => send(client, upload, advance)),
  )
  return report(invocation, { ...path, ...stored }, [
    `OK ${pathText(path)}  (${sizeText(stored.size)}, md5 ${stored.etag})`,
  ])
}

function mediaTypeOf(invocation: Invocation, key: string): string {
  const type = textFlag(invocation, 'type')
  if (type === null) return lookup(extname(key)) || ''
  if (isMediaType(type)) return type
  throw new UsageError(`--type takes a media type such as text/plain, not ${JSON.stringify(type)}`)
}

/** If the node is lost, a regular file is sent again from its start. */
export function send(client: Client, upload: Upload, advance: Advance): Promise<FileInfo> {
  const { bucket, key, mediaType, source, stallMs } = upload
  let [taken, hasBegun] = [0, false]
  const mayRepeat = (): boolean => source.isFile && hasBegun
  return withAttempts(client, { stallMs, mayRepeat }, async (pipeline) => {
    advance(-taken)
    ;[taken, hasBegun] = [0, false]
    const { size, pieces } = await source.read()
    await ask(client, 'create', { bucket, key, size, mediaType })
    hasBegun = true
    const md5 = createHash('md5')
    const lengths: number[] = []
    const receive = async (): Promise<void> => {
      await pipeline.receive()
      const length = lengths.shift() ?? 0
      taken += length
      advance(length)
    }
    for await (const piece of pieces) {
      md5.update(piece)
      lengths.push(piece.length)
      pipeline.send('write', piece)
      if (pipeline.isFull) await receive()
    }
    while (pipeline.length > 0) await receive()
    await upload.confirm?.()
    return pipeline.commit(md5.digest('hex'))
  })
}
