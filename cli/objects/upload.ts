/**
 * Uploads in pieces. The object is replaced only when the node has all of them, with the right MD5.
 */
import { createHash } from 'node:crypto'
import type { Client } from '../../client/client.ts'
import type { FileInfo } from '../../protocol/objects.ts'
import type { Advance } from '../output/progress.ts'
import type { ObjectPath } from './paths.ts'
import { ask } from './requests.ts'
import { withAttempts } from './transfer.ts'
import type { Source } from './upload-source.ts'

interface Upload extends ObjectPath {
  readonly source: Source
  readonly mediaType: string
  readonly stallMs: number
  /** It is called last, and prevents the change by throwing. */
  readonly confirm?: () => Promise<void>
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
