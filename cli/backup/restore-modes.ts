/**
 * What `backup restore` says about a backup, and what `--take-over` and `--drill` change in the
 * restored state. With `--take-over` the new cluster replaces the old one, whereas a drill is only
 * a test.
 */

import { nullIfDamaged } from '../../backup/damage.ts'
import { withNotes } from '../../backup/new-cluster/inheritance.ts'
import type { Repository, StoredBackup } from '../../backup/repository.ts'
import { BACKUP_NOTES, isSchedule, isSettings } from '../../backup/schedule.ts'
import { settingsOn } from '../../backup/settings.ts'
import { isSameLocation } from '../../backup/target.ts'
import { addressOf } from '../../backup/targets/kinds.ts'
import { advice, locally, type Text } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { derive } from '../../client/locate/find-cluster.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { knownEpochs } from '../../node/members/member-secret.ts'
import type { OldState } from '../../node/snapshots/reseed.ts'
import { dataFlag, pastable } from '../../options/data-flag.ts'
import { FORMER_LAYOUT_NOTE, noteValue } from '../../protocol/notes.ts'
import { WEBHOOK_NOTE } from '../../protocol/webhook.ts'
import { type Invocation, markDone, switchFlag } from '../command.ts'
import type { Destination } from '../data/destination.ts'
import { keyFileOf } from './given.ts'

export const OLD_DISKS =
  'Old disks that join keep the chunks of files that are not in this backup for 7 days.'
const DRILL =
  'It is a drill: it sends no alerts, orders no certificates, runs no triggers and makes no backups. Its apps have no network.'

export function describe({
  id,
  atMs,
  clusterId,
  stateBytes,
  chunkBytes,
  missing,
}: StoredBackup): string {
  const taken = new Date(atMs).toISOString().replace(/\.\d+/, '')
  const state =
    missing.length === 0
      ? 'whole when it was made'
      : 'NOT whole, because the cluster had lost chunks'
  return `Backup ${id} of ${taken}, of cluster ${clusterId}: ${sizeText(stateBytes + chunkBytes)}, ${state}.`
}

export function planOf(invocation: Invocation, { location, owner }: Repository): string[] {
  if (switchFlag(invocation, 'drill')) return [DRILL]
  if (!switchFlag(invocation, 'take-over'))
    return ['It sends alerts and runs triggers. For a copy beside the living cluster, add --drill.']
  return [
    `It takes ${location} over: cluster ${owner} can back up there no more, and its backups expire by the retention.`,
    OLD_DISKS,
  ]
}

/** Returns the target and its key as words of another command. */
export function targetWords(invocation: Invocation): string {
  const file = keyFileOf(invocation)
  return `${pastable(addressOf(invocation.args[0], invocation.io.env).location)} ${file === null ? '--no-encryption' : `--key-file ${pastable(file)}`}`
}

/**
 * Returns a sentence that says whether tokens and S3 keys stay valid. A backup does not hold the
 * topic, but it holds the admin token that is derived from it, and so shows whether the given topic
 * is the old one.
 */
export async function topicLine(
  { io }: Invocation,
  { topic, isDrill }: Destination,
  old: OldState,
  { tokens }: StoredBackup,
): Promise<string> {
  const keys = 'role tokens and generated S3 keys'
  if (isDrill) return `It has a topic of its own, and so other ${keys}.`
  if (topic === null) return `Under the old topic, ${keys} stay valid. Under a new one they change.`
  const derived = await derive(topic, io.env)
  return knownEpochs(old.record.access).some(({ epoch, secret }) =>
    tokens.includes(derived.tokens('admin', epoch, secret)),
  )
    ? `It has the old topic, so ${keys} stay valid.`
    : `It has a NEW topic, so ${keys} change. To keep them, give its first start the old topic.`
}

export function silenced(old: OldState): [OldState, line: string] {
  const names = [WEBHOOK_NOTE, FORMER_LAYOUT_NOTE, ...Object.values(BACKUP_NOTES)]
  return [withNotes(old, Object.fromEntries(names.map((name) => [name, null]))), DRILL]
}

/**
 * With `--take-over`, makes the new cluster the owner of the target, and carries the backup
 * schedule over. Returns the state to restore, and a sentence for the report.
 */
export async function withBackups(
  invocation: Invocation,
  [repository, backup]: [Repository, StoredBackup],
  old: OldState,
  { path, clusterId }: Readonly<Record<'path' | 'clusterId', string>>,
): Promise<[OldState, line: Text]> {
  const schedule = noteValue(old.record.access?.notes?.[BACKUP_NOTES.schedule] ?? '', isSchedule)
  const { location } = repository
  // Find out whether the restored schedule is for this target. A stored schedule may have no
  // repository id, but a backup with `tickMs` was made by the schedule, which shows too that the
  // schedule uses this target.
  const isOfTarget =
    schedule !== null &&
    (schedule.repository === repository.id ||
      isSameLocation(location, schedule.location) ||
      backup.tickMs !== undefined)
  if (!switchFlag(invocation, 'take-over')) {
    const command = locally(
      `backup ${isOfTarget ? 'schedule' : 'init'} ${targetWords(invocation)} --take-over ${dataFlag(path)}`,
    )
    return [
      old,
      advice`It makes no backups. If it replaces the old cluster, run once it has started: ${command}`,
    ]
  }
  // Prefer the settings that are stored on the target, which are the newest. The retention in an
  // older backup might prune backups that the current one keeps.
  const settings = isOfTarget
    ? await settingsOn(repository).then((stored) => stored ?? schedule, nullIfDamaged)
    : null
  await repository.giveTo(clusterId)
  markDone(invocation, `${location} is taken from the old cluster`)
  if (schedule === null)
    return [
      old,
      `It has taken ${location} over. The backup has no schedule, so it makes no backups.`,
    ]
  if (settings === null)
    return [
      old,
      advice`It has taken ${location} over, but not the schedule for ${escapeControls(schedule.location)}. \`${locally(`status ${dataFlag(path)}`)}\` will say how to resume that.`,
    ]
  const renewed = {
    ...isSettings.pick(settings),
    key: schedule.key,
    ...addressOf(invocation.args[0], invocation.io.env),
    repository: repository.id,
    clusterId,
    member: old.record.configuration.nextMemberId,
    sinceMs: Date.now(),
  }
  return [
    withNotes(old, { [BACKUP_NOTES.schedule]: renewed }),
    `It backs up to ${location} at its start and then by "${escapeControls(settings.cron)}", and keeps ${escapeControls(settings.keep)}.`,
  ]
}
