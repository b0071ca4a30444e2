/**
 * `backup verify`: reads each file of each backup once, and names the objects that damage affects.
 */

import { PARALLEL_CHUNKS } from '../../backup/cluster-calls.ts'
import { PATHS, type Repository } from '../../backup/repository.ts'
import { inParallel } from '../../base/in-parallel.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { counted } from '../../diagnosis/objects.ts'
import { chunksOfExtent } from '../../objects/catalog/records.ts'
import { CommandError, EXIT, type Invocation, type Run, report, switchFlag } from '../command.ts'
import { withProgress } from '../output/progress.ts'
import { openRepository } from './given.ts'
import { objectsIn } from './reading.ts'
import { TwinCheck } from './twin-check.ts'

interface Damage {
  readonly backup: number
  readonly problem: string
  /** `BUCKET/KEY`, or null if the damage is not to one object. */
  readonly file: string | null
  /** Whether the damage is to the state or the manifest, which every restore needs. */
  readonly isFatal?: true
}

export const verify: Run = async (invocation) => {
  const repository = await openRepository(invocation, invocation.args[0])
  const names = await repository.names()
  if (names.length === 0)
    throw new CommandError('not-found', `${repository.location} has no backup`)
  const seen = new Map<string, string | null>()
  const damaged: Damage[] = []
  const unreadable: string[] = []
  const newer: number[] = []
  /** A file that cannot be read may be whole. An unreachable target ends the command. */
  const problemOf = (error: CommandError): string | null => {
    if (error.code === 'bad-file' || error.code === 'corrupt-snapshot') return error.message
    if (error.code !== 'io') throw error
    unreadable.push(error.message)
    return null
  }
  const twins = new TwinCheck(repository, switchFlag(invocation, 'repair'), problemOf)
  await twins.checkTarget()
  for (const name of names) {
    const found = await damageOf(invocation, repository, name, { seen, twins }, problemOf).catch(
      (error) => {
        if (error.code === 'version') {
          newer.push(Number.parseInt(name, 10))
          return []
        }
        const problem = problemOf(error)
        return problem === null ? [] : [{ problem, file: null, isFatal: true as const }]
      },
    )
    // A prune may have removed the backup meanwhile.
    if (found.length === 0 || !(await repository.names()).includes(name)) continue
    for (const one of found) damaged.push({ backup: Number.parseInt(name, 10), ...one })
  }
  const lines = damaged.map(({ backup, file, problem }) =>
    escapeControls(`backup ${backup}: ${file === null ? '' : `${file}: `}${problem}`),
  )
  const lost = damaged.filter(({ isFatal }) => isFatal).map(({ backup }) => backup)
  if (lost.length > 0)
    lines.push(
      `Backup ${lost.join(', ')} cannot be restored whole. Make a new backup now, which also repairs the segments that it shares. \`backup restore --salvage\` restores what is intact.`,
    )
  if (damaged.length > lost.length)
    lines.push(
      'All else can be restored. Scheduled runs replace a damaged chunk that the cluster still has; after you delete its file, the next run does.',
    )
  if (twins.damaged.length > 0)
    lines.push(
      ...twins.damaged,
      'Each of these has a whole copy, which is read in its place. To replace them, repeat this command with --repair.',
    )
  if (unreadable.length > 0)
    lines.push(
      escapeControls(
        `${counted(unreadable.length, 'file')} could not be read, and may be whole: ${unreadable[0]}`,
      ),
      'Fix the access to the target, and verify again.',
    )
  if (newer.length > 0)
    lines.push(
      `A later version has written backup ${newer.join(', ')}. Upgrade raft-p2p on this machine, and verify again.`,
    )
  const isWhole = lines.length === 0
  if (isWhole)
    lines.push(
      `OK ${counted(names.length, 'backup')} and ${counted(seen.size, 'chunk')} are whole.`,
    )
  if (twins.repaired > 0)
    lines.push(`Wrote ${counted(twins.repaired, 'file')} anew from a whole copy.`)
  if (twins.single > 0)
    lines.push(
      'An earlier version has stored keys and metadata only once. The next run, or --repair, adds the second copy.',
    )
  report(
    invocation,
    {
      backups: names.length,
      chunks: seen.size,
      damaged,
      unreadable: unreadable.length,
      damagedCopies: twins.damaged,
      repaired: twins.repaired,
      ...(newer.length > 0 && { newer }),
    },
    lines,
  )
  return isWhole ? EXIT.ok : EXIT.error
}

/** `seen` has the problem, or null, of each chunk that was read for an earlier backup. */
async function damageOf(
  invocation: Invocation,
  repository: Repository,
  name: string,
  { seen, twins }: { readonly seen: Map<string, string | null>; readonly twins: TwinCheck },
  problemOf: (error: CommandError) => string | null,
): Promise<Omit<Damage, 'backup'>[]> {
  const backup = await repository.backup(name)
  await twins.checkBackup(backup)
  const chunks = (await repository.stateOf(backup).blobs()).flatMap(chunksOfExtent)
  await withProgress(
    invocation,
    { label: `backup ${backup.id}`, unit: 'bytes', total: backup.chunkBytes },
    (advance) =>
      inParallel(chunks, PARALLEL_CHUNKS, async (chunk) => {
        if (!seen.has(chunk.name))
          seen.set(
            chunk.name,
            await repository.read(PATHS.chunk(chunk.name)).then(() => null, problemOf),
          )
        advance(chunk.size)
      }),
  )
  const unexplained = new Set(chunks.flatMap((chunk) => seen.get(chunk.name) ?? []))
  // A restore can do without the list of blobs.
  const problem = await repository.blobsOf(backup).then(() => null, problemOf)
  if (problem !== null) unexplained.add(problem)
  const found: Omit<Damage, 'backup'>[] = []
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
