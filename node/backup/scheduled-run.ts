/** One tick of the schedule of backups. A node loads this only if there is a schedule. */
import { isAbsolute } from 'node:path'
import { Cron } from 'croner'
import { parseRetention, RETENTION_RULE, type Tier } from '../../base/retention.ts'
import type { Client } from '../../client/client.ts'
import { prune } from './prune.ts'
import { Repository, type StoredBackup } from './repository.ts'
import { BackupRun, exclusively, requireWhole } from './run.ts'
import type { Schedule } from './schedule.ts'

/** Throws for a malformed expression. One without further ticks gets a time that never comes. */
export function nextTickMs({ cron }: Pick<Schedule, 'cron'>, afterMs: number): number {
  return (
    new Cron(cron, { timezone: 'UTC' }).nextRun(new Date(afterMs))?.getTime() ??
    Number.MAX_SAFE_INTEGER
  )
}

/** Rejects unless this node can run the schedule. */
export async function checkSchedule(schedule: Schedule): Promise<void> {
  nextTickMs(schedule, schedule.sinceMs)
  tiersOf(schedule)
  if (!schedule.s3 && !isAbsolute(schedule.location))
    throw new Error(`the folder must be an absolute path, but is ${schedule.location}`)
  ;(await Repository.open(schedule)).requireOwner(schedule.clusterId)
}

export async function runScheduled(
  client: Client,
  schedule: Schedule,
  tickMs: number,
  stop: AbortSignal,
): Promise<StoredBackup> {
  const repository = await Repository.open(schedule)
  return exclusively(client, repository, async (lost, isAlone) => {
    const options = {
      signal: AbortSignal.any([stop, lost]),
      bytesPerSecond: schedule.bytesPerSecond,
      tickMs,
    }
    // Another node may have made this tick's backup, and been lost before it could say so.
    const name = (await repository.names()).at(-1)
    const last = name === undefined ? null : await repository.backup(name).catch(() => null)
    const backup =
      last?.tickMs === tickMs ? last : await new BackupRun(client, repository, options).run()
    await prune(repository, tiersOf(schedule), options.signal, isAlone)
    requireWhole(backup)
    return backup
  })
}

function tiersOf({ keep }: Schedule): Tier[] {
  const tiers = parseRetention(keep)
  if (tiers === null) throw new Error(`"keep" must be ${RETENTION_RULE}, but is ${keep}`)
  return tiers
}
