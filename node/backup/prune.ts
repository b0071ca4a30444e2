/** Removes old backups, and then the files that no remaining backup names. */
import { retained, type Tier } from '../../base/retention.ts'
import { inParallel } from './cluster-calls.ts'
import { PATHS, type Repository, type StoredBackup } from './repository.ts'
import { PARALLEL_CHUNKS } from './run.ts'

export interface Pruned {
  readonly removed: readonly number[]
  readonly freedBytes: number
}

/**
 * Call it within `exclusively`. It removes nothing unless it can read what every remaining backup
 * names. A backup that lacks chunks never displaces a whole one, nor does that of a restored
 * cluster displace the last one from before the restore.
 */
export async function prune(
  repository: Repository,
  tiers: readonly Tier[],
  signal: AbortSignal,
  isAlone: boolean,
): Promise<Pruned> {
  const { target } = repository
  // The files are listed first, so that none is newer than the list of backups.
  const files = [
    ...(await target.list('states/')),
    ...(isAlone ? await target.list('chunks/') : []),
  ]
  const all: StoredBackup[] = []
  for (const name of await repository.names()) all.push(await repository.backup(name))
  const whole = all.filter(({ missing }) => missing.length === 0)
  const kept = new Set(
    [all, whole].flatMap((some) => [
      ...retained(
        some,
        tiers,
        ({ atMs }) => atMs,
        ({ clusterId }) => clusterId,
      ),
    ]),
  )
  const needed = new Set<string>()
  for (const backup of kept) {
    needed.add(backup.name)
    for (const { blob } of await repository.blobsOf(backup)) needed.add(blob)
  }
  const removed = all.filter((one) => !kept.has(one))
  const unused = files.filter(([path]) => {
    const [, backup, blob] =
      /^states\/(\d{8}-[0-9a-f]+)\.|^chunks\/..\/([0-9a-f]{24})-/.exec(path) ?? []
    const owner = backup ?? blob
    if (!isAlone || owner === undefined) return removed.some(({ name }) => name === owner)
    return !needed.has(owner) || path.endsWith('.tmp')
  })
  for (const paths of [
    removed.map(({ name }) => PATHS.manifest(name)),
    unused.map(([path]) => path),
  ]) {
    await inParallel(paths, PARALLEL_CHUNKS, (path) => {
      signal.throwIfAborted()
      return target.remove(path)
    })
  }
  return {
    removed: removed.map(({ id }) => id),
    freedBytes: unused.reduce((sum, [, size]) => sum + size, 0),
  }
}
