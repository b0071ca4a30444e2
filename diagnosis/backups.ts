/** What `status` says about restore points and backups. */

import { advice, onCluster, onMachine, type Text } from '../base/pure/advice.ts'
import { receivedText } from '../protocol/advice.ts'
import { isFolderLocation } from '../protocol/backup-files.ts'
import type {
  BackupStatus,
  FolderRisks,
  MemberStatus,
  NodeStatus,
  PointsStatus,
} from '../protocol/status.ts'
import { scheduleStep } from './backup-places.ts'
import {
  durationText,
  type Finding,
  finding,
  memberOf,
  type Step,
  sizeText,
  step,
} from './finding.ts'
import type { FindingKind } from './kinds.ts'
import { counted } from './objects.ts'

/**
 * Describes a schedule in words. If there is no such function, or it returns null, the expression
 * is shown as it is.
 */
type InWords = (schedule: string) => string | null

export function pointsText(
  { schedule, count, bytes, newestAgeMs }: PointsStatus,
  inWords?: InWords,
): Text {
  const held =
    newestAgeMs === null
      ? 'no restore point'
      : `${counted(count, 'restore point')}, ${sizeText(bytes)}, the newest ${durationText(newestAgeMs)} old`
  if (schedule === null)
    return advice`${held}; turn them on: ${onCluster('config set restore-points=on')}`
  return `${held}; ${inWords?.(schedule) ?? `schedule ${schedule}`}`
}

export function backupText(
  backup: BackupStatus,
  members: readonly MemberStatus[] = [],
  inWords?: InWords,
): string {
  const { ageMs, cron, target, isVersioned, others = [] } = backup
  const machineOf = ({ memberId, isOfRemovedMember }: FolderRisks): string => {
    if (isOfRemovedMember) return ', on a removed machine'
    const owner = members.find((one) => one.memberId === memberId)
    if (owner === undefined || members.length === 1) return ''
    return ` on ${owner.name}${owner.link === 'down' ? ', which is out of reach' : ''}`
  }
  const last = ageMs === null ? 'none yet' : `${durationText(ageMs)} old`
  const ofOthers = others.map((one, at) => {
    // Different targets can have the same path, such as disks that are swapped at one mount point,
    // or a folder that was emptied and prepared again.
    const isReplaced = [target, ...others.slice(at + 1).map((later) => later.target)].includes(
      one.target,
    )
    const where = isReplaced ? `another target that was at ${one.target}` : one.target
    return `${durationText(one.ageMs)} old in ${where}${machineOf(one)}`
  })
  const versioning = isVersioned ? ['the bucket keeps old versions, so pruning frees no room'] : []
  if (cron !== undefined)
    return [
      last,
      `${inWords?.(cron) ?? `at ${cron}`} to ${target}${machineOf(backup)}`,
      ...versioning,
      ...ofOthers,
    ].join('; ')
  // Without a schedule, `ageMs` is the age of the last backup to any target, and so usually repeats
  // an entry of `others`. It does not if the stored record of that backup names no target.
  const isRepeated = others.some((one) => one.ageMs === ageMs)
  return [...(isRepeated ? [] : [last]), ...ofOthers, 'no schedule'].join('; ')
}

/**
 * The command that starts a scheduled run now. Without a target or flags, it keeps all settings,
 * and never prepares a new target.
 */
const AGAIN = 'backup schedule'

