/** Checks the settings that a caller gives, and finds what applies where it omits them. */
import { UsageError } from '../../base/command-error.ts'
import {
  joinedRetention,
  parseRetention,
  portableRetention,
  RETENTION_RULE,
} from '../../base/retention.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { nullIfDamaged } from '../damage.ts'
import type { Repository } from '../repository.ts'
import { isSameTarget, type Schedule, type Settings } from '../schedule.ts'
import { settingsInBackup, settingsOn } from '../settings.ts'
import { isSameLocation } from '../target.ts'

export const BYTES_PER_SECOND_MIN = 1024

/**
 * Validates a retention, and returns it in the form that is stored. `what` names it in the error.
 */
export function checkedKeep(keep: string, what: string): string {
  if (parseRetention(keep) !== null) return portableRetention(keep)
  throw new UsageError(`${what} takes ${RETENTION_RULE}, not ${JSON.stringify(keep)}`)
}

/**
 * Returns the settings that apply to this target. In order of preference: this cluster's schedule
 * if it uses the target, the settings stored on the target, and a schedule that was restored from a
 * backup, which may be outdated. Damaged settings are an error unless `keep` is given.
 */
export async function settingsOf(
  repository: Repository,
  schedule: Schedule | null,
  { clusterId, backup, keep }: Pick<NodeStatus, 'clusterId' | 'backup'> & Partial<Settings>,
): Promise<Settings | null> {
  const isHere =
    schedule && isSameTarget(schedule, { location: repository.location, repository: repository.id })
  if (isHere && schedule.clusterId === clusterId) return schedule
  const read = (from: typeof settingsOn) =>
    keep ? from(repository).catch(nullIfDamaged) : from(repository)
  const stored = await read(settingsOn)
  if (schedule !== null || !isSameLocation(repository.location, backup?.target))
    return stored ?? (isHere ? schedule : null)
  // A node of 0.4.0 neither reports its retention nor stores it on the target, so read it from the
  // last scheduled backup.
  const last = (await read(settingsInBackup)) ?? stored
  if (last)
    return {
      ...last,
      cron: `${backup?.cron}`,
      keep: joinedRetention(last.keep, stored?.keep ?? ''),
    }
  if (keep) return null
  throw new UsageError(
    '--keep is required, because this node is too old to tell the retention of its schedule',
  )
}
