/** `backup schedule`. Each setting that the command omits stays as it is. */

import { currentStatus, persistently, SLOW } from '../../backup/cluster-calls.ts'
import { planPrune } from '../../backup/prune.ts'
import { Repository } from '../../backup/repository.ts'
import {
  BACKUP_STORED_OPERATION,
  isSettings,
  levelProblem,
  type Settings,
} from '../../backup/schedule.ts'
import { storeSettings, tiersOf } from '../../backup/settings.ts'
import { isSameLocation } from '../../backup/target.ts'
import { isShared } from '../../backup/targets/kinds.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import { joinedRetention } from '../../base/retention.ts'
import type { Client } from '../../client/client.ts'
import { memberOf, sizeText } from '../../diagnosis/finding.ts'
import { checkCron } from '../../functions/build/project/cron.ts'
import { BACKUP_SCHEDULE_OPERATION } from '../../protocol/points.ts'
import { CommandError, EXIT, type Invocation, type Run, report, warn } from '../command.ts'
import { withFiles } from '../objects/requests.ts'
import { DEFAULTS } from './defaults.ts'
import { findTarget, KEEP_OUTSIDE } from './init.ts'
import { backupsText, isAgreed } from './losses.ts'
import { givenSettings, settingsOf } from './settings.ts'

export const schedule: Run = (invocation) =>
  withFiles(invocation, 'admin', (client) =>
    (invocation.args[0] === 'off' ? end : begin)(invocation, client),
  )

async function end(invocation: Invocation, client: Client): Promise<number> {
  const what = [
    'The cluster makes no more backups. Those on the target stay, and so do its settings.',
  ]
  const value = { target: null }
  if (!(await isAgreed(invocation, { what, losses: [], value }))) return EXIT.ok
  await client.admin(BACKUP_SCHEDULE_OPERATION, { schedule: null })
  return report(invocation, value, what)
}

async function begin(invocation: Invocation, client: Client): Promise<number> {
  const given = givenSettings(invocation)
  if (given.cron !== undefined)
    await checkCron({ text: given.cron, expression: given.cron }, '--cron')
  const found = await findTarget(invocation, client, 'schedule')
  const [{ location, repository, schedule: old }, status] = [found, await currentStatus(client)]
  const before = repository && (await settingsOf(repository, old, { ...status, ...given }))
  // The schedule takes its settings along to a new target, but its retention not to older backups.
  const hasBackups = repository !== null && (await repository.names()).length > 0
  const moved = {
    ...DEFAULTS,
    ...old,
    ...(hasBackups && { keep: joinedRetention(DEFAULTS.keep, old?.keep ?? '') }),
  }
  const settings = isSettings.pick({ ...(before ?? moved), ...given })
  const { cron, keep, bytesPerSecond, isAppendOnly } = settings
  // A node of 0.4.0 would ignore the setting and prune. It refuses this operation instead.
  if (isAppendOnly) await persistently(() => client.admin(BACKUP_STORED_OPERATION))

  const isKept = invocation.args[0] === undefined && !status.backup?.isInherited
  const member = isKept ? status.backup?.memberId : undefined
  const risk = levelProblem({ ...settings, location, member }, status)
  if (risk !== null) throw new CommandError('unsupported', risk)
  const runner = isShared(found) ? 'The leader' : (memberOf(status, member ?? null) ?? status).name
  const what = [
    `${runner} backs up to ${location} now, and then at ${cron} in UTC, and ${isAppendOnly ? 'removes nothing. A prune ' : ''}keeps the last one of each period in ${keep}.`,
    ...(bytesPerSecond ? [`It sends at most ${sizeText(bytesPerSecond)} a second.`] : []),
  ]
  const losses = [...found.losses]
  const earlier = status.backup?.target
  if (earlier !== undefined && !isSameLocation(location, earlier))
    losses.push(`A cluster has one schedule, so that to ${earlier} ends. Its backups stay.`)
  if (hasBackups)
    losses.push(...(await shortened(repository, `${status.clusterId}`, before, settings)))
  const value = { target: location, cron, keep }
  if (!(await isAgreed(invocation, { what, losses, value }))) return EXIT.ok

  const wanted = { ...(await found.prepare()), ...settings, member }
  await persistently(() => client.admin(BACKUP_SCHEDULE_OPERATION, { schedule: wanted }, SLOW))
  // A node of 0.4.0 does not store them. A newer one has, unless the target is full.
  await storeSettings(repository ?? (await Repository.open(wanted)), settings).catch(
    ({ message }: Error) =>
      warn(invocation.io, `the settings are not stored on the target yet: ${message}`),
  )
  return report(invocation, value, [
    ...what,
    ...(before === null ? [KEEP_OUTSIDE] : []),
    advice`See the result with: ${onCluster('status')}`,
  ])
}

/** Names the backups that go after the first run, and would have stayed by the earlier settings. */
async function shortened(
  repository: Repository,
  clusterId: string,
  before: Settings | null,
  after: Settings,
): Promise<string[]> {
  if (before?.keep === after.keep && !before.isAppendOnly) return []
  const planning = { isAlone: false, next: { atMs: Date.now(), clusterId, tickMs: 0 } }
  const removedBy = async (settings: Settings | null) =>
    settings === null || settings.isAppendOnly
      ? []
      : (await planPrune(repository, tiersOf(settings.keep), planning)).removed
  const anyway = (await removedBy(before)).map(({ name }) => name)
  const removed = (await removedBy(after)).filter(({ name }) => !anyway.includes(name))
  return removed.length === 0
    ? []
    : [`After the next backup, the retention ${after.keep} removes ${backupsText(removed)}.`]
}
