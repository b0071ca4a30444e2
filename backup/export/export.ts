/**
 * Exports everything as of one instant, in forms that need none of this project's code
 * (docs/guide/export.md).
 *
 *   step                                              if interrupted here, the next run
 *   1 copy the keys and the catalog to .unfinished/   begins anew, with a later instant
 *   2 write the parts, with chunks from the source    keeps the instant, and the finished parts
 *   3 write the manifest, and remove .unfinished/     is refused once .unfinished/ is gone
 *
 * A *part* is a file, a folder, or the files of one Durable Object (part.ts).
 */

import { setMaxListeners } from 'node:events'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { CommandError } from '../../base/command-error.ts'
import { isDiskFull } from '../../base/files/disk-full.ts'
import { isSystemError } from '../../base/files/system-error.ts'
import { inParallel } from '../../base/in-parallel.ts'
import { PARALLEL_CHUNKS } from '../../client/admin/cluster-calls.ts'
import { ASSETS_BUCKET, appPartAt } from '../../protocol/app-storage.ts'
import { APP_BUCKET_PREFIX } from '../../protocol/objects.ts'
import { volumeOfItem } from '../../protocol/volume-records.ts'
import { volumeBucketOf } from '../../protocol/volumes.ts'
import type { Exported } from '../calls/types.ts'
import type { Stage } from '../state-copy.ts'
import { isLasting } from '../user-keys.ts'
import { appBucketParts } from './app-bucket.ts'
import { type Apps, appParts, appsIn, storesApp } from './apps.ts'
import { ExportFolder } from './folder.ts'
import { earlierInstant, type Instant, newInstant, SPOOL_FILE, tokensAt } from './instant.ts'
import { encodeKeyLine, keyLineOf, Tally } from './key-lines.ts'
import { filePart, type Part } from './part.ts'
import type { Source } from './sources.ts'
import { Spool } from './spool.ts'
import { StoredFiles } from './stored-files.ts'
import { type Volumes, volumePart, volumesIn } from './volumes.ts'
import { PartWriter } from './writer.ts'

/**
 * While planning, yield to the event loop after this many parts, so that timers and signals run.
 */
const PARTS_PER_TURN = 1000

interface Exporting {
  readonly hasSecrets: boolean
  readonly signal: AbortSignal
  readonly stage: Stage
}

interface Found {
  readonly spool: Spool
  readonly files: StoredFiles
  readonly apps: Apps
  readonly volumes: Volumes
}

export async function exportAll(
  source: Source,
  path: string,
  options: Exporting,
): Promise<Exported> {
  const { hasSecrets, signal, stage } = options
  // Turn off the listener limit, because each request in flight listens to the signal.
  setMaxListeners(0, signal)
  let folder: ExportFolder | undefined
  let isWhole = false
  try {
    const opened = new ExportFolder(path, signal)
    folder = opened
    const earlier = await earlierInstant(opened, source, hasSecrets)
    const instant = earlier ?? (await newInstant(opened, source, hasSecrets, stage))
    const { id, clusterId, index, atMs, backup } = instant
    const written = await source.holding(id, () => writeAll(source, opened, instant, options))
    isWhole = written.problems.length === 0
    if (isWhole) await source.release(id)
    return { clusterId, index, atMs, backup, isResumed: earlier !== null, ...written }
  } catch (error) {
    signal.throwIfAborted()
    throw explained(error as NodeJS.ErrnoException, path)
  } finally {
    folder?.close({ isWhole })
  }
}

