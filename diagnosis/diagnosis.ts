/**
 * Turns the status of one node into what an operator needs: what is wrong, what to run, and what
 * the next failure does. Pure. The terminal and the dashboard show the same findings. The texts
 * hold names from other machines: the caller escapes them.
 */

import { advice, locally, onMachine } from '../base/pure/advice.ts'
import type { MemberStatus, NodeStatus } from '../protocol/status.ts'
import { alarmFindings } from './alarms.ts'
import { backupFindings } from './backups.ts'
import { backlogOf } from './catch-up.ts'
import { withCauses, withOtherWrites } from './causes.ts'
import { domainFindings } from './domains.ts'
import { admitCommand, type Finding, finding, JOIN, listed, nodeWords, step } from './finding.ts'
import { hasAlarm, hostFindings, storesNothing } from './hosts.ts'
import { type Severity, specOf } from './kinds.ts'
import { missingLink } from './links.ts'
import { memoryFindings } from './memory.ts'
import { filesCaveat, objectFindings } from './objects.ts'
import { steadyLinkFindings } from './often-away.ts'
import { type Outlook, outlookOf, singleVoterFindings } from './outlook.ts'
import { overdueOf, unheardSteps, unlinkedText } from './reach.ts'
import { timeoutFindings } from './timeouts.ts'
import { volumeFindings } from './volumes.ts'
import { zoneFindings } from './zones.ts'

export { causesIn } from './causes.ts'
export type { Finding, Step } from './finding.ts'
export { admitCommand, durationText, shellWord, sizeText, step } from './finding.ts'
export { FREE_BYTES_MIN, FSYNC_MS_SLOW } from './hosts.ts'

/** The conclusions that `raft-p2p status` draws from a `NodeStatus`. */
export interface Diagnosis extends Outlook {
  /**
   * The verdict. `degraded` means that the cluster works despite a warning or a critical finding.
   * `waiting` means waiting for founders, for admission, for an election or for the replay of the
   * log. `down` means that writes fail on this node.
   */
  readonly health: 'healthy' | 'degraded' | 'waiting' | 'down'
  /**
   * What the next failure of a voter does. Example: "2 of 3 votes alive: one more failure stops
   * writes".
   */
  readonly nextFailure: string
  /** How many more voters may fail, whichever they are, while writes go on. */
  readonly toleratedFailures: number
  /** What is wrong, the most severe first. */
  readonly findings: readonly Finding[]
}

const ORDER: readonly Severity[] = ['critical', 'warning', 'notice']
const FINDERS = [
  alarmFindings,
  steadyLinkFindings,
  hostFindings,
  memoryFindings,
  objectFindings,
  zoneFindings,
  backupFindings,
  domainFindings,
  volumeFindings,
  timeoutFindings,
  startFindings,
  singleVoterFindings,
  withheldFindings,
]

export function diagnose(status: NodeStatus): Diagnosis {
  if (status.entriesToReplay !== undefined) return replaying(status.entriesToReplay)
  const found = FINDERS.flatMap((find) => find(status)).sort(
    (a, b) => ORDER.indexOf(a.severity) - ORDER.indexOf(b.severity),
  )
  const health = healthOf(status, found)
  const isWritable = health === 'healthy' || health === 'degraded'
  const findings = withCauses(status, withOtherWrites(found, isWritable))
  const tolerated = status.leaderId === null ? 0 : votesReady(status) - status.quorum.needed
  const toleratedFailures = Math.max(0, tolerated)
  return {
    health,
    nextFailure: nextFailure(status),
    toleratedFailures,
    ...outlookOf(status, toleratedFailures),
    findings,
  }
}

/**
 * The diagnosis of a node that is still replaying its log. The rest of its status is outdated, so
 * no findings are derived from it.
 */
function replaying(entries: number): Diagnosis {
  return {
    health: 'waiting',
    nextFailure: `this node replays its log, with ${entries} ${entries === 1 ? 'entry' : 'entries'} left`,
    toleratedFailures: 0,
    loss: null,
    nextStep: null,
    findings: [],
  }
}

