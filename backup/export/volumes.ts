/** Plans the export of each volume as a plain folder. */
import { rmSync } from 'node:fs'
import { CommandError } from '../../base/command-error.ts'
import { isDiskFull } from '../../base/files/disk-full.ts'
import { isSystemError } from '../../base/files/system-error.ts'
import { type BaseRecord, decodeBase } from '../../protocol/volume-records.ts'
import { VOLUME_BUCKET_PREFIX, volumeBucketOf, volumeKeysOf } from '../../protocol/volumes.ts'
import { rebuild, unfold } from '../../volumes/plain-folder.ts'
import { decodeEntry, Outdated, requireFormat } from '../../volumes/store.ts'
import type { Part } from './part.ts'
import type { Spool } from './spool.ts'
import type { StoredFiles } from './stored-files.ts'

export type Volumes = ReadonlyMap<string, BaseRecord>

export function volumesIn(spool: Spool, files: StoredFiles): Volumes {
  const volumes = new Map<string, BaseRecord>()
  for (const { name: bucket } of files.buckets()) {
    if (!bucket.startsWith(VOLUME_BUCKET_PREFIX)) continue
    const name = bucket.slice(VOLUME_BUCKET_PREFIX.length)
    const value = spool.value('keys', volumeKeysOf(name).base)
    const base = value && decodeBase(value)
    if (base !== null) volumes.set(name, requireFormat(name, base))
  }
  return volumes
}

export function volumePart(
  spool: Spool,
  stored: StoredFiles,
  [name, base]: readonly [string, BaseRecord],
  signal: AbortSignal,
): Part {
  const bucket = volumeBucketOf(name)
  let size = 0
  for (const [, object] of stored.list(bucket)) size += object.size
  return {
    name: `volumes/${name}`,
    size,
    async write({ putFolder, advance, scratchPath }) {
      const read = async (file: string): Promise<Buffer> => {
        const bytes = await stored.find(bucket, file)
        if (bytes === null) throw new Outdated(`the file ${bucket}/${file} is missing`)
        advance(bytes.length)
        return bytes
      }
      const items = spool.items('keys', volumeKeysOf(name, base.generation).log)
      const image = { files: { bucket, read }, base, log: Array.from(items, decodeEntry) }
      const scratch = scratchPath()
      const root = scratchPath()
      try {
        await putFolder(root, await unfold(await rebuild(image, scratch, signal), root, signal))
      } catch (error) {
        const failure = error as Error
        if (failure instanceof CommandError || isDiskFull(failure) || signal.aborted) throw error
        // A damaged volume, or a disk that lacks links, must not end the rest of the export.
        throw new CommandError(isSystemError(failure) ? 'io' : 'bad-file', failure.message)
      } finally {
        rmSync(scratch, { recursive: true, force: true })
      }
    },
  }
}
