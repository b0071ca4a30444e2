/** Runs one scheduled backup. A node loads this file only if there is a schedule. */

import { Cron } from 'croner'
import type { CommandError } from '../../base/command-error.ts'
import type { Client } from '../../client/client.ts'
import { utcTicks } from '../../client/coordination/cron-expression.ts'
import { isFolderLocation } from '../../protocol/backup-files.ts'
import { exclusively, type Turn } from '../exclusive.ts'
import { planPrune, prune } from '../prune.ts'
import { readBack } from '../read-back.ts'
import { copiesOf, ownerOf, Repository, type StoredBackup } from '../repository.ts'
import { BackupRun, requireWhole } from '../run.ts'
import { FAILURE_CHARS_MAX, type Outcome, type Schedule } from '../schedule.ts'
import { storeSettings, tiersOf } from '../settings.ts'
import { deleteFreesSpace } from '../target-space.ts'
import { kindOf } from '../targets/kinds.ts'

/** Shorter than the two minutes for which the command that sets a schedule waits. */
const ADOPTING_MS_MAX = 90_000

/** `made` is the new backup, if it is complete. Otherwise `failure` is set. */
type Result = { -readonly [Name in keyof Outcome]: Outcome[Name] | undefined } & {
  made?: StoredBackup
}

/**
 * Returns the next time of the cron expression, or MAX_SAFE_INTEGER if there is none. Throws for a
 * malformed expression.
 */
export function nextTickMs({ cron }: Pick<Schedule, 'cron'>, afterMs: number): number {
  return utcTicks(Cron, cron).nextRun(new Date(afterMs))?.getTime() ?? Number.MAX_SAFE_INTEGER
}

/**
 * Stores the settings on the target, and returns its id. Rejects unless this node can run the
 * schedule.
 */
export async function adoptTarget(schedule: Schedule): Promise<string> {
  nextTickMs(schedule, schedule.sinceMs)
  tiersOf(schedule.keep)
  if (kindOf(schedule.location).name === 'folder' && !isFolderLocation(schedule.location))
    throw new Error(`the folder must be an absolute path, but is ${schedule.location}`)
  return (await opened(schedule, AbortSignal.timeout(ADOPTING_MS_MAX))).id
}

async function opened(schedule: Schedule, stop: AbortSignal): Promise<Repository> {
  const repository = await Repository.open(schedule, { stop })
  repository.requireOwner(schedule)
  // Go on if the target is full, because a shorter retention is how the user frees space. The next
  // run stores the settings.
  await storeSettings(repository, schedule).catch((error: CommandError) => {
    if (error.code !== 'disk-full') throw error
  })
  return repository
}

/**
 * Makes a backup, reads a share of the target back, and prunes. The result has a separate failure
 * field for each of the three steps.
 */
export async function runScheduled(
  client: Client,
  schedule: Schedule,
  before: Outcome,
  stop: AbortSignal,
): Promise<Result> {
  const result: Result = { ...before, failure: undefined }
  const { bytesPerSecond, isAppendOnly } = schedule
  try {
    const repository = await opened(schedule, stop)
    const inTurn = (work: (turn: Turn) => Promise<Error | undefined>) =>
      exclusively(client, repository, stop, work).then((error) => error && textOf(error), textOf)
    // If damage is known, read back all segments that the new backup shares with the previous one,
    // because the same cause may have damaged other files too.
    const readsShare = !before.readBack?.damaged.length && !before.readFailure
    const options = { stop, bytesPerSecond, isAppendOnly, tickMs: before.nextMs, readsShare }
    const running = new BackupRun(client, repository, options)
    const pruneOld = async (turn: Turn, isFull = false): Promise<undefined> => {
      if (isAppendOnly) return
      const { damaged = [] } = result.readBack ?? {}
      // On a full target, recent backups are removed early, but only if that frees space. In a
      // versioned bucket it does not.
      const isGainful = isFull && (await deleteFreesSpace(repository, turn.signal)) !== false
      const planning = { ...turn, client, damaged, isFull: isGainful, listing: running.listing }
      const plan = await planPrune(repository, tiersOf(schedule.keep), planning)
      // If no backup can be removed, keep the chunks of the failed run too. Otherwise the next run
      // would only send them again.
      if (isFull && plan.removed.length === 0) return
      const { freedBytes, versionedBytes } = await prune(repository, plan, turn)
      if (freedBytes + versionedBytes > 0) result.isVersioned = versionedBytes > 0 || undefined
      const left = damaged.filter((path) => !plan.unused.some(([gone]) => gone === path))
      result.readBack &&= { ...result.readBack, damaged: left }
    }
    const backup = await running.run().catch(async (error: CommandError) => {
      if (error.code !== 'disk-full') throw error
      result.pruneFailure = await inTurn((turn) => pruneOld(turn, true))
      return running.run()
    })
    result.lacksRoom = running.lacksRoom || undefined
    result.readFailure = await inTurn(async ({ signal }) => {
      const reading = { before: before.readBack, listing: running.listing, bytesPerSecond, signal }
      const { unreadable, isListingStale, ...found } = await readBack(client, repository, reading)
      result.readBack = found
      // Make the prune list the target again. If a file of the new backup has vanished, the prune
      // must notice, and must not remove an intact backup in its favour.
      if (isListingStale || running.hasNewChunks) running.listing = undefined
      return unreadable ?? running.repairFailure
    })
    result.pruneFailure = await inTurn(pruneOld)
    const { damaged = [] } = result.readBack ?? {}
    result.hasNewDamage = damaged.some(
      (path) => before.hasNewDamage || !before.readBack?.damaged.includes(path),
    )
    const segments = damaged.length > 0 ? await repository.segmentsOf(backup) : []
    const own = [backup.name, ...segments.map(({ id }) => id)]
    const isLost = (path: string): boolean => copiesOf(path).every((one) => damaged.includes(one))
    if (damaged.some((path) => own.includes(`${ownerOf(path)}`) && isLost(path)))
      throw new Error(`the target has damaged backup ${backup.id} right after it was written`)
    requireWhole(backup)
    return { ...result, made: backup }
  } catch (error) {
    return { ...result, failure: textOf(error as Error) }
  }
}

function textOf({ message }: Error): string {
  return message.replace(/\.$/, '').slice(0, FAILURE_CHARS_MAX)
}
