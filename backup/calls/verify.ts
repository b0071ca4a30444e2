/** Reads each file of each backup once, and names the objects that damage affects. */
import { CommandError } from '../../base/command-error.ts'
import { inParallel } from '../../base/in-parallel.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { PARALLEL_CHUNKS, statusAtStart } from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import { chunksOfExtent } from '../../node/state/catalog/records.ts'
import { damageIn } from '../damage.ts'
import { replaceFile } from '../read-back.ts'
import { PATHS, type Repository } from '../repository.ts'
import type { Stage } from '../state-copy.ts'
import { objectsIn } from '../state-reader.ts'
import { CopyCheck } from './copy-check.ts'
import type { BackupDamage, VerifiedBackups } from './types.ts'

interface Verifying {
  readonly repairs: boolean
  /** Runs `work` with a client, to repair chunks. Called only if a chunk is damaged. */
  readonly withCluster?: ((work: (client: Client) => Promise<void>) => Promise<void>) | undefined
  readonly stage: Stage
  readonly signal?: AbortSignal
}

/** What the checks of all backups share. */
interface Checks {
  /** The problem, or null, of each chunk that was read for an earlier backup. */
  readonly seen: Map<string, string | null>
  readonly copies: CopyCheck
  /** Like `Repository.damageOf`, but it also records which files are unreadable. */
  readonly damageOf: Repository['damageOf']
  readonly chunks: { replaced: number; failure?: string }
}

export async function verifyBackups(
  repository: Repository,
  options: Verifying,
): Promise<VerifiedBackups> {
  const names = await repository.names()
  if (names.length === 0)
    throw new CommandError('not-found', `${repository.location} has no backup`)
  const seen = new Map<string, string | null>()
  const damaged: BackupDamage[] = []
  const newer: number[] = []
  const unread = new Map<string, string>()
  const damageOf: Checks['damageOf'] = async (path) => {
    const damage = await repository.damageOf(path)
    if (damage?.fault === 'unreadable') unread.set(path, damage.message)
    else unread.delete(path)
    return damage
  }
  const copies = new CopyCheck(repository, options.repairs, damageOf)
  const chunks: Checks['chunks'] = { replaced: 0 }
  await copies.checkTarget(names)
  for (const name of names) {
    const checks = { seen, copies, chunks, damageOf }
    const found = await checkBackup(options, repository, name, checks).catch((error) => {
      if (error.fault === 'unreadable') unread.set(error.path, error.message)
      if (error.code !== 'version')
        return [{ problem: damageIn(error).message, file: null, isFatal: true as const }]
      newer.push(Number.parseInt(name, 10))
      return []
    })
    // A prune may have removed the backup meanwhile.
    if (found.length === 0 || !(await repository.names()).includes(name)) continue
    for (const one of found) damaged.push({ backup: Number.parseInt(name, 10), ...one })
  }
  const unreadable = [...unread.values()]
  const repairFailure = chunks.failure ?? copies.failure
  return {
    isWhole: damaged.length + copies.damaged.length + unreadable.length + newer.length === 0,
    backups: names.length,
    chunks: seen.size,
    damaged,
    damagedCopies: copies.damaged,
    unreadable,
    newer,
    repaired: copies.repaired + chunks.replaced,
    ...(repairFailure !== undefined && { repairFailure }),
    singleCopies: copies.single,
  }
}

/**
 * Sends the result to the cluster, so that `status` shows it. Failures are ignored, because the
 * caller has the result anyway.
 */
export async function noteDamage(
  withCluster: NonNullable<Verifying['withCluster']>,
  { location, id }: Repository,
  { damaged, newer }: VerifiedBackups,
): Promise<void> {
  const damagedFiles = new Set(damaged.map(({ problem }) => problem)).size
  // Do not report "no damage" if a backup of a later version was skipped. That would clear damage
  // which an earlier check has found in it.
  if (damagedFiles === 0 && newer.length > 0) return
  const found = { location, repository: id, damagedFiles }
  await withCluster(async (client) => {
    await callAdmin(client, 'backup.verified', found)
  }).catch(() => {})
}

/**
 * Rewrites the damaged chunks that the cluster still has. Once that has failed, later calls do
 * nothing.
 */
async function replaceChunks(
  { withCluster, signal }: Verifying,
  repository: Repository,
  damaged: readonly string[],
  { seen, chunks, damageOf }: Checks,
): Promise<void> {
  if (damaged.length === 0 || chunks.failure !== undefined) return
  const replaceAll = async (client: Client): Promise<void> => {
    const stop = signal ?? client.closed
    repository.requireOwner(await statusAtStart(client, stop, 'a repair'))
    await inParallel(damaged, PARALLEL_CHUNKS, async (name) => {
      if (!(await replaceFile(client, repository, PATHS.chunk(name), stop).catch(falseIfGone)))
        return
      seen.set(name, (await damageOf(PATHS.chunk(name)))?.message ?? null)
      chunks.replaced++
    })
  }
  await withCluster?.(replaceAll).catch(({ message }: Error) => {
    signal?.throwIfAborted()
    chunks.failure = message
  })
}

function falseIfGone(error: CommandError): false {
  if (error.code === 'not-found') return false
  throw error
}

async function checkBackup(
  options: Verifying,
  repository: Repository,
  name: string,
  checks: Checks,
): Promise<Omit<BackupDamage, 'backup'>[]> {
  const { stage, signal } = options
  const { seen, copies, damageOf } = checks
  signal?.throwIfAborted()
  const backup = await repository.backup(name)
  await copies.checkBackup(backup)
  const chunks = (await repository.stateOf(backup).blobs()).flatMap(chunksOfExtent)
  const unseen = new Set(chunks.map((one) => one.name).filter((one) => !seen.has(one)))
  await stage(`backup ${backup.id}`, backup.chunkBytes, (advance) =>
    inParallel(chunks, PARALLEL_CHUNKS, async (chunk) => {
      signal?.throwIfAborted()
      if (!seen.has(chunk.name))
        seen.set(chunk.name, (await damageOf(PATHS.chunk(chunk.name)))?.message ?? null)
      advance(chunk.size)
    }),
  )
  const damaged = [...unseen].filter((one) => seen.get(one) !== null)
  if (options.repairs) await replaceChunks(options, repository, damaged, checks)
  const unexplained = new Set(chunks.flatMap((chunk) => seen.get(chunk.name) ?? []))
  // Damage to the backup's list of the blobs that it needs is reported but not fatal, because a
  // restore does not need it.
  await repository.blobsOf(backup).catch((error) => unexplained.add(damageIn(error).message))
  const found: Omit<BackupDamage, 'backup'>[] = []
  for await (const [file, { extents }] of unexplained.size > 0
    ? objectsIn(repository.stateOf(backup))
    : []) {
    for (const problem of extents
      .flatMap(chunksOfExtent)
      .flatMap((chunk) => seen.get(chunk.name) ?? [])) {
      found.push({ file, problem })
      unexplained.delete(problem)
    }
  }
  return [...found, ...Array.from(unexplained, (problem) => ({ problem, file: null }))]
}
