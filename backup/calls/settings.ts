/** Checks the settings that a caller gives, and finds what applies where it omits them. */
import { UsageError } from '../../base/command-error.ts'
import { parseRetention, portableRetention, RETENTION_RULE } from '../../base/retention.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { nullIfDamaged } from '../damage.ts'
import type { Repository } from '../repository.ts'
import { isSameTarget, type Schedule, type Settings } from '../schedule.ts'
import { settingsOn } from '../settings.ts'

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
  { clusterId, keep }: Pick<NodeStatus, 'clusterId'> & Partial<Settings>,
): Promise<Settings | null> {
  const isHere =
    schedule && isSameTarget(schedule, { location: repository.location, repository: repository.id })
  if (isHere && schedule.clusterId === clusterId) return schedule
  const reading = settingsOn(repository)
  const stored = await (keep ? reading.catch(nullIfDamaged) : reading)
  return stored ?? (isHere ? schedule : null)
}
