/** Removes old backups, and then the files that no remaining backup names. */
import { CommandError } from '../../base/command-error.ts'
import { inParallel } from '../../base/in-parallel.ts'
import { retained, type Tier } from '../../base/retention.ts'
import type { Extent } from '../../objects/catalog/records.ts'
import type { Segment } from '../../objects/segments/segment-index.ts'
import { PARALLEL_CHUNKS } from './cluster-calls.ts'
import type { Turn } from './exclusive.ts'
import {
  absentChunks,
  hasState,
  nullIfDamaged,
  ownerOf,
  PATHS,
  type Repository,
  type StoredBackup,
} from './repository.ts'

export interface PrunePlan {
  readonly removed: readonly StoredBackup[]
  /** The other files to remove, with their sizes. */
  readonly unused: readonly (readonly [path: string, size: number])[]
}

export interface Pruned {
  readonly removed: readonly number[]
  readonly freedBytes: number
  /** The size of the deleted files that a versioned bucket still stores. */
  readonly versionedBytes: number
}

type Dated = Pick<StoredBackup, 'atMs' | 'clusterId'>

interface Planning {
  /**
   * Without the lock, only the states of the removed backups go, as far as no other shares them.
   */
  readonly isAlone: boolean
  /** The paths of files that are known to be damaged. */
  readonly damaged?: readonly string[] | undefined
  /** A backup that will be made before the prune. */
  readonly next?: Dated
  /** If given, only the backups of these names may go. */
  readonly only?: readonly string[]
}

/**
 * It fails unless it can read what every remaining backup names. A backup that lacks files never
 * displaces a whole one, nor does that of a restored cluster displace the last one from before the
 * restore. One whose manifest is damaged has no known time, and stays.
 */
export async function planPrune(
  repository: Repository,
  tiers: readonly Tier[],
  { isAlone, damaged = [], next, only }: Planning,
): Promise<PrunePlan> {
  // The files are listed first, so that none is newer than the list of backups.
  const files = await repository.files()
  for (const path of damaged) if (files.has(path)) files.set(path, 0)
  const names = await repository.names()
  const all = await repository.backups(names)
  const keptOf = (some: readonly Dated[]): Set<Dated> =>
    retained(
      next ? [...some, next] : some,
      tiers,
      ({ atMs }) => atMs,
      ({ clusterId }) => clusterId,
    )
  const [kept, whole, needed] = [keptOf(all), [] as StoredBackup[], new Set<string>()]
  const need = (name: string, segments: readonly Segment[], blobs: readonly Extent[]): void => {
    needed.add(name)
    for (const { id } of segments) needed.add(id)
    for (const { blob } of blobs) needed.add(blob)
  }
  for (const backup of all) {
    const segments = await repository.segmentsOf(backup).catch(nullIfDamaged)
    const blobs = await repository.blobsOf(backup).catch(nullIfDamaged)
    if (segments === null || blobs === null) continue
    if (kept.has(backup)) need(backup.name, segments, blobs)
    if (hasState(files, backup, segments) && absentChunks(files, blobs).length === 0)
      whole.push(backup)
  }
  for (const one of keptOf(whole)) kept.add(one)
  const removed = all.filter((one) => !kept.has(one) && (only?.includes(one.name) ?? true))
  const gone = new Set(removed.map(({ name }) => name))
  for (const name of names) {
    if (gone.has(name) || needed.has(name)) continue
    const isSegmented = PATHS.indexes(name).some((path) => files.has(path))
    const backup = all.find((one) => one.name === name) ?? { name, isSegmented }
    const listed = isAlone ? await repository.blobsOf(backup).catch(nullIfDamaged) : []
    const blobs = listed ?? (await repository.stateOf(await repository.backup(name)).blobs())
    need(name, await repository.segmentsOf(backup), blobs)
  }
  for (const backup of isAlone ? [] : removed)
    for (const { id } of (await repository.segmentsOf(backup).catch(nullIfDamaged)) ?? [])
      if (!needed.has(id)) gone.add(id)
  const unused = [...files].filter(([path]) => {
    const owner = ownerOf(path)
    if (owner === undefined || path === PATHS.manifest(owner)) return false
    return isAlone ? !needed.has(owner) || path.endsWith('.tmp') : gone.has(owner)
  })
  return { removed, unused }
}

/** Call it with a plan from the same turn of `exclusively`. */
export async function prune(
  { target }: Repository,
  { removed, unused }: PrunePlan,
  { signal }: Pick<Turn, 'signal'>,
): Promise<Pruned> {
  const pruned = { removed: removed.map(({ id }) => id), freedBytes: 0, versionedBytes: 0 }
  const manifests: PrunePlan['unused'] = removed.map(({ name }) => [PATHS.manifest(name), 0])
  const gone: number[] = []
  for (const files of [manifests, unused]) {
    await inParallel(files, PARALLEL_CHUNKS, async ([path, size]) => {
      const isFreed = await target.remove(path, signal)
      pruned[isFreed ? 'freedBytes' : 'versionedBytes'] += size
      if (files === manifests)
        gone.push(...removed.filter(({ name }) => name === ownerOf(path)).map(({ id }) => id))
    }).catch((error: CommandError) => {
      if (gone.length === 0) throw error
      throw new CommandError(
        error.code,
        `the prune has stopped after it removed backup ${gone.join(', ')}: ${error.message}`,
        error.hint,
      )
    })
  }
  return pruned
}
