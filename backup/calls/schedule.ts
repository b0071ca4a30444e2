/** Sets and ends the schedule of backups. Each setting that a caller omits stays as it is. */

import { CommandError } from '../../base/command-error.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { joinedRetention } from '../../base/retention.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { currentStatus, persistently, SLOW } from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import { memberOf } from '../../diagnosis/finding.ts'
import type { Loss } from '../../protocol/status.ts'
import { planPrune } from '../prune.ts'
import { Repository, type RepositoryAccess } from '../repository.ts'
import { isSettings, type Settings } from '../schedule.ts'
import { storeSettings, tiersOf } from '../settings.ts'
import { isSameLocation } from '../target.ts'
import { deleteFreesSpace } from '../target-space.ts'
import { isShared } from '../targets/kinds.ts'
import { DEFAULTS } from './defaults.ts'
import { backupsText } from './list.ts'
import { findTarget, type Preparing } from './prepare.ts'
import { settingsOf } from './settings.ts'

interface PlannedSchedule {
  readonly location: string
  readonly settings: Settings
  /** The name of the member that makes the backups, or null if the current leader does. */
  readonly runner: string | null
  /** Whether the target has had no schedule before. */
  readonly isFirst: boolean
  readonly losses: readonly Loss[]
  /** Resolves with warnings. */
  apply(): Promise<string[]>
}

export async function endSchedule(client: Client, signal?: AbortSignal): Promise<void> {
  await callAdmin(client, 'backup.schedule', { schedule: null }, { signal })
}

export async function plannedSchedule(
  client: Client,
  named: Preparing,
  given: Partial<Settings>,
): Promise<PlannedSchedule> {
  const found = await findTarget(client, named, 'schedule')
  const { location, repository, schedule: old } = found
  const status = await currentStatus(client, named)
  const before =
    repository && (await settingsOf(repository.forPrune(), old, { ...status, ...given }))
  // When the schedule moves to a new target, it keeps its settings. If that target already has
  // backups, the retention is at least the default, so that a short one does not prune them.
  const hasBackups = repository !== null && (await repository.names()).length > 0
  const moved = {
    ...DEFAULTS,
    ...old,
    ...(hasBackups && { keep: joinedRetention(DEFAULTS.keep, old?.keep ?? '') }),
  }
  const settings = isSettings.pick({ ...(before ?? moved), ...given })
  const isKept = named.target === undefined && !status.backup?.isInherited
  const member = isKept ? status.backup?.memberId : undefined
  const losses = [...found.losses]
  const earlier = status.backup?.target
  if (earlier !== undefined && !isSameLocation(location, earlier))
    losses.push({
      kind: 'schedule',
      text: `A cluster has one schedule, so that to ${earlier} ends. Its backups stay.`,
    })
  if (hasBackups)
    losses.push(...(await shortened(repository, `${status.clusterId}`, before, settings)))

  const apply = async (): Promise<string[]> => {
    const schedule = { ...(await found.prepare()), ...settings, member }
    const opened = repository ?? (await Repository.open(schedule))
    // Test for a versioned bucket before the schedule is set, because the first scheduled run
    // writes the same probe file.
    const isVersioned =
      isShared(found) && !settings.isAppendOnly && (await deleteFreesSpace(opened)) === false
    await persistently(() => callAdmin(client, 'backup.schedule', { schedule }, SLOW), named).catch(
      (error: CommandError) => {
        throw error.code === 'bad-request' ? refusal(error, schedule, earlier) : error
      },
    )
    const warnings: string[] = []
    // The node has stored the settings already, unless the target is full. This tells the caller.
    await storeSettings(opened, settings).catch(({ message }: Error) =>
      warnings.push(`the settings are not stored on the target yet: ${message}`),
    )
    if (isVersioned)
      warnings.push(
        `${location} keeps deleted files as old versions, so the retention frees no room there. Give the bucket a lifecycle rule that expires noncurrent versions`,
      )
    return warnings
  }
  const runner = isShared(found) ? null : (memberOf(status, member ?? null) ?? status).name
  return { location, settings, runner, isFirst: before === null, losses, apply }
}

/**
 * Returns the error for a target that the caller could open, but the node cannot. It says that the
 * earlier schedule stays in force.
 */
function refusal(
  { code, message }: CommandError,
  access: RepositoryAccess,
  earlier: string | undefined,
): CommandError {
  const key = access.key === null ? '--no-encryption' : '--key-file <file>'
  const byHand = onCluster(`backup run <folder> ${key}`)
  return new CommandError(
    code,
    earlier === undefined ? message : `${message}. The schedule to ${earlier} stays`,
    isShared(access)
      ? null
      : advice`Schedule an S3 bucket, or run this on a member with a folder that its node can write to.\nTo back up to a folder of this machine by hand, run: ${byHand}`,
  )
}

/**
 * Lists the backups that the new retention removes after the next run, and that the old one would
 * have kept.
 */
async function shortened(
  repository: Repository,
  clusterId: string,
  before: Settings | null,
  after: Settings,
): Promise<Loss[]> {
  if (before?.keep === after.keep && !before.isAppendOnly) return []
  const planning = { isAlone: false, next: { atMs: Date.now(), clusterId, tickMs: 0 } }
  const removedBy = async (settings: Settings | null) =>
    settings === null || settings.isAppendOnly
      ? []
      : (await planPrune(repository, tiersOf(settings.keep), planning)).removed
  const anyway = (await removedBy(before)).map(({ name }) => name)
  const removed = (await removedBy(after)).filter(({ name }) => !anyway.includes(name))
  const text = `After the next backup, the retention ${after.keep} removes ${backupsText(removed)}.`
  return removed.length === 0 ? [] : [{ kind: 'backups', text }]
}
