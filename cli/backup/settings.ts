/** Reads `--keep`, `--rate` and `--prune`, and finds what applies where a command omits them. */

import { nullIfDamaged, type Repository } from '../../backup/repository.ts'
import { isSameTarget, type Schedule, type Settings } from '../../backup/schedule.ts'
import { settingsInBackup, settingsOn } from '../../backup/settings.ts'
import { isSameLocation } from '../../backup/target.ts'
import {
  joinedRetention,
  parseRetention,
  portableRetention,
  RETENTION_RULE,
  retentionWarning,
} from '../../base/retention.ts'
import { parseBytes } from '../../base/text/numbers.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { type Invocation, textFlag, UsageError, warn } from '../command.ts'

const RATE_MIN = 1024

/** Has only the fields whose flags are given. One that is undefined removes the setting. */
export function givenSettings(invocation: Invocation): Partial<Settings> {
  const [keep = null, rate = null, prune = null, cron = null] = [
    'keep',
    'rate',
    'prune',
    'cron',
  ].map((flag) => textFlag(invocation, flag))
  if (keep !== null && parseRetention(keep) === null)
    throw new UsageError(`--keep takes ${RETENTION_RULE}, not ${JSON.stringify(keep)}`)
  if (prune !== null && prune !== 'on' && prune !== 'off')
    throw new UsageError(`--prune takes on or off, not ${JSON.stringify(prune)}`)
  const warning = keep && retentionWarning(keep)
  if (warning) warn(invocation.io, warning)
  return {
    ...(cron !== null && { cron }),
    ...(keep !== null && { keep: portableRetention(keep) }),
    ...(rate !== null && { bytesPerSecond: rateOf(rate) }),
    ...(prune !== null && { isAppendOnly: prune === 'off' || undefined }),
  } as Partial<Settings>
}

function rateOf(text: string): number | undefined {
  const rate = text === 'none' ? undefined : (parseBytes(text.replace(/\/s$/, '')) ?? 0)
  if (rate === undefined || rate >= RATE_MIN) return rate
  throw new UsageError(
    `--rate takes a size of at least 1KiB such as 5MB, or none, not ${JSON.stringify(text)}`,
  )
}

/**
 * Returns the schedule if it runs on this target, or else the settings on the target. A restored
 * schedule is as old as its backup, so it comes last. Damaged settings are an error without
 * `--keep`.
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
  // A node of 0.4.0 neither tells its schedule nor stores it on the target.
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
