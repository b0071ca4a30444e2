/** Replaces a missing or damaged file of a target from its twin (rule 67). */
import { inParallel } from '../base/in-parallel.ts'
import { PARALLEL_CHUNKS } from '../client/admin/cluster-calls.ts'
import { nullIfDamaged } from './damage.ts'
import { hasState, ownerOf, PATHS, type Repository, twinOf } from './repository.ts'
import { nullIfRefused } from './target.ts'

export type Write = (path: string, content: Uint8Array) => Promise<void>

/** Returns false if neither the file nor its twin is whole. */
export async function mend(repository: Repository, path: string, write: Write): Promise<boolean> {
  const pair = [path, `${twinOf(path)}`]
  const found = await Promise.all(pair.map((one) => repository.readOne(one).catch(nullIfDamaged)))
  const content = found[0] ?? found[1]
  if (!content) return false
  for (const [at, one] of pair.entries())
    if (!found[at]?.equals(content) && !(await isWithdrawn(repository, one)))
      await write(one, content)
  return true
}

/**
 * A prune of an earlier version removes the first manifest, and the second only with the state. If
 * it was interrupted, the rest of that backup must not get its manifest back.
 */
async function isWithdrawn(repository: Repository, path: string): Promise<boolean> {
  const name = `${ownerOf(path)}`
  if (path !== PATHS.manifest(name)) return false
  const files = await repository.files()
  const backup = await repository.backup(name)
  const segments = await repository.segmentsOf(backup).catch(nullIfDamaged)
  return !files.has(path) && (segments === null || !hasState(files, backup, segments))
}

/**
 * Mends all that a listing shows, and so also gives the backups of earlier versions their second
 * files. Changed bytes are found only by reading: see read-back.ts.
 */
export async function mendListed(
  repository: Repository,
  files: ReadonlyMap<string, number>,
  write: Write,
): Promise<void> {
  const odd = new Set<string>()
  for (const [path, size] of files) {
    const twin = twinOf(path)
    if (twin !== null && files.get(twin) !== size && !odd.has(twin)) odd.add(path)
  }
  let failure: Error | undefined
  const noted = (error: Error): void => {
    nullIfRefused(error)
    failure ??= error
  }
  // A target may refuse to replace one file, and still take the others.
  await repository.mendConfig().catch(noted)
  await inParallel([PATHS.settings, ...odd], PARALLEL_CHUNKS, (path) =>
    mend(repository, path, write).catch(noted),
  )
  if (failure) throw failure
}
