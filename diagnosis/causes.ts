/**
 * Links the findings of one outage, so that an operator reads one cause, what still works, and what
 * to do. The findings that are mere effects stay in the list, because scripts and alert rules match
 * on their kinds.
 */
import { advice, joined, onCluster, plainFields, type Text, textIn } from '../base/pure/advice.ts'
import type { NodeStatus } from '../protocol/status.ts'
import type { Finding } from './finding.ts'
import type { FindingKind } from './kinds.ts'
import { objectsOf } from './objects.ts'

/** Findings that end when the absent members are back, and so need no remedy of their own. */
const OF_ABSENCE: readonly FindingKind[] = ['copies-missing', 'zone-copies-missing']
const OF_NO_QUORUM: readonly FindingKind[] = [
  ...OF_ABSENCE,
  'member-down',
  'objects-unreadable',
  'voter-unreachable',
  'backup-late',
  'dns-hook-missing',
  'https-down',
]
const OF_NO_INTERNET: readonly FindingKind[] = ['alerts-failing', 'domain-failed']

/** Sets `causedBy` on each effect, and adds a description of what still works to the cause. */
export function withCauses(status: NodeStatus, findings: readonly Finding[]): Finding[] {
  const has = (kind: FindingKind): boolean => findings.some((one) => one.kind === kind)
  const isOutage = has('no-quorum') && status.memberId !== null
  const cause = findings.find(({ kind }) => kind === (isOutage ? 'no-quorum' : 'member-down'))
  if (cause === undefined) return [...findings]
  const effects = [
    ...(isOutage ? OF_NO_QUORUM : OF_ABSENCE),
    ...(status.network?.isOffline ? OF_NO_INTERNET : []),
  ]
  const works = isOutage ? withoutMajority(status) : withMajority(status, findings)
  return findings.map((one) => {
    if (one === cause)
      return plainFields({
        ...one,
        problem: joined([textIn(one, 'problem'), ...works, ...pausedBackups(status, one)], ' '),
      })
    return effects.includes(one.kind) ? { ...one, causedBy: cause.kind } : one
  })
}

/**
 * Adds to the finding `objects-state-full` that other writes still work. It does so only if nothing
 * else stops them, such as full disks or a state that is too full for keys as well.
 */
export function withOtherWrites(findings: readonly Finding[], isWritable: boolean): Finding[] {
  const areTaken = isWritable && !findings.some(({ kind }) => kind === 'quota')
  return findings.map((one) =>
    areTaken && one.kind === 'objects-state-full'
      ? { ...one, problem: `${one.problem} Keys, locks, apps and deletes work.` }
      : one,
  )
}

/** Returns the findings that are not an effect of another one. */
export function causesIn(findings: readonly Finding[]): Finding[] {
  return findings.filter(({ causedBy }) => causedBy === undefined)
}

function pausedBackups({ backup, members }: NodeStatus, cause: Finding): string[] {
  const name = members.find(({ memberId }) => memberId === backup?.memberId)?.name
  return name !== undefined && cause.kind === 'member-down' && cause.members.includes(name)
    ? [`No backup is made, because ${name} has their folder.`]
    : []
}

function withoutMajority(status: NodeStatus): string[] {
  const { name, reports = [], memberId } = status
  const objects = objectsOf(status)
  const files = objects?.unreadableChunks ? ' and of the files that it reaches' : ' and files'
  const hasApps = reports.some((one) => one.memberId === memberId && one.functions?.length)
  const apps = hasApps ? ', sites, and apps without state' : ''
  return [`${name} still serves reads with --stale of keys${objects ? files : ''}${apps}.`]
}

/**
 * Says what still works while a majority is up. It claims nothing if there is a critical finding,
 * which says itself what fails.
 */
function withMajority(status: NodeStatus, findings: readonly Finding[]): Text[] {
  const listing = objectsOf(status)?.oneCopyBytes
    ? [advice`\`${onCluster('files check --one-copy')}\` lists the files with one copy.`]
    : []
  if (status.leaderId === null || findings.some(({ severity }) => severity === 'critical'))
    return listing
  const isShort = findings.some(({ kind }) => kind === 'copies-missing')
  return [
    `Reads and writes go on${isShort ? ', and files have fewer copies meanwhile' : ''}.`,
    ...listing,
  ]
}
