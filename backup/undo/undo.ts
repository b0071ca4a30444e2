/** Chooses a restore point or a backup, compares it with the present, and restores what differs. */

import { CommandError, failureOf } from '../../base/command-error.ts'
import { advice, joined, onCluster, type Text } from '../../base/pure/advice.ts'
import { timeText } from '../../base/pure/amounts.ts'
import { persistently, whileRenewing } from '../../client/admin/cluster-calls.ts'
import type { Client } from '../../client/client.ts'
import { counted } from '../../diagnosis/objects.ts'
import { stoppedText } from '../../functions/store/record.ts'
import { functionNames, recordAt } from '../../functions/store/versions.ts'
import { bucketOf } from '../../functions/workerd/account.ts'
import { type Access, accessOf } from '../../hosting/access.ts'
import { pathOf } from '../../options/object-paths.ts'
import { coversAppState } from '../../protocol/app-storage.ts'
import { R2_PREFIX } from '../../protocol/objects.ts'
import type { PointInfo } from '../../protocol/points.ts'
import type { UndoResult } from '../../protocol/undo.ts'
import { volumeBucketOf, volumePrefixOf } from '../../protocol/volumes.ts'
import { backupAt } from '../calls/list.ts'
import type { Repository } from '../repository.ts'
import { type Choices, choicesOf, earlierLines } from './choices.ts'
import { defaultPoint, isBeforeDeleteIn } from './default-point.ts'
import type { Counts } from './differences.ts'
import type { FrontEnd } from './front-end.ts'
import { type Job, NO_POINT, Restoration } from './restoration.ts'
import { backupSource, pointSource, type Source } from './sources.ts'
import { requireStateSpace } from './state-space.ts'
import { commandAt, isWhole, SCHEDULED, type Wanted, type When } from './wanted.ts'

const IN_BACKUPS =
  'A backup may have what no point has: add --from TARGET, or --from backup for the scheduled target.'

export interface Outcome {
  readonly summary: Omit<UndoResult, 'plan' | 'planId' | 'warnings'>
  readonly plan: readonly Text[]
  readonly planId: string
  /** The lines that report the result. */
  readonly ending: readonly Text[]
}

/**
 * Runs an undo. The caller lists `points`, because it decides how long the first request may take.
 */
export async function runUndo(
  client: Client,
  points: readonly PointInfo[],
  wanted: Wanted,
  frontEnd: FrontEnd,
): Promise<Outcome> {
  const { signal, openTarget } = frontEnd
  const access = await persistently(() => accessOf(client), { signal })
  const newestFirst = points.map((one) => pointSource(client, points, one, signal)).reverse()
  const job = { frontEnd, access, wanted, newestFirst }
  if (wanted.kind === 'files') await persistently(() => refuseAppState(access, wanted), { signal })
  if (!isWhole(wanted.kind)) await persistently(() => refuseVolume(client, wanted), { signal })
  if (openTarget) return undoFrom(job, await chooseBackup(client, wanted, openTarget))
  const from = (point: PointInfo): Promise<Outcome> =>
    whileRenewing(client, point.blob, () =>
      undoFrom(job, pointSource(client, points, point, signal)),
    )
  const point = await persistently(() => choosePoint(access, points, wanted), { signal })
  // Data that was written after the default restore point and then deleted exists only in the
  // point that was taken before that delete.
  const later = points.findLast((one) => one.id > point.id && isBeforeDeleteIn(one, wanted))
  if (wanted.when !== null || later === undefined) return from(point)
  frontEnd.warn(
    advice`point ${later.id} is newer than point ${point.id}, and was taken before a delete of this data. To go back to that one: ${commandAt(wanted, later.id)}`,
  )
  return from(point).catch((error) => {
    if (failureOf(error).code !== 'not-found') throw error
    return from(later)
  })
}

/**
 * Returns the undo of the whole app or volume from the same source, or its plan if that is open.
 */
function wholeCommand({ when, targetFlags }: Wanted, kind: 'app' | 'volume', name: string): Text {
  const whole = { kind, from: name, to: name, targetFlags }
  if (when === null) return commandAt(whole, null, { 'dry-run': true })
  return 'id' in when
    ? commandAt(whole, when.id)
    : commandAt(whole, null, { at: timeText(when.untilMs) })
}

async function refuseAppState(access: Access, wanted: Wanted): Promise<void> {
  const { bucket, key } = pathOf(wanted.to)
  const name = (await functionNames(access)).find((one) => bucketOf(one) === bucket)
  if (name === undefined || !coversAppState(key)) return
  throw new CommandError(
    'unsafe',
    `${bucket} holds the state of the function ${name}, which must be restored whole`,
    advice`Use: ${wholeCommand(wanted, 'app', name)}. Its R2 objects are under ${bucket}/${R2_PREFIX}`,
  )
}

async function refuseVolume(client: Client, wanted: Wanted): Promise<void> {
  const { kind, to } = wanted
  const { volumes = [] } = await client.status()
  const found = volumes.find(({ name }) =>
    kind === 'files'
      ? pathOf(to).bucket === volumeBucketOf(name)
      : `${to}/`.startsWith(volumePrefixOf(name)),
  )
  if (found === undefined) return
  throw new CommandError(
    'unsafe',
    `${to} holds a part of the volume ${found.name}, which must be restored whole`,
    advice`Use: ${wholeCommand(wanted, 'volume', found.name)}`,
  )
}

