/** Lays a version's static assets out on disk for workerd's assets service. */
import { mkdir, rename, utimes, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { inParallel } from '../../../base/in-parallel.ts'
import { RaftError } from '../../../protocol/errors.ts'
import { manifestIn } from '../../bindings/asset-manifest.ts'
import type { LoadBlob } from '../../bindings/blob-cache.ts'
import { type BlobId, mayBeFile } from '../../store/blobs.ts'
import type { Assets } from '../../store/record.ts'
import { modifiedSecondsOf } from './asset-labels.ts'
import type { LateAssets } from './late-assets.ts'

/** A load holds its whole file in memory, so fewer large ones run at a time. */
const PARALLEL_LOADS = { small: 8, large: 2 }
const LARGE_BYTES_MIN = 2 ** 20
const BLOCK_BYTES = 4096

/** Returns how much of a disk the files will take. */
export async function assetBytesOf(assets: Assets | null, load: LoadBlob): Promise<number> {
  const files = assets ? Object.values(manifestIn(await load(assets.manifest)).files) : []
  return files.reduce((sum, { sizeBytes }) => sum + sizeBytes + BLOCK_BYTES, 0)
}

/**
 * Writes the files, and returns the service's settings as JSON. `late` takes those that cannot be
 * read now. Without it they are an error.
 */
export async function writeAssets(
  folder: string,
  assets: Assets,
  load: LoadBlob,
  late: LateAssets | null,
): Promise<string> {
  const { files, redirects, headers } = manifestIn(await load(assets.manifest))
  const write = async (
    name: string,
    blob: BlobId,
    bytes: Uint8Array,
    draft?: string,
  ): Promise<void> => {
    const path = join(folder, join('/', name))
    await mkdir(dirname(path), { recursive: true })
    await writeFile(draft ?? path, bytes)
    await utimes(draft ?? path, modifiedSecondsOf(blob), modifiedSecondsOf(blob))
    if (draft !== undefined) await rename(draft, path)
  }
  const writeOrDefer = ([name, blob]: [string, BlobId]): Promise<void> =>
    load(blob).then(
      (bytes) => write(name, blob, bytes),
      (error: Error) => {
        // If the node does not answer a read of keys, each further read would fail just as slowly,
        // so give up.
        if (late === null || (error instanceof RaftError && !mayBeFile(blob))) throw error
        // workerd is running by then and must not see half a file, so it is written under another
        // name first.
        late.add(name, error.message, async () =>
          write(name, blob, await load(blob), `${folder}.late`),
        )
      },
    )
  const all = Object.entries(files)
  const isLarge = ([, { sizeBytes }]: [string, BlobId]): boolean => sizeBytes >= LARGE_BYTES_MIN
  await mkdir(folder, { recursive: true })
  await inParallel(
    all.filter((one) => !isLarge(one)),
    PARALLEL_LOADS.small,
    writeOrDefer,
  )
  await inParallel(all.filter(isLarge), PARALLEL_LOADS.large, writeOrDefer)
  const headerLines = headers.flatMap(({ pattern, set, unset }) => [
    pattern,
    ...unset.map((name) => `  ! ${name}`),
    ...set.map(([name, value]) => `  ${name}: ${value}`),
  ])
  return JSON.stringify({
    html_handling: assets.htmlHandling,
    not_found_handling: assets.notFoundHandling,
    run_worker_first: assets.runWorkerFirst,
    redirects: redirects.map(({ pattern, to, status }) => `${pattern} ${to} ${status}`).join('\n'),
    headers: headerLines.join('\n'),
  })
}