/**
 * A named user sees only `part` of the `whole` status. If that hides a fault, this sets `withheld`,
 * so that the user's verdict is no better than an administrator's, without revealing what is wrong.
 */
export function withVerdictOf(whole: NodeStatus, part: NodeStatus): NodeStatus {
  const real = diagnose(whole)
  if (real.health === 'healthy') return part
  const seen = diagnose(part)
  if (real.health === 'down' && seen.health !== 'down') return { ...part, withheld: 'down' }
  const worst = real.findings[0]?.severity ?? 'notice'
  if (worst === 'notice' || seen.findings.some(({ severity }) => severity === worst)) return part
  return { ...part, withheld: worst }
}

function withheldFindings({ withheld }: NodeStatus): Finding[] {
  if (withheld === undefined) return []
  return [
    finding('details-withheld', {
      severity: withheld === 'warning' ? 'warning' : 'critical',
      problem: 'The cluster has a fault whose details your user may not see.',
      steps: [step('Tell an administrator')],
    }),
  ]
}

/** Whether the node knows its cluster, but has not been admitted yet. */
export function awaitsAdmission(status: NodeStatus): boolean {
  const { clusterId, memberId, members, snapshot, lastIndex } = status
  // A node that has received entries or a snapshot offer is a member, because only members get
  // those.
  const isAdmitted =
    lastIndex > 0 || (snapshot?.state ?? 'idle') !== 'idle' || hasAlarm(status, 'memory-short')
  return clusterId !== null && memberId === null && members.length === 0 && !isAdmitted
}

export function needsInvitationText({ name }: NodeStatus): string {
  return `${name} needs a valid invitation, because the topic alone admits no node to this cluster.`
}

function healthOf(status: NodeStatus, findings: readonly Finding[]): Diagnosis['health'] {
  if (findings.some(({ kind }) => specOf(kind).isOutage)) return 'down'
  if (hasAlarm(status, 'refused-copy') || status.withheld === 'down') return 'down'
  if (status.leaderId === null) return 'waiting'
  // A known leader does not prove that writes work: it keeps its leadership while its followers
  // answer, even if they store nothing.
  const hasStopped = status.reports?.some((report) => storesNothing(status, report))
  if (hasStopped && votesAlive(status) < status.quorum.needed) return 'down'
  return findings.every(({ severity }) => severity === 'notice') ? 'healthy' : 'degraded'
}

/**
 * Returns the *able* voters: those that the leader reaches, and whose storage has not stopped
 * (`storesNothing`).
 */
function ableVoters(status: NodeStatus): MemberStatus[] {
  const { members, reports = [], leaderId } = status
  return members.filter((to) => {
    const report = reports.find(({ memberId }) => memberId === to.memberId)
    if (to.role !== 'voter' || (report !== undefined && storesNothing(status, report))) return false
    const lack = missingLink(status, { from: { memberId: leaderId }, to })
    return lack === undefined ? to.link !== 'down' : lack === null
  })
}

function votesAlive(status: NodeStatus): number {
  return Math.min(status.quorum.alive, ableVoters(status).length)
}

/**
 * Returns the able voters that a write would have to wait for, because they are behind or have the
 * alarm `disk-full`.
 */
function doubtfulVoters(status: NodeStatus): MemberStatus[] {
  return ableVoters(status).filter((voter) => {
    const report = status.reports?.find(({ memberId }) => memberId === voter.memberId)
    const isFull = report !== undefined && hasAlarm(report, 'disk-full')
    return isFull || backlogOf(status, voter) !== undefined
  })
}

function votesReady(status: NodeStatus): number {
  return votesAlive(status) - doubtfulVoters(status).length
}

