/** Sends the data of a backup's objects to the cluster. */

import { failureOf } from '../../base/command-error.ts'
import { inParallel } from '../../base/in-parallel.ts'
import { Semaphore } from '../../base/semaphore.ts'
import { PARALLEL_CHUNKS, persistently, SLOW } from '../../client/admin/cluster-calls.ts'
import { askFiles } from '../../client/file-requests.ts'
import { sourceOf } from '../../client/files/sources.ts'
import { upload } from '../../client/files/upload.ts'
import { decodeObject } from '../../node/state/catalog/catalog.ts'
import { chunksOfExtent } from '../../node/state/catalog/records.ts'
import type { Pass } from './differences.ts'

export interface OldFile {
  /** The key that the object gets. */
  readonly key: string
  /** Its row in the backup's catalog. */
  readonly row: Uint8Array
  /** The version that it replaces. */
  readonly version: number
}

/**
 * Uploads the files, and returns those that were refused because their version has changed. A dry
 * run only reads the data. A file with a damaged chunk is recorded, and the others go on.
 */
export async function uploadAll(
  { client, tally, planned, isMissingOnly, signal }: Pass,
  bucket: string,
  files: readonly OldFile[],
  readChunk: (name: string) => Promise<Uint8Array>,
): Promise<OldFile[]> {
  // A connection carries one upload at a time. Meanwhile the next files' first chunks are read.
  const connection = new Semaphore(1)
  const restore = async ({ key, row, version }: OldFile): Promise<void> => {
    const [first = '', ...rest] = chunksOf(row)
    const head = await readChunk(first)
    async function* chunks(): AsyncGenerator<Uint8Array> {
      yield head
      for (const name of rest) yield await readChunk(name)
    }
    const request = { bucket, key, isMissingOnly, version }
    // The request is conditional on the version, so even the commit is safe to repeat, and
    // `persistently` can retry the whole upload.
    const send = (): Promise<unknown> =>
      upload(client, {
        source: sourceOf(chunks()),
        begin: () => askFiles(client, 'importFile', request, { body: row }),
        stallMs: SLOW.timeoutMs,
        signal,
      }).catch((error) => Promise.reject(signal?.reason ?? error))
    if (planned === null) for (const name of rest) await readChunk(name)
    else await connection.run(() => persistently(send, { signal }))
  }
  const refused: OldFile[] = []
  await inParallel(files, PARALLEL_CHUNKS, (file) =>
    restore(file).catch((error) => {
      const { code } = failureOf(error)
      if (code === 'bad-file') tally.damaged.push(`${bucket}/${file.key}`)
      else if (code === 'compare-failed') refused.push(file)
      else tally.defer(error)
    }),
  )
  return refused
}

export function chunksOf(row: Uint8Array): string[] {
  return decodeObject(row).extents.flatMap((one) => chunksOfExtent(one).map(({ name }) => name))
}
