/** Reads each file of each backup once, and names the objects that damage affects. */
import { CommandError } from '../../base/command-error.ts'
import { inParallel } from '../../base/in-parallel.ts'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import { chunksOfExtent } from '../../objects/catalog/records.ts'
import { PARALLEL_CHUNKS, statusAtStart } from '../cluster-calls.ts'
import { replaceFile } from '../read-back.ts'
import { PATHS, type Repository } from '../repository.ts'
import type { Stage } from '../state-copy.ts'
import { objectsIn } from '../state-reader.ts'
import { TwinCheck } from './twin-check.ts'
import type { BackupDamage, VerifiedBackups } from './types.ts'

interface Verifying {
  readonly repairs: boolean
  /** Lends a client for the repair of chunks. It is called only if one is damaged. */
  readonly withCluster?: ((work: (client: Client) => Promise<void>) => Promise<void>) | undefined
  readonly stage: Stage
  readonly signal?: AbortSignal
}

/** What the checks of all backups share. */
interface Checks {
  /** The problem, or null, of each chunk that was read for an earlier backup. */
  readonly seen: Map<string, string | null>
  readonly twins: TwinCheck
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
  const unreadable: string[] = []
  const newer: number[] = []
  /** A file that cannot be read may be whole. An unreachable target ends the command. */
  const problemOf = (error: CommandError): string | null => {
    if (error.code === 'bad-file' || error.code === 'corrupt-snapshot') return error.message
    if (error.code !== 'io') throw error
    unreadable.push(error.message)
    return null
  }
  const twins = new TwinCheck(repository, options.repairs, problemOf)
  const chunks: Checks['chunks'] = { replaced: 0 }
  await twins.checkTarget(names)
  for (const name of names) {
    const found = await damageOf(
      options,
      repository,
      name,
      { seen, twins, chunks },
      problemOf,
    ).catch((error) => {
      if (error.code === 'version') {
        newer.push(Number.parseInt(name, 10))
        return []
      }
      const problem = problemOf(error)
      return problem === null ? [] : [{ problem, file: null, isFatal: true as const }]
    })
    // A prune may have removed the backup meanwhile.
    if (found.length === 0 || !(await repository.names()).includes(name)) continue
    for (const one of found) damaged.push({ backup: Number.parseInt(name, 10), ...one })
  }
  return {
    isWhole: damaged.length + twins.damaged.length + unreadable.length + newer.length === 0,
    backups: names.length,
    chunks: seen.size,
    damaged,
    damagedCopies: twins.damaged,
    unreadable,
    newer,
    repaired: twins.repaired + chunks.replaced,
    ...(chunks.failure !== undefined && { repairFailure: chunks.failure }),
    singleCopies: twins.single,
  }
}

/**
 * Tells the cluster what was found, so that `status` shows it. A node before 0.6.0 refuses that,
 * and the caller has the result in any case, so this never rejects.
 */
export async function noteDamage(
  withCluster: NonNullable<Verifying['withCluster']>,
  { location, id }: Repository,
  { damaged, unreadable, newer }: VerifiedBackups,
): Promise<void> {
  const damagedFiles = new Set(damaged.map(({ problem }) => problem)).size
  // What could not be read may be the damage that an earlier check has found.
  if (damagedFiles === 0 && unreadable.length + newer.length > 0) return
  const found = { location, repository: id, damagedFiles }
  await withCluster(async (client) => {
    await callAdmin(client, 'backup.verified', found)
  }).catch(() => {})
}

/**
 * Sends those of the damaged chunks again that the cluster has. After a failure it does nothing.
 */
async function replaceChunks(
  { withCluster, signal }: Verifying,
  repository: Repository,
  damaged: readonly string[],
  { seen, chunks }: Checks,
): Promise<void> {
  if (damaged.length === 0 || chunks.failure !== undefined) return
  const replaceAll = async (client: Client): Promise<void> => {
    const stop = signal ?? client.closed
    repository.requireOwner(await statusAtStart(client, stop, 'a repair'))
    await inParallel(damaged, PARALLEL_CHUNKS, async (name) => {
      if (!(await replaceFile(client, repository, PATHS.chunk(name), stop).catch(falseIfGone)))
        return
      seen.set(name, null)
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

async function damageOf(
  options: Verifying,
  repository: Repository,
  name: string,
  checks: Checks,
  problemOf: (error: CommandError) => string | null,
): Promise<Omit<BackupDamage, 'backup'>[]> {
  const [{ stage, signal }, { seen, twins }] = [options, checks]
  signal?.throwIfAborted()
  const backup = await repository.backup(name)
  await twins.checkBackup(backup)
  const chunks = (await repository.stateOf(backup).blobs()).flatMap(chunksOfExtent)
  const unseen = new Set(chunks.map((one) => one.name).filter((one) => !seen.has(one)))
  await stage(`backup ${backup.id}`, backup.chunkBytes, (advance) =>
    inParallel(chunks, PARALLEL_CHUNKS, async (chunk) => {
      signal?.throwIfAborted()
      if (!seen.has(chunk.name))
        seen.set(
          chunk.name,
          await repository.read(PATHS.chunk(chunk.name)).then(() => null, problemOf),
        )
      advance(chunk.size)
    }),
  )
  const damaged = [...unseen].filter((one) => seen.get(one) !== null)
  if (options.repairs) await replaceChunks(options, repository, damaged, checks)
  const unexplained = new Set(chunks.flatMap((chunk) => seen.get(chunk.name) ?? []))
  // A restore can do without the list of blobs.
  const problem = await repository.blobsOf(backup).then(() => null, problemOf)
  if (problem !== null) unexplained.add(problem)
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