function nextFailure(status: NodeStatus): string {
  const { members, quorum, leaderId, snapshot } = status
  const voters = members.filter(({ role }) => role === 'voter').length
  if (voters === 0 && snapshot?.state === 'loading') return 'this node loads its snapshot'
  if (voters === 0 && snapshot?.state === 'receiving')
    return "this node receives the leader's snapshot"
  if (status.lostQuorum !== undefined && voters === 0) return 'the cluster has lost its quorum'
  if (voters === 0) return 'this node is no member of a cluster yet'
  const count = votesAlive(status)
  const doubtful = doubtfulVoters(status).length
  const alive = `${count} of ${voters} votes alive${doubtful > 0 ? `, ${doubtful} not ready` : ''}`
  const spare = count - doubtful - quorum.needed
  if (count < quorum.needed) return `${alive}, ${quorum.needed} needed: writes have stopped`
  if (leaderId === null) return `${alive}: writes wait for a leader`
  if (spare <= 0) return `${alive}: one more failure stops writes`
  const failing = spare === 1 ? 'one fails' : `${spare} fail`
  return `${alive}: writes go on if ${failing}${filesCaveat(status, spare)}`
}

/**
 * Returns the finding for a cluster that has not formed yet, or for a node that waits for
 * admission.
 */
function startFindings(status: NodeStatus): Finding[] {
  const { founding, name, nodeId } = status
  if (founding !== null) return [notFounded(status, founding)]
  if (awaitsAdmission(status)) {
    // The finding `no-quorum` already says why this node is not admitted.
    if (status.lostQuorum !== undefined) return []
    if (hasAlarm(status, 'not-invited')) {
      const problem = needsInvitationText(status)
      const steps = [
        step('On a member', onMachine('a member', 'invite')),
        step(`On ${name}, stop the node`, onMachine(name, `stop ${nodeWords(status, name)}`)),
        step(
          'Paste there the line that `invite` has printed. A node of `start` keeps its earlier flags. ' +
            'For one of `join` or `service install`, repeat that command with the invitation in place of the topic',
        ),
      ]
      return [finding('awaits-admission', { severity: 'warning', members: [name], problem, steps })]
    }
    const text = 'The leader admits it by itself. With --admit approve, run on a member'
    const steps = [step(text, admitCommand(nodeId, false))]
    const problem = `${name} waits for admission.`
    return [finding('awaits-admission', { members: [name], problem, steps })]
  }
  return []
}

function notFounded(status: NodeStatus, founding: NonNullable<NodeStatus['founding']>): Finding {
  const { have, need, missing, unlinked, heldBy } = founding
  if (heldBy !== undefined) return finding('not-founded', { severity: 'warning', problem: heldBy })
  const names = missing.length === 0 ? '' : ` Missing: ${listed(missing)}.`
  const problem =
    have === 0 && need === 1
      ? `${status.name} has not reached its cluster yet.${names}`
      : `The cluster is not founded yet: ${have} of ${need} nodes are here.${names}`
  if (unlinked !== undefined) {
    return finding('not-founded', {
      severity: 'warning',
      problem: advice`${problem} ${unlinkedText(unlinked)}`,
      steps: unheardSteps(status),
    })
  }
  const announced = status.network?.unreached.length ?? 0
  if (have + announced >= need) {
    const state = overdueOf(status).length > 0 ? 'cannot be reached' : 'being dialled'
    const more = `${announced} more ${announced === 1 ? 'is' : 'are'} announced, and ${state}.`
    return finding('not-founded', {
      problem: announced === 0 ? problem : `${problem} ${more}`,
    })
  }
  return finding('not-founded', {
    problem,
    steps: [
      step(
        announced === 0
          ? 'Start the missing nodes with the same topic'
          : `Start ${need - have - announced} more with the same topic`,
        JOIN,
      ),
      ...unheardSteps(status),
      ...(have === 1 && announced === 0 && missing.length === 0
        ? [
            step(
              'Or stop this node, and begin with this machine alone and a new secret. Add your network flags to',
              locally('start'),
            ),
          ]
        : []),
      ...(missing.length === 0 || have === 0
        ? []
        : [
            step(
              'If a founder is destroyed, stop the others, and run on each',
              locally('founding abandon'),
            ),
          ]),
    ],
  })
}
