/**
 * Removes old backups, and then the files that no remaining backup names.
 *
 * A backup consists of a *manifest*, which is written last, a *state* (its snapshot), and chunks.
 * Each file but a chunk has a *second copy* (repository.ts).
 */
import { CommandError } from '../base/command-error.ts'
import { inParallel } from '../base/in-parallel.ts'
import type { Tier } from '../base/retention.ts'
import { isBackingUp, PARALLEL_CHUNKS, usedBlobs } from '../client/admin/cluster-calls.ts'
import type { Client } from '../client/client.ts'
import type { Extent } from '../node/state/catalog/records.ts'
import type { Segment } from '../objects/segments/segment-index.ts'
import { nullIfDamaged } from './damage.ts'
import type { Turn } from './exclusive.ts'
import {
  absentChunks,
  copiesOf,
  hasState,
  type Listing,
  namesWithState,
  ownerOf,
  PATHS,
  type Repository,
  type StoredBackup,
} from './repository.ts'
import { type Dated, keptBackups } from './retention.ts'
import { UNKNOWN_SIZE } from './target.ts'

export interface PrunePlan {
  readonly removed: readonly StoredBackup[]
  /**
   * The paths of all manifests on the target, and of their second copies. The backups of earlier
   * versions have no second copy.
   */
  readonly manifests: ReadonlySet<string>
  /** The other files to remove, with their sizes. */
  readonly unused: readonly (readonly [path: string, size: number])[]
}

export interface Pruned {
  readonly removed: readonly number[]
  readonly freedBytes: number
  /** The size of the deleted files that a versioned bucket still stores. */
  readonly versionedBytes: number
}

interface Planning {
  /**
   * Whether the target's lock is held. Without it, only the state files of the removed backups are
   * deleted, and only those that no other backup shares.
   */
  readonly isAlone: boolean
  /**
   * Used to ask which files a running backup may still need. Required if the plan is to be
   * executed.
   */
  readonly client?: Client
  /**
   * On a full target, a recent backup stays only if it is the last of its period in the retention,
   * such as the last of its day (retention.ts).
   */
  readonly isFull?: boolean
  /** The paths of files that were found damaged earlier. Each is checked again. */
  readonly damaged?: readonly string[] | undefined
  /** A backup that will be made before the prune. */
  readonly next?: Dated
  /** The listing that the preceding backup run has made, which saves listing the target again. */
  readonly listing?: Listing | undefined
  /** If given, only the backups with these names may be removed. */
  readonly only?: readonly string[]
}

/**
 * Decides what to remove. It fails unless it can read which files each remaining backup needs.
 *
 * An incomplete backup never takes the place of a complete one in the retention. Nor does a backup
 * of a restored cluster take the place of the last one from before the restore. A backup with a
 * damaged manifest has no known time, and is kept.
 */