async function writeAll(
  source: Source,
  folder: ExportFolder,
  instant: Instant,
  { hasSecrets, signal, stage }: Exporting,
): Promise<Omit<Exported, keyof Instant | 'isResumed'>> {
  const spool = new Spool(join(folder.root, SPOOL_FILE))
  try {
    const apps = appsIn(spool, await tokensAt(instant, source))
    const files = new StoredFiles(spool, source)
    const volumes = volumesIn(spool, files)
    const parts = await planOf({ spool, files, apps, volumes }, instant, signal)
    const writer = new PartWriter(folder)
    await writer.open()
    let total = 0
    let count = 0
    for (const { name, size } of parts()) {
      writer.names.reserveFolders(name)
      total += size
      if (++count % PARTS_PER_TURN === 0) await setImmediate(null, { signal })
    }
    await stage('exporting', total, (advance) =>
      inParallel(parts(), PARALLEL_CHUNKS, (part) => writer.write(part, advance)),
    )
    const { clusterId, index, backup } = instant
    await writer.finish({
      format: 'raft-p2p-export',
      version: 1,
      clusterId,
      index,
      backup,
      hasSecrets,
      at: new Date(instant.atMs).toISOString(),
      apps: [...apps.keys()],
      ...(volumes.size > 0 && { volumes: [...volumes.keys()] }),
      buckets: files.buckets(),
    })
    const secrets = [...apps.values()].flatMap((one) => Object.keys(one?.secrets ?? {}))
    return {
      ...writer.counts,
      omittedSecrets: hasSecrets ? 0 : secrets.length,
      problems: writer.problems,
    }
  } finally {
    spool.close()
  }
}

/**
 * Lists the parts to export. Volumes and databases come first, because the cluster deletes their
 * old chunks soonest if the hold that protects them (sources.ts) expires.
 */
async function planOf(
  { spool, files, apps, volumes }: Found,
  { hasSecrets, logTimeMs }: Instant,
  signal: AbortSignal,
): Promise<() => Iterable<Part>> {
  const buckets = files.buckets().map(({ name }) => name)
  const ofVolumes = [...volumes.keys()].map(volumeBucketOf)
  const volumeParts = Array.from(volumes, (one) => volumePart(spool, files, one, signal))
  const groups: (() => Iterable<Part>)[] = [() => volumeParts]
  for (const bucket of buckets)
    if (bucket.startsWith(APP_BUCKET_PREFIX)) groups.push(await appBucketParts(files, bucket, apps))
  for (const app of apps) {
    const parts = await appParts(spool, files, app, hasSecrets)
    groups.push(() => parts)
  }
  return function* () {
    for (const group of groups) yield* group()
    yield filePart('keys.jsonl', () => keyLines({ spool, apps, volumes }, logTimeMs))
    for (const bucket of buckets.filter((one) => !one.startsWith(APP_BUCKET_PREFIX))) {
      const isVolume = ofVolumes.includes(bucket)
      if (bucket !== ASSETS_BUCKET && !isVolume) yield filePart(`buckets/${bucket}/`, () => [])
      // Skip the assets of an exported app. Those of its current version are written to its folder.
      for (const [key, object] of files.list(bucket)) {
        const part = appPartAt(bucket, key)
        if (
          part === 'volume'
            ? isVolume
            : part === 'assets' && apps.get(key.split('/', 1)[0] as string)
        )
          continue
        yield files.partOf(`buckets/${bucket}/${key}`, object)
      }
    }
  }
}

function* keyLines(
  { spool, apps, volumes }: Omit<Found, 'files'>,
  logTimeMs: number,
): Generator<string> {
  const tally = new Tally()
  yield `${encodeKeyLine({ kind: 'header' })}\n`
  for (const item of spool.items('keys', '')) {
    if (!isLasting(item) || storesApp(apps, item.key) || volumes.has(volumeOfItem(item) ?? ''))
      continue
    const line = keyLineOf(item, logTimeMs)
    tally.add(line)
    yield `${encodeKeyLine(line)}\n`
  }
  yield `${encodeKeyLine({ kind: 'trailer', ...tally.finish() })}\n`
}

function explained(error: NodeJS.ErrnoException, path: string): Error {
  if (!isSystemError(error)) return error
  if (isDiskFull(error))
    return new CommandError(
      'disk-full',
      `the export is not finished, because the disk of ${path} is full`,
      'Make room, or move the folder to a larger disk. Then repeat the export, which resumes',
    )
  return new CommandError(
    'unwritable',
    `${path} cannot be written: ${error.message}`,
    error.code === 'ENOENT'
      ? 'Check that its disk is mounted, and that no other export uses it'
      : null,
  )
}
