/**
 * What the loss of a machine would cost at the cluster's current size, and the best next step to
 * reduce that risk.
 */

import { onCluster, onMember } from '../base/pure/advice.ts'
import { isFolderLocation } from '../protocol/backup-files.ts'
import type { BackupStatus, FolderRisks, MemberStatus, NodeStatus } from '../protocol/status.ts'
import { ADD_VOTER } from './alarms.ts'
import { scheduleStep } from './backup-places.ts'
import {
  durationText,
  type Finding,
  finding,
  listed,
  type Step,
  sizeText,
  step,
} from './finding.ts'
import { neededForUploads, objectsOf } from './objects.ts'

export interface Outlook {
  /**
   * What it costs if a machine is destroyed, in full sentences. Null while this node is not a
   * member.
   */
  readonly loss: string | null
  /**
   * The most useful next step: a backup, another machine, or alerts. Null if all of these exist.
   */
  readonly nextStep: Step | null
  /**
   * Present if there are backups, but none would survive the loss of the cluster's machines. It
   * gives the reason, as a clause for the first line of `status`, and does not change `health`.
   */
  readonly backupRisk?: string
}

export function outlookOf(status: NodeStatus, toleratedFailures: number): Outlook {
  if (status.memberId === null) return { loss: null, nextStep: null }
  if (status.leaderId === null) return { loss: lossInOutage(status), nextStep: null }
  const backupRisk = status.isDrill ? undefined : backupRiskOf(status)
  return {
    loss: lossText(status, toleratedFailures),
    nextStep: status.isDrill ? null : nextStep(status),
    ...(backupRisk !== undefined && { backupRisk }),
  }
}

function steadyOf({ members }: NodeStatus): MemberStatus[] {
  return members.filter(({ isOftenAway }) => !isOftenAway)
}

function lossText(status: NodeStatus, toleratedFailures: number): string {
  const steady = steadyOf(status)
  const voters = steady.filter(({ role }) => role === 'voter')
  const { oneCopyBytes, chunks = 0, fewestCopies = 0 } = objectsOf(status) ?? {}
  const hasSingle = oneCopyBytes ?? (chunks > 0 && fewestCopies < 2)
  const size = oneCopyBytes ? `${sizeText(oneCopyBytes)} of ` : ''
  const files = hasSingle ? [`${size}files with one copy`] : []
  const ofAll = `If all are lost, ${totalLoss(status)}.`
  if (steady.length === 1) return `If ${voters[0]?.name} is lost, ${totalLoss(status)}.`
  if (voters.length === 1) {
    const standBys = steady.filter(({ role }) => role === 'learner')
    const heir = standBys.find(({ link }) => link !== 'down') ?? standBys[0]
    const writes =
      heir?.link === 'down'
        ? `all writes since ${heir.name} went out of reach`
        : `the last writes that ${heir?.name} has not received`
    return `If ${voters[0]?.name} is lost, the cluster stops until you recover it on ${heir?.name}, without ${listed([writes, ...files])}. ${ofAll}`
  }
  const data = files.length > 0 ? `${files[0]} can be lost` : 'no data is lost'
  if (toleratedFailures === 0) {
    const which =
      voters.length === 2 ? voters.map(({ name }) => name).join(' or ') : 'one more voter'
    const until = voters.length === 2 ? 'you recover it on the other' : 'a majority is back'
    return `If ${which} is lost, the cluster stops until ${until}, and ${data}. ${ofAll}`
  }
  const needed = neededForUploads(status)
  const uploads = needed.length > 0 ? ` Uploads need ${listed(needed)}.` : ''
  return `If one member is lost, the cluster goes on, and ${data}.${uploads} ${ofAll}`
}

/**
 * Describes the possible loss during an outage. The unreachable members may already be destroyed,
 * so this says what a recovery without them would lack.
 */
function lossInOutage(status: NodeStatus): string {
  const absent = steadyOf(status).filter(({ link }) => link === 'down')
  const ofAll = `If all are lost, ${totalLoss(status)}.`
  if (absent.length === 0) return ofAll
  const { unreadableChunks = 0 } = objectsOf(status) ?? {}
  const [verb, they] = absent.length === 1 ? ['is', 'it has'] : ['are', 'they have']
  const what = unreadableChunks > 0 ? 'the files and the last writes' : 'the last writes'
  return `If ${listed(absent.map(({ name }) => name))} ${verb} lost, a recovery gives the cluster without ${what} that only ${they}. ${ofAll}`
}

/** Returns the last backup of each target. */
function backupsOf({ backup }: NodeStatus): NonNullable<BackupStatus['others']> {
  const { ageMs = null, target = '', others = [] } = backup ?? {}
  // Without a schedule, `ageMs` is the age of the last backup to any target, and so usually repeats
  // an entry of `others`. It does not if the stored record of that backup names no target.
  const isRepeated = target === '' && others.some((one) => one.ageMs === ageMs)
  return ageMs === null || isRepeated ? others : [...others, { ...backup, target, ageMs }]
}

function survives({ isBesideData, isOfRemovedMember }: FolderRisks): boolean {
  return !isBesideData && !isOfRemovedMember
}

function backupRiskOf(status: NodeStatus): string | undefined {
  const all = backupsOf(status)
  if (all.some(survives)) return undefined
  if ([status.backup, ...all].some((one) => one?.isBesideData))
    return 'the backup is on the same disk'
  return all.length > 0 ? 'the backup is on a machine that was removed' : undefined
}

function totalLoss(status: NodeStatus): string {
  const { backup } = status
  const [newest] = backupsOf(status)
    .filter(survives)
    .toSorted((a, b) => a.ageMs - b.ageMs)
  if (newest === undefined)
    return `all data is gone: ${backupRiskOf(status) ?? 'there is no backup'}`
  const isDoubtful =
    newest.target === (backup?.target ?? '') && (backup?.damagedFiles || backup?.readFailure)
  const doubt = isDoubtful ? ', but it may not be whole' : ''
  const condition = isFolderLocation(newest.target) ? ', provided that its folder survives' : ''
  return `the backup of ${durationText(newest.ageMs)} ago is left${condition}${doubt}`
}

function nextStep(status: NodeStatus): Step | null {
  const { length } = steadyOf(status)
  const { cron, isBesideData } = status.backup ?? {}
  if (cron === undefined || (isBesideData && length === 1) || backupRiskOf(status))
    return scheduleStep(status, 'Back up daily')
  if (length === 1)
    return step(
      'Add a second machine, which keeps a copy of everything. On a member',
      onMember('invite'),
    )
  if (length === 2)
    return step('Add a third machine, so that any one may fail. On a member', onMember('invite'))
  if (status.alerts !== undefined) return null
  return step('Get a message when something fails', onCluster('alerts set <url>'))
}

export function singleVoterFindings(status: NodeStatus): Finding[] {
  const steady = steadyOf(status)
  if (steady.filter(({ role }) => role === 'voter').length !== 1) return []
  const problem = 'One machine has the only vote. Three machines survive the loss of one.'
  const promoting = [
    step(
      'Two stand-bys get votes as soon as both run, have caught up, and have memory for the state',
    ),
    step('If you have set max-voters below 3', onCluster('config set max-voters=3')),
  ]
  const steps = status.isDrill ? [] : steady.length < 3 ? ADD_VOTER : promoting
  return [finding('single-voter', { problem, steps })]
}