export async function planPrune(
  opened: Repository,
  tiers: readonly Tier[],
  planning: Planning,
): Promise<PrunePlan> {
  const { isAlone, client, isFull = false, damaged = [], next, only } = planning
  const repository = opened.forPrune()
  // List the files before the backups. Otherwise the files of a backup that finishes in between
  // would look unused.
  const files = await repository.filesAfter(isAlone ? planning.listing : undefined)
  for (const [path, size] of files)
    if (size === UNKNOWN_SIZE) throw new CommandError('io', `the size of ${path} cannot be read`)
  // An unreadable file may be intact. So its backup is kept, but does not count as a reason to
  // remove another.
  const doubtful = new Set<string | undefined>()
  for (const path of damaged.filter((one) => files.has(one))) {
    const fault = (await repository.damageOf(path))?.fault
    if (fault === 'damaged') files.set(path, 0)
    if (fault === 'unreadable') doubtful.add(ownerOf(path))
  }
  const readable: StoredBackup[] = []
  const names = await repository.names()
  const all = await repository.backups(names)
  const keptOf = (some: readonly Dated[]): Set<Dated> =>
    keptBackups(next ? [...some, next] : some, tiers, { isFull })
  const kept = keptOf(all)
  const whole = [] as StoredBackup[]
  const needed = new Set<string>()
  const need = (name: string, segments: readonly Segment[], blobs: readonly Extent[]): void => {
    needed.add(name)
    for (const { id } of segments) needed.add(id)
    for (const { blob } of blobs) needed.add(blob)
  }
  const begun = namesWithState(files.keys())
  const remnants = [] as StoredBackup[]
  const known = new Map<string, Uint8Array>()
  const stored = new Map<string, boolean>()
  const hasChunks = (extent: Extent): boolean => {
    if (!stored.has(extent.blob))
      stored.set(extent.blob, absentChunks(files, [extent]).length === 0)
    return stored.get(extent.blob) === true
  }
  for (const backup of all) {
    const segments = await repository.segmentsOf(backup).catch(nullIfDamaged)
    const blobs = await repository.blobsOf(backup, known).catch(nullIfDamaged)
    const isStored = segments !== null && hasState(files, backup, segments)
    // Detect the remnants of a pruned backup. A delayed write can leave a manifest without a state,
    // and an interrupted prune of an earlier version leaves only the manifest's second copy. A
    // remnant is removed as soon as a complete backup follows it.
    if (!isStored && !(begun.has(backup.name) && files.has(PATHS.manifest(backup.name))))
      remnants.push(backup)
    if (segments === null || blobs === null) continue
    if (kept.has(backup) && !remnants.includes(backup)) need(backup.name, segments, blobs)
    if (!isStored || !blobs.every(hasChunks)) continue
    whole.push(backup)
    if (!blobs.some(({ blob }) => doubtful.has(blob))) readable.push(backup)
    for (const one of remnants.splice(0)) kept.delete(one)
  }
  for (const one of [...keptOf(whole), ...keptOf(readable)]) kept.add(one)
  const removed = all.filter((one) => !kept.has(one) && (only?.includes(one.name) ?? true))
  const gone = new Set(removed.map(({ name }) => name))
  for (const name of names) {
    if (gone.has(name) || needed.has(name)) continue
    const isSegmented = copiesOf(PATHS.index(name)).some((path) => files.has(path))
    const backup = all.find((one) => one.name === name) ?? { name, isSegmented }
    const listed = isAlone ? await repository.blobsOf(backup).catch(nullIfDamaged) : []
    const blobs = listed ?? (await repository.stateOf(await repository.backup(name)).blobs())
    need(name, await repository.segmentsOf(backup), blobs)
  }
  for (const backup of removed)
    for (const { id } of (await repository.segmentsOf(backup).catch(nullIfDamaged)) ?? [])
      if (!needed.has(id)) gone.add(id)
  const isUnused = (path: string, owner: string): boolean =>
    isAlone ? !needed.has(owner) || path.endsWith('.tmp') : gone.has(owner)
  const ofBackups = new Set(names.flatMap((name) => copiesOf(PATHS.manifest(name))))
  const unused = [...files].filter(([path]) => {
    const owner = ownerOf(path)
    return owner !== undefined && !ofBackups.has(path) && isUnused(path, owner)
  })
  const manifests = new Set([...ofBackups].filter((path) => files.has(path)))
  if (client === undefined || !isAlone) return { removed, manifests, unused }
  const spared = await sparedFiles(
    client,
    unused.map(([path]) => path),
    gone,
  )
  // Plan again if a new backup has appeared. A run without the lock may have finished after the
  // listing, but before the cluster was asked for running backups.
  if ((await repository.names()).some((name) => !names.includes(name)))
    return planPrune(repository, tiers, planning)
  return { removed, manifests, unused: unused.filter(([path]) => !spared.has(path)) }
}

/**
 * Returns the files that must not be deleted although no backup names them. A target has no
 * fencing, so a delete request may take effect at any later time. A prune therefore never deletes a
 * file that a run may rely on (rule 67): a chunk that the cluster still has, and, while a run is in
 * progress, the states and segments that belong to no backup yet.
 */
async function sparedFiles(
  client: Client,
  paths: readonly string[],
  gone: ReadonlySet<string>,
): Promise<Set<string>> {
  const isChunk = (path: string): boolean => path.startsWith('chunks/') && !path.endsWith('.tmp')
  const blobs = new Set(paths.filter(isChunk).map((path) => `${ownerOf(path)}`))
  const used = await usedBlobs(client, [...blobs])
  const isRunning = await isBackingUp(client)
  return new Set(
    paths.filter((path) =>
      isChunk(path) ? used.has(`${ownerOf(path)}`) : isRunning && !gone.has(`${ownerOf(path)}`),
    ),
  )
}

/**
 * Executes a plan, which must have been made under the target's lock (`exclusively`), without
 * releasing it in between.
 */
export async function prune(
  { target }: Repository,
  { removed, manifests, unused }: PrunePlan,
  { signal }: Pick<Turn, 'signal'>,
): Promise<Pruned> {
  const pruned = { removed: removed.map(({ id }) => id), freedBytes: 0, versionedBytes: 0 }
  const gone: number[] = []
  const withdraw = async ({ name, id }: StoredBackup): Promise<void> => {
    for (const path of copiesOf(PATHS.manifest(name)))
      if (manifests.has(path) || path === PATHS.manifest(name)) await target.remove(path, signal)
    gone.push(id)
  }
  try {
    await inParallel(removed, PARALLEL_CHUNKS, withdraw)
    await inParallel(unused, PARALLEL_CHUNKS, async ([path, size]) => {
      const isFreed = await target.remove(path, signal)
      pruned[isFreed ? 'freedBytes' : 'versionedBytes'] += size
    })
  } catch (error) {
    if (gone.length === 0) throw error
    const { code, message, hint } = error as CommandError
    throw new CommandError(
      code,
      `the prune has stopped after it removed backup ${gone.join(', ')}: ${message}`,
      hint,
    )
  }
  return pruned
}
