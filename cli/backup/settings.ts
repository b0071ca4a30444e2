/** Reads `--cron`, `--keep`, `--rate` and `--prune`. */

import { BYTES_PER_SECOND_MIN, checkedKeep } from '../../backup/calls/settings.ts'
import type { Settings } from '../../backup/schedule.ts'
import { retentionWarning } from '../../base/retention.ts'
import { parseBytes } from '../../base/text/numbers.ts'
import { type Invocation, textFlag, UsageError, warn } from '../command.ts'

/** Returns only the settings whose flags are given. The value undefined removes a setting. */
export function givenSettings(invocation: Invocation): Partial<Settings> {
  const keep = textFlag(invocation, 'keep')
  const rate = textFlag(invocation, 'rate')
  const prune = textFlag(invocation, 'prune')
  const cron = textFlag(invocation, 'cron')
  if (prune !== null && prune !== 'on' && prune !== 'off')
    throw new UsageError(`--prune takes on or off, not ${JSON.stringify(prune)}`)
  const warning = keep && retentionWarning(keep)
  if (warning) warn(invocation.io, warning)
  return {
    ...(cron !== null && { cron }),
    ...(keep !== null && { keep: checkedKeep(keep, '--keep') }),
    ...(rate !== null && { bytesPerSecond: rateOf(rate) }),
    ...(prune !== null && { isAppendOnly: prune === 'off' || undefined }),
  } as Partial<Settings>
}

function rateOf(text: string): number | undefined {
  const rate = text === 'none' ? undefined : (parseBytes(text.replace(/\/s$/, '')) ?? 0)
  if (rate === undefined || rate >= BYTES_PER_SECOND_MIN) return rate
  throw new UsageError(
    `--rate takes a size of at least 1KiB such as 5MB, or none, not ${JSON.stringify(text)}`,
  )
}
