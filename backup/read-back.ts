/**
 * Reads a rotating share of a target's files back, and replaces each damaged one from its other
 * copy or from the cluster. A backup run sends only what the target lacks, so nothing else would
 * notice corrupted bytes in a chunk.
 */
import { basename } from 'node:path'
import { inParallel } from '../base/in-parallel.ts'
import { isPassing, PARALLEL_CHUNKS, reachableChunk } from '../client/admin/cluster-calls.ts'
import type { Client } from '../client/client.ts'
import { encodeExtents } from '../node/state/catalog/records.ts'
import { isChunkName } from '../protocol/object-names.ts'
import { nullIfDamaged } from './damage.ts'
import { type Listing, otherCopyOf, ownerOf, PATHS, type Repository } from './repository.ts'
import { pacer } from './run.ts'
import { DAMAGED_LISTED_MAX, type ReadBack } from './schedule.ts'

/** All files are read once in this time, unless runs are so rare that `SHARE_MAX` applies. */
const ROUND_MS = 30 * 86_400_000
const SHARE_MAX = 1 / 4
/**
 * The minimum that a run reads: `bytes`, or what the rate limit allows in `seconds` if that is
 * less.
 */
const LEAST = { bytes: 32 * 1024 * 1024, seconds: 5 }

interface Reading {
  readonly before: ReadBack | undefined
  readonly listing?: Listing | undefined
  /** Skips the files of the state, for a run that has just read those itself. */
  readonly readsOnlyChunks?: boolean
  readonly bytesPerSecond: number | undefined
  readonly signal: AbortSignal
}

/**
 * `unreadable` is the first error of a file that cannot be read although it was just replaced.
 * `isListingStale` tells that a file of the given listing has vanished.
 */
export async function readBack(
  client: Client,
  repository: Repository,
  reading: Reading,
): Promise<ReadBack & { unreadable: Error | undefined; isListingStale: boolean }> {
  const { before, bytesPerSecond, signal } = reading
  const files = await repository.filesAfter(reading.listing)
  let present: ReturnType<Repository['files']> | undefined
  const share = shareOf(files, reading)
  const pace = pacer(bytesPerSecond)
  const damaged = new Set(before?.damaged.filter((path) => files.has(path)))
  let unreadable: Error | undefined
  let isListingStale = false
  await inParallel(new Set([...damaged, ...share]), PARALLEL_CHUNKS, async (path) => {
    await pace(files.get(path) ?? 0, signal)
    const damage = await repository.damageOf(path)
    if (damage === null) return void damaged.delete(path)
    // If a file was unreadable even after it was rewritten, the cause is access, such as S3 keys
    // that may only write. Rewriting more files would not help.
    if (unreadable && damage.fault === 'unreadable') return
    // A prune may have removed the file since the run has listed it.
    present ??= reading.listing ? repository.files() : Promise.resolve(files)
    if (!(await present).has(path)) {
      isListingStale = true
      return void damaged.delete(path)
    }
    const isReplaced = await replaceFile(client, repository, path, signal).catch((error: Error) => {
      if (signal.aborted || isPassing(error)) throw error
    })
    const left = isReplaced ? await repository.damageOf(path) : damage
    if (isReplaced && left?.fault === 'unreadable') unreadable ??= left
    else if (left !== null) damaged.add(path)
    else damaged.delete(path)
  })
  return {
    after: share.at(-1) ?? '',
    atMs: Date.now(),
    damaged: [...damaged].slice(0, DAMAGED_LISTED_MAX),
    unreadable,
    isListingStale,
  }
}

/**
 * Chooses the files to read. It continues after the last path of the previous run, and wraps around
 * at the end.
 */
function shareOf(files: ReadonlyMap<string, number>, reading: Reading): string[] {
  const { before, bytesPerSecond = Infinity, readsOnlyChunks } = reading
  const { after = '', atMs = Date.now() } = before ?? {}
  const paths = [...files.keys()]
    .filter(
      (path) =>
        path.length < 200 &&
        (otherCopyOf(path) === null ? isChunkName(basename(path)) : !readsOnlyChunks),
    )
    .sort()
  const totalBytes = paths.reduce((sum, path) => sum + (files.get(path) ?? 0), 0)
  let leftBytes = Math.max(
    Math.min(LEAST.bytes, LEAST.seconds * bytesPerSecond),
    totalBytes * Math.min(SHARE_MAX, Math.abs(Date.now() - atMs) / ROUND_MS),
  )
  const share: string[] = []
  for (const path of [
    ...paths.filter((one) => one > after),
    ...paths.filter((one) => one <= after),
  ]) {
    if (leftBytes <= 0) break
    leftBytes -= files.get(path) ?? 0
    share.push(path)
  }
  return share
}

/** Rewrites a damaged file. Returns false, or throws, if its content is not available anywhere. */
export async function replaceFile(
  client: Client,
  repository: Repository,
  path: string,
  signal: AbortSignal,
): Promise<boolean> {
  const content = await contentOf(client, repository, path, signal)
  if (content !== null) await repository.write(path, content)
  return content !== null
}

/**
 * Gets a file's content from the cluster, from its other copy, or by deriving it from the state.
 * Returns null, or throws, if none of these works.
 */
async function contentOf(
  client: Client,
  repository: Repository,
  path: string,
  signal: AbortSignal,
): Promise<Uint8Array | null> {
  if (path === PATHS.chunk(basename(path))) return reachableChunk(client, basename(path), signal)
  const name = `${ownerOf(path)}`
  const content = await repository.read(path).catch(nullIfDamaged)
  if (content !== null || !path.startsWith(PATHS.blobs(name))) return content
  return encodeExtents(await repository.stateOf(await repository.backup(name)).blobs())
}
