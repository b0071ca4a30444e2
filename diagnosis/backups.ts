/** What `status` says about restore points and backups. */
import type { BackupStatus, NodeStatus, PointsStatus } from '../protocol/status.ts'
import { durationText, type Finding, finding, sizeText, step } from './finding.ts'
import { counted } from './objects.ts'

export function pointsText({ schedule, count, bytes, newestAgeMs }: PointsStatus): string {
  const held =
    newestAgeMs === null
      ? 'no restore point'
      : `${counted(count, 'restore point')}, ${sizeText(bytes)}, the newest ${durationText(newestAgeMs)} old`
  if (schedule === null) return `${held}; turn them on: raft-p2p config set restore-points=on`
  return `${held}; schedule ${schedule}`
}

export function backupText({ ageMs, cron, target }: BackupStatus): string {
  const last = ageMs === null ? 'none yet' : `${durationText(ageMs)} old`
  return `${last}; ${cron === undefined ? 'no schedule' : `at ${cron} to ${target}`}`
}

export function backupFindings({ backup, points }: NodeStatus): Finding[] {
  const findings: Finding[] = []
  if (backup?.failure || backup?.isLate) {
    const last =
      backup.ageMs === null
        ? 'There is no whole backup yet.'
        : `The last whole one is ${durationText(backup.ageMs)} old.`
    const what = backup.failure
      ? `has failed: ${backup.failure}`
      : 'is late: it still runs, or the member with its folder is down'
    const steps = [
      step('Fix the cause. A failed run is repeated by itself'),
      step(
        'To try at once, or on another member, set the schedule again',
        'raft-p2p backup schedule <target> --key-file <file>',
      ),
    ]
    findings.push(
      finding(backup.failure ? 'backup-failed' : 'backup-late', {
        problem: `The backup to ${backup.target} ${what}. ${last}`,
        steps,
      }),
    )
  }
  if (points?.evictedMsAgo !== undefined) {
    const problem = `A restore point was removed early ${durationText(points.evictedMsAgo)} ago, because the disks or restore-points-share had no room. Undo reaches less far back.`
    findings.push(
      finding('points-evicted', {
        problem,
        steps: [
          step('See which are left', 'raft-p2p points'),
          step('Add room, or keep fewer points. This warning ends after a day'),
        ],
      }),
    )
  }
  return findings
}