function scheduleFindings(status: NodeStatus, backup: BackupStatus): Finding[] {
  const { target, ageMs, failure, pruneFailure, readFailure, damagedFiles } = backup
  const runner = memberOf(status, backup.memberId ?? null)
  const where = isFolderLocation(target ?? '')
    ? ` on ${runner?.name ?? 'a member with that folder'}`
    : ''
  // A folder exists on one machine only, and a command that reads it must run there.
  const there = (words: string): Text =>
    where === '' ? onCluster(words) : onMachine(runner?.name ?? 'a member', words)
  const again = step(`To try at once, with the same settings, run${where}`, there(AGAIN))
  const findings: Finding[] = []
  const add = (kind: FindingKind, problem: Text, ...steps: Step[]): void =>
    void findings.push(finding(kind, { problem, steps }))
  const last =
    ageMs === null
      ? 'There is no whole backup yet.'
      : `The last whole one is ${durationText(ageMs)} old.`
  // Detect that the member with the folder is no longer in the cluster. The folder may still exist,
  // for example on a shared volume. The oldest versions report neither `keep` nor `memberId`, so
  // nothing can be concluded for them.
  const isOrphaned =
    where !== '' && runner === undefined && (backup.memberId ?? backup.keep) !== undefined
  const remedies =
    backup.isOfRemovedMember || isOrphaned
      ? [
          step(
            'If that folder still exists, copy or mount it to the same path on a member, and run there',
            there(AGAIN),
          ),
          scheduleStep(status, 'Otherwise begin anew', ' --new'),
        ]
      : [step('Fix the cause. A failed run is repeated by itself'), again]
  if (failure)
    add(
      'backup-failed',
      advice`The backup to ${target} has failed: ${receivedText(failure)}. ${last}`,
      ...(backup.isInherited
        ? [step(`If the old cluster is gone for good, run${where}`, there(`${AGAIN} --take-over`))]
        : remedies),
    )
  else if (backup.isLate && runner?.link === 'down')
    add(
      'backup-late',
      `The backup to ${target} is late, because ${runner.name} has that folder, and is out of reach. ${last}`,
      step(`Bring ${runner.name} back`),
      scheduleStep(status, 'If it is gone for good, begin anew', ' --new'),
    )
  else if (backup.isLate)
    add(
      'backup-late',
      `The backup to ${target} is late: it still runs, or the member with its folder is down. ${last}`,
      step(`Wait for its end${runner ? `, or start ${runner.name} if it is down` : ''}`),
    )
  if (pruneFailure)
    add(
      'backup-prune-failed',
      `Old backups in ${target} could not be removed: ${pruneFailure}. New backups are not affected until it is full.`,
      step('Fix the cause. Each run tries again'),
      step(
        `If the cluster is not meant to delete there, prune from another machine, and run${where}`,
        there(`${AGAIN} --prune off`),
      ),
    )
  if (readFailure)
    add(
      'backup-unreadable',
      `Files in ${target} could not be read back: ${readFailure}. They may be whole, but a restore must read them.`,
      step('Check the disk, or let the S3 keys read all files'),
      again,
    )
  if (backup.lacksRoom)
    add(
      'backup-copies-missing',
      `${target} has no room for the second copies of some keys and metadata. The backups are whole, but one damaged file could now cost several, and the target is nearly full.`,
      step('Make room there, or schedule a shorter --keep. The next run adds the copies'),
      again,
    )
  if (damagedFiles)
    add(
      'backup-damaged',
      `${target} has ${counted(damagedFiles, 'damaged file')}, so some backups are not whole.`,
      step(
        `To replace what the cluster still has, and to see what is lost, run${where}`,
        there('backup verify --repair'),
      ),
      step(
        'Check that disk. If damage remains, back up again, which ends this warning and keeps those backups',
        onCluster(AGAIN),
      ),
    )
  return findings
}

export function backupFindings(status: NodeStatus): Finding[] {
  const { backup, points } = status
  const findings = backup ? scheduleFindings(status, backup) : []
  if (points?.evictedMsAgo !== undefined) {
    const problem = `A restore point was removed early ${durationText(points.evictedMsAgo)} ago, because the disks, max-state or restore-points-share had no room. Undo reaches less far back.`
    findings.push(
      finding('points-evicted', {
        problem,
        steps: [
          step('See which are left', onCluster('points')),
          step('So that no more go, add room or raise restore-points-share'),
          step(
            'End this warning, which otherwise lasts for a day',
            onCluster('points acknowledge'),
          ),
        ],
      }),
    )
  }
  return findings
}
