/** Compares a local file with an object, without fetching the object. */
import { createHash } from 'node:crypto'
import { createReadStream, statSync } from 'node:fs'
import type { Client } from '../../../client/client.ts'
import type { FileInfo } from '../../../protocol/objects.ts'
import { ask } from '../requests.ts'

export async function hasSameContent(
  client: Client,
  file: string,
  bucket: string,
  { key, size, etag }: FileInfo,
): Promise<boolean> {
  if (statSync(file).size !== size) return false
  if (!etag.includes('-')) return (await md5Of(file, 0, size)).toString('hex') === etag
  // A multipart ETag is the MD5 of the parts' MD5s. If the node names no parts, nothing matches.
  const { partSizes = [] } = await ask(client, 'files.where', { bucket, key })
  const hash = createHash('md5')
  let start = 0
  for (const length of partSizes) {
    hash.update(await md5Of(file, start, length))
    start += length
  }
  return `${hash.digest('hex')}-${partSizes.length}` === etag
}

async function md5Of(file: string, start: number, length: number): Promise<Buffer> {
  const hash = createHash('md5')
  if (length > 0)
    for await (const bytes of createReadStream(file, { start, end: start + length - 1 }))
      hash.update(bytes)
  return hash.digest()
}