async function chooseBackup(
  client: Client,
  { when }: Wanted,
  openTarget: () => Promise<Repository>,
): Promise<Source> {
  const repository = await openTarget()
  return backupSource(client, repository, await backupAt(repository, when))
}

async function choosePoint(
  access: Access,
  all: readonly PointInfo[],
  wanted: Wanted,
): Promise<PointInfo> {
  const { kind, to, when } = wanted
  const stopped = kind === 'app' && !when ? (await recordAt(access, to))?.stopped : undefined
  if (stopped?.is === 'restoring' && stopped.point === NO_POINT)
    throw new CommandError('unsafe', stoppedText(to, stopped))
  const meant = stopped?.is === 'restoring' ? { id: stopped.point } : when
  const point = meant ? all.findLast((one) => isMeant(meant, one)) : defaultPoint(all, wanted)
  if (point !== undefined) return point
  const which =
    meant === null ? '' : 'id' in meant ? ` ${meant.id}` : ` up to ${timeText(meant.untilMs)}`
  const { backup } = await access.client.status()
  const ofBackup =
    backup?.cron !== undefined && backup.ageMs !== null
      ? advice`To go back to the last backup: ${commandAt(wanted, null, { from: SCHEDULED })}\n`
      : ''
  throw new CommandError(
    'not-found',
    `there is no restore point${which}`,
    meant === null
      ? advice`${ofBackup}The first point is taken an hour after they are turned on, or by: ${onCluster('points take')}`
      : advice`List them with: ${onCluster('points')}`,
  )
}

function isMeant(when: When, { id, atMs }: Readonly<Record<'id' | 'atMs', number>>): boolean {
  return 'id' in when ? id === when.id : atMs <= when.untilMs
}

async function undoFrom(job: Job, source: Source): Promise<Outcome> {
  const { frontEnd, wanted } = job
  const { noun, id } = source
  const choose = async (own: Counts): Promise<Choices | null> =>
    wanted.when !== null || source.isRequested(wanted.kind) || own.added > 0
      ? null
      : choicesOf(wanted, source, own, async (one) => (await Restoration.of(job, one)).plan.visible)
  const restoration = await Restoration.of(job, source).catch(async (error) => {
    // `not-found` means that the app is not in this source, so list the earlier sources.
    const { code, message } = failureOf(error)
    const choices =
      code === 'not-found' && (await choose({ added: 0, changed: 0, removed: 0, same: 0 }))
    throw choices ? new CommandError(code, message, joined(choices.lines, '\n')) : error
  })
  const { app, volume, planId } = restoration
  if (frontEnd.ifPlan !== undefined && frontEnd.ifPlan !== planId)
    throw new CommandError(
      'compare-failed',
      'this undo would no longer do what its preview has shown, so nothing was changed',
      'Preview it again',
    )
  const { total, counts, visible, examples, isOpaque, databases, publicCount } = restoration.plan
  const choices =
    isOpaque || (!frontEnd.wantsAdvice && total > 0 && total === counts.same)
      ? null
      : await choose(visible)
  frontEnd.signal?.throwIfAborted()
  const remedy = choices?.lines ?? [
    advice`Choose an earlier ${noun} with --at${noun === 'point' ? advice`: ${onCluster('points')}` : ''}`,
  ]
  const title = `${noun} ${id} of ${timeText(source.atMs)} (${source.reason})`
  if (!isWhole(wanted.kind) && total === counts.removed)
    throw new CommandError(
      'not-found',
      `${title} has no ${wanted.kind} at ${JSON.stringify(wanted.from)}`,
      joined(
        [
          `Check the spelling. What was written after that time is not in this ${noun}.`,
          ...remedy,
          ...(noun === 'point' ? [IN_BACKUPS] : []),
        ],
        '\n',
      ),
    )
  const plan = [
    volume
      ? `From ${title}:`
      : `From ${title}: ${counts.added} to bring back, ${counts.changed} to change, ${counts.removed} to remove, ${counts.same} unchanged.`,
    ...((app ?? volume)?.notes ?? examples),
    ...(app && databases.size > 0 ? ['Its databases go back to that time.'] : []),
    ...(publicCount > 0
      ? [`Anybody can read ${counted(publicCount, 'file')} again, by the ACL public-read.`]
      : []),
  ]
  const dryRun = wanted.isDryRun
  const summary = { [noun]: id, ...counts, dryRun, pointBefore: null }
  if (!isWhole(wanted.kind) && total === counts.same)
    return { summary, plan, planId, ending: ['Nothing differs.', ...remedy] }
  if (choices?.isRefused) {
    const why = `${title} brings nothing back, and would remove ${visible.removed} and change ${visible.changed}`
    if (!dryRun)
      throw new CommandError('not-found', `${why}, so nothing was changed`, joined(remedy, '\n'))
    plan.push('Without --at this undo is refused, because it brings nothing back.', ...remedy)
  }
  if (
    wanted.when === null &&
    !choices?.isRefused &&
    ((volume && wanted.to === wanted.from) || counts.changed + counts.removed > 0)
  )
    plan.push(...(await earlierLines(wanted, source)))
  await requireStateSpace(job.access.client, restoration.plan.growthBytes, {
    hasParts: !isWhole(wanted.kind),
  })
  if (dryRun) return { summary, plan, planId, ending: ['Nothing was changed.'] }
  const done = await restoration.run(await frontEnd.confirm(plan))
  const ending = [...restoration.plan.versions.lines, `Restored. ${restoration.wayBack}`.trim()]
  return { summary: { ...summary, ...done }, plan, planId, ending }
}
