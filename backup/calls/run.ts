/** Makes one backup on request, and tells the cluster of it. */
import { randomBytes } from 'node:crypto'
import { callAdmin } from '../../client/admin/call.ts'
import { persistently, statusAtStart } from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import { counted } from '../../diagnosis/objects.ts'
import { ID_DIGITS } from '../../protocol/object-names.ts'
import { exclusively } from '../exclusive.ts'
import { readBack } from '../read-back.ts'
import { PATHS, type Repository } from '../repository.ts'
import { BackupRun, type RunOptions, requireWhole } from '../run.ts'
import type { Settings } from '../schedule.ts'
import { settingsOn } from '../settings.ts'
import type { Stage } from '../state-copy.ts'
import { type NamedTarget, openTarget } from './opening.ts'
import type { MadeBackup } from './types.ts'

interface Running extends NamedTarget {
  readonly settings: Partial<Settings>
  readonly stage: Stage
  /**
   * Registers a clean-up that runs if the process ends suddenly. Returns a function that runs the
   * clean-up at once.
   */
  readonly atAnyEnd?: (cleanUp: () => unknown) => () => void
}

export async function runBackup(client: Client, given: Running): Promise<MadeBackup> {
  const { signal: stop = client.closed, stage } = given
  await statusAtStart(client, stop)
  const repository = await openTarget(client, given)
  // Settings that cannot be read must not prevent a backup.
  const stored = await settingsOn(repository).catch(() => null)
  const { bytesPerSecond, isAppendOnly } = { ...stored, ...given.settings }
  const running = new BackupRun(client, repository, { stop, bytesPerSecond, isAppendOnly, stage })
  const backup = await running.run().finally(given.atAnyEnd?.(() => running.release()))
  requireWhole(backup)
  const warnings: string[] = []
  if (running.lacksRoom)
    warnings.push(
      `the new backup is whole, but ${repository.location} has no room for the second copies of some keys and metadata. Make room there, or prune with a shorter --keep, and the next run adds them`,
    )
  if (running.repairFailure)
    warnings.push(
      `the new backup is whole, but older files on the target still lack a second copy: ${running.repairFailure.message}`,
    )
  const { id, atMs, index, stateBytes, chunkBytes } = backup
  const done = { atMs, location: repository.location, repository: repository.id }
  await persistently(() => callAdmin(client, 'backup.done', done), given).catch(
    ({ message }: Error) =>
      warnings.push(`the backup is whole, but status will not show it: ${message}`),
  )
  warnings.push(...(await checkChunks(client, repository, running, { stop, bytesPerSecond })))
  return { id, atMs, index, stateBytes, chunkBytes, sentBytes: running.sentBytes, warnings }
}

/**
 * Reads a share of the chunks back to detect damage, as a scheduled run does, and returns warnings.
 * A manual run does not record where it stopped, so the share begins at a random chunk.
 */
async function checkChunks(
  client: Client,
  repository: Repository,
  { listing, previousMs }: BackupRun,
  { stop, bytesPerSecond }: RunOptions,
): Promise<string[]> {
  // Skip this for the first backup, which has just written all of its chunks.
  if (previousMs === undefined) return []
  const after = PATHS.chunk(randomBytes(ID_DIGITS / 2).toString('hex'))
  const before = { after, atMs: previousMs, damaged: [] }
  try {
    const { damaged, unreadable } = await exclusively(client, repository, stop, ({ signal }) =>
      readBack(client, repository, {
        before,
        listing,
        readsOnlyChunks: true,
        bytesPerSecond,
        signal,
      }),
    )
    if (damaged.length > 0)
      return [
        `${counted(damaged.length, 'damaged chunk')} on the target could not be replaced. \`backup verify\` names the files and backups that are affected`,
      ]
    if (unreadable) throw unreadable
    return []
  } catch (error) {
    stop.throwIfAborted()
    return [`the backup is made, but chunks could not be read back: ${(error as Error).message}`]
  }
}
