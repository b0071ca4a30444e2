/** Repairs a missing or damaged file on a target from its other copy (rule 67). */
import { inParallel } from '../base/in-parallel.ts'
import { PARALLEL_CHUNKS } from '../client/admin/cluster-calls.ts'
import { nullIfDamaged } from './damage.ts'
import { hasState, otherCopyOf, ownerOf, PATHS, type Repository } from './repository.ts'
import { nullIfRefused } from './target.ts'

export type Write = (path: string, content: Uint8Array) => Promise<void>

/** Makes both copies of a file equal. Returns false if neither is intact. */
export async function repairCopies(
  repository: Repository,
  path: string,
  write: Write,
): Promise<boolean> {
  const pair = [path, `${otherCopyOf(path)}`]
  const found = await Promise.all(pair.map((one) => repository.readOne(one).catch(nullIfDamaged)))
  const content = found[0] ?? found[1]
  if (!content) return false
  for (const [at, one] of pair.entries())
    if (!found[at]?.equals(content) && !(await isWithdrawn(repository, one)))
      await write(one, content)
  return true
}

/**
 * Whether `path` is the manifest of a half-pruned backup, which must not be restored. The prune of
 * an earlier version removes the manifest first, and its second copy only later, with the state. An
 * interruption can leave just that second copy.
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
 * Repairs each pair of copies of which the listing shows one as missing or of another size. This
 * also adds second copies to the backups of earlier versions. Corrupted bytes are found only by
 * reading (read-back.ts).
 */
export async function repairListed(
  repository: Repository,
  files: ReadonlyMap<string, number>,
  write: Write,
): Promise<void> {
  const odd = new Set<string>()
  for (const [path, size] of files) {
    const otherCopy = otherCopyOf(path)
    if (otherCopy !== null && files.get(otherCopy) !== size && !odd.has(otherCopy)) odd.add(path)
  }
  let failure: Error | undefined
  const noted = (error: Error): void => {
    nullIfRefused(error)
    failure ??= error
  }
  // Note a refusal and go on, because a target may refuse to replace one file and accept others.
  await repository.repairConfig().catch(noted)
  await inParallel([PATHS.settings, ...odd], PARALLEL_CHUNKS, (path) =>
    repairCopies(repository, path, write).catch(noted),
  )
  if (failure) throw failure
}
