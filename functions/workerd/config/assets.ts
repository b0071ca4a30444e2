/** Lays a version's static assets out on disk for workerd's assets service. */
import { mkdir, utimes, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { manifestIn } from '../../bindings/asset-manifest.ts'
import type { BlobId } from '../../store/blobs.ts'
import type { Assets } from '../../store/record.ts'
import { modifiedSecondsOf } from './asset-labels.ts'

const PARALLEL_LOADS = 8
const BLOCK_BYTES = 4096

/** Returns how much of a disk the files will take. */
export async function assetBytesOf(
  assets: Assets | null,
  load: (id: BlobId) => Promise<Uint8Array>,
): Promise<number> {
  const files = assets ? Object.values(manifestIn(await load(assets.manifest)).files) : []
  return files.reduce((sum, { sizeBytes }) => sum + sizeBytes + BLOCK_BYTES, 0)
}

/** Writes the files, and returns the service's settings as JSON. */
export async function writeAssets(
  folder: string,
  assets: Assets,
  load: (id: BlobId) => Promise<Uint8Array>,
): Promise<string> {
  const { files, redirects, headers } = manifestIn(await load(assets.manifest))
  const waiting = Object.entries(files).values()
  const writeSome = async (): Promise<void> => {
    for (const [name, blob] of waiting) {
      const path = join(folder, join('/', name))
      await mkdir(dirname(path), { recursive: true })
      await writeFile(path, await load(blob))
      await utimes(path, modifiedSecondsOf(blob), modifiedSecondsOf(blob))
    }
  }
  await Promise.all(Array.from({ length: PARALLEL_LOADS }, writeSome))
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
