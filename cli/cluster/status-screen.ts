/**
 * The screens of `status` and `top`. Text from a node is untrusted, and must go through
 * `escapeControls` before it is coloured.
 */

import colors from 'picocolors'
import { advice, onCluster, plain, type Text, textIn } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import type { NodeStatus } from '../../client/client.ts'
import { appsText } from '../../diagnosis/apps.ts'
import { backupText, pointsText } from '../../diagnosis/backups.ts'
import {
  awaitsAdmission,
  causesIn,
  diagnose,
  durationText,
  type Finding,
  type Step,
  sizeText,
} from '../../diagnosis/diagnosis.ts'
import { domainText } from '../../diagnosis/domains.ts'
import { counted, objectsOf, roomText, survivalText } from '../../diagnosis/objects.ts'
import { isMissed, roleText } from '../../diagnosis/often-away.ts'
import { linkText } from '../../diagnosis/reach.ts'
import { volumeText } from '../../diagnosis/volumes.ts'
import { zoneText } from '../../diagnosis/zone-loss.ts'
import { alignedLines } from '../output/tables.ts'
import type { View } from '../output/types.ts'
import { versionsText } from './versions.ts'

export type Look = Pick<View, 'color' | 'isTerminal' | 'width' | 'addClusterFlags'>
type Member = NodeStatus['members'][number]
type Report = NonNullable<NodeStatus['reports']>[number]

const COLUMNS_MAX = 100
const TONES = {
  healthy: 'green',
  degraded: 'yellow',
  waiting: 'cyan',
  down: 'red',
  critical: 'red',
  warning: 'yellow',
  notice: 'cyan',
} as const

/** Renders `status`. The findings come last, so that they are next to the prompt. */
export function statusScreen(status: NodeStatus, look: Look): string {
  if (status.entriesToReplay !== undefined) return screenOf([[verdict(status, look)]])
  const head = ['LINK', 'LAG', 'RTT', 'FSYNC', 'URL']
  const table = memberTable(status, look, head, (member, report) => [
    linkText(member),
    member.lag,
    timeCell(member.rttMs),
    timeCell(report?.fsync?.meanMs),
    member.url,
  ])
  const findings = causesIn(diagnose(status).findings).map((one) => findingLines(one, look))
  return screenOf([
    [verdict(status, look)],
    [...facts(status, look), ...outlook(status, look)],
    table,
    ...findings,
  ])
}

export function topScreen(status: NodeStatus, look: Look): string {
  if (status.entriesToReplay !== undefined) return statusScreen(status, look)
  const { reports = [], state } = status
  const paint = paintOf(look)
  const sum = (field: 'writesPerSecond' | 'readsPerSecond' | 'clients'): number =>
    reports.reduce((total, report) => total + report[field], 0)
  const load =
    `${sum('writesPerSecond')} writes/s, ${sum('readsPerSecond')} reads/s, ` +
    `${sum('clients')} clients, term ${status.term}` +
    (state === null ? '' : `, data ${sizeText(state.bytes)} of ${sizeText(state.bytesMax)}`)
  const head = ['WRITES', 'READS', 'COMMIT', 'FSYNC', 'LAG', 'FREE']
  const table = memberTable(status, look, head, ({ lag }, report) => [
    report?.writesPerSecond,
    report?.readsPerSecond,
    ...[report?.commit, report?.fsync].map((one) => one && `${one.meanMs.toFixed(1)}/${one.p99Ms}`),
    lag,
    report?.freeBytes == null ? null : sizeText(report.freeBytes),
  ])
  const legend = [
    "WRITES, READS: per second, by the member's own clients",
    'COMMIT, FSYNC: mean/p99 in ms, over the last ten seconds',
  ]
  const titles = causesIn(diagnose(status).findings).map((one) => findingTitle(one, look))
  if (titles.length > 0)
    titles.push(`What to do: ${paint.cyan(shownText(onCluster('status'), look))}`)
  return screenOf([
    [verdict(status, look), escapeControls(load)],
    table,
    legend.map(paint.dim),
    titles,
  ])
}

/** The leader's name, or null when there is no leader. */
export function leaderName({ leaderId, members }: NodeStatus): string | null {
  if (leaderId === null) return null
  return members.find((member) => member.memberId === leaderId)?.name ?? `member ${leaderId}`
}

export function paintOf({ color }: Look): ReturnType<typeof colors.createColors> {
  return colors.createColors(color)
}

function shownText(text: Text, { addClusterFlags }: Look): string {
  return escapeControls(addClusterFlags?.(text) ?? plain(text))
}

function screenOf(blocks: readonly (readonly string[])[]): string {
  const shown = blocks.filter((lines) => lines.length > 0)
  return `${shown.map((lines) => lines.join('\n')).join('\n\n')}\n`
}

function verdict(status: NodeStatus, look: Look): string {
  const { health, nextFailure, findings, backupRisk } = diagnose(status)
  const paint = paintOf(look)
  // A cluster can have a quorum while its data is at risk, so the headline points to a critical
  // finding.
  const isCritical = health === 'degraded' && findings[0]?.severity === 'critical'
  const warning = isCritical ? paint.red('; see CRITICAL below') : ''
  const isAtRisk = health === 'healthy' && backupRisk !== undefined
  const word = health.toUpperCase().padEnd(8)
  const headline = isAtRisk
    ? paint.yellow(`${word} but ${backupRisk};`)
    : paint[TONES[health]](word)
  return paint.bold(`${headline} ${escapeControls(nextFailure)}${warning}`)
}

function facts(status: NodeStatus, look: Look): string[] {
  const { quorum, leaderUrl, stateHash, firstIndex, lastIndex, commitIndex, appliedIndex } = status
  const role = status.role === 'learner' ? 'stand-by' : status.role
  const part = awaitsAdmission(status) ? 'waits for admission' : role
  const address = leaderUrl === null ? '' : ` at ${leaderUrl}`
  const hash = stateHash === null ? '' : `, state ${stateHash.hash} at ${stateHash.index}`
  const objects = objectsOf(status)
  const room = roomText(status)
  const version = versionsText(status)
  const apps = appsText(status)
  const rows = {
    cluster: `${status.clusterId ?? 'not founded yet'}, topic ${status.topic}`,
    ...(status.isDrill && {
      drill:
        'a copy that sends no alerts, orders no certificates, runs no triggers and makes no backups',
    }),
    node: `${status.name} (${part}), ${status.runtime}, raft-p2p ${status.version}`,
    ...(status.memberId !== null && {
      leader: `${leaderName(status) ?? 'none'}${address}, term ${status.term}`,
      quorum: `${quorum.needed} needed, ${quorum.alive} answering`,
      log: `${firstIndex}..${lastIndex}, committed ${commitIndex}, applied ${appliedIndex}${hash}`,
    }),
    ...(objects !== null && {
      objects: `${counted(objects.objects, 'object')} in ${counted(objects.buckets, 'bucket')}, ${sizeText(objects.bytes)}${objects.ofApps ? ` (${sizeText(objects.ofApps.bytes)} of apps)` : ''}: ${survivalText(objects)}`,
      ...(status.s3Url !== undefined && { s3: status.s3Url }),
      ...(room !== null && { room }),
    }),
    ...(apps !== null && { apps }),
    ...(status.points && { undo: pointsText(status.points) }),
    ...(status.backup && { backup: backupText(status.backup, status.members) }),
    ...(status.alerts && { alerts: `to ${status.alerts}` }),
    ...(version !== null && { version }),
  }
  const { dim } = paintOf(look)
  const zones = (status.zones ?? []).map((one) => ['zone', zoneText(status, one)] as const)
  const domains = (status.domains ?? []).map(
    (one) => ['domain', domainText(one, status.reports)] as const,
  )
  const volumes = (status.volumes ?? []).map((one) => ['volume', volumeText(one)] as const)
  return [...Object.entries(rows), ...zones, ...volumes, ...domains].map(
    ([label, text]) => `${dim(label.padEnd(8))} ${shownText(text, look)}`,
  )
}

function outlook(status: NodeStatus, look: Look): string[] {
  const voters = status.members.filter(({ role }) => role === 'voter')
  // While a voter is missing, the headline and its finding already say what is at risk, and the
  // screen needs the space for them.
  if (voters.some(isMissed)) return []
  const { loss, nextStep } = diagnose(status)
  const indent = ' '.repeat(9)
  const labelled = (label: string, lines: readonly string[]): string[] =>
    lines.map((line, at) =>
      at > 0 ? line : `${paintOf(look).dim(label.padEnd(8))} ${line.trimStart()}`,
    )
  return [
    ...labelled('loss', loss === null ? [] : wrapped(indent, loss, look)),
    ...labelled('next', nextStep === null ? [] : stepLines(indent, [nextStep], look)),
  ]
}

function timeCell(ms: number | null | undefined): string | null {
  return ms == null ? null : durationText(ms)
}

function memberTable(
  status: NodeStatus,
  look: Look,
  head: readonly string[],
  cellsOf: (member: Member, report?: Report) => readonly (string | number | null | undefined)[],
): string[] {
  const { members, reports = [] } = status
  if (members.length === 0) return []
  const rows = members.map((member) => {
    const { memberId, name } = member
    const report = reports.find((one) => one.memberId === memberId)
    const cells = [memberId, name, roleText(member), ...cellsOf(member, report)]
    return cells.map((cell) => escapeControls(String(cell ?? '-')))
  })
  const paint = paintOf(look)
  const atFault = diagnose(status).findings.flatMap((one) => one.members)
  return alignedLines(['ID', 'NAME', 'ROLE', ...head], rows).map((line, at) => {
    const member = members[at - 1]
    if (member === undefined) return paint.dim(line)
    if (member.link === 'down') return isMissed(member) ? paint.red(line) : paint.dim(line)
    if (atFault.includes(member.name)) return paint.yellow(line)
    return member.isLeader ? paint.bold(line) : line
  })
}

function findingTitle({ kind, severity, members, since }: Finding, look: Look): string {
  const paint = paintOf(look)
  const names = members.length === 0 ? '' : `: ${members.join(', ')}`
  const time =
    since === null ? '' : paint.dim(escapeControls(`  since ${since.replace(/\.\d+Z$/, 'Z')}`))
  const label = paint[TONES[severity]](severity.toUpperCase().padEnd(8))
  return `${paint.bold(`${label} ${escapeControls(kind + names)}`)}${time}`
}

function findingLines(finding: Finding, look: Look): string[] {
  const problem = wrapped('  ', textIn(finding, 'problem'), look)
  return [findingTitle(finding, look), ...problem, ...stepLines('  ', finding.steps, look)]
}

/**
 * Renders the steps of a fix. Each command gets its own line and is never wrapped, so that it can
 * be copied.
 */
export function stepLines(indent: string, steps: readonly Step[], look: Look): string[] {
  return steps.flatMap((one, at) => {
    const text = textIn(one, 'text')
    const command = textIn(one, 'command')
    const start = steps.length > 1 ? `${indent}${at + 1}. ` : indent
    if (command === null) return wrapped(start, advice`${text}.`, look)
    const shown = paintOf(look).cyan(shownText(command, look))
    return [...wrapped(start, advice`${text}:`, look), `${' '.repeat(start.length + 2)}${shown}`]
  })
}

/**
 * Word-wraps `text` after the prefix `start`. Later lines are indented by the length of `start`.
 */
export function wrapped(start: string, text: Text, look: Look): string[] {
  const columns = Math.min(COLUMNS_MAX, (look.isTerminal && look.width()) || COLUMNS_MAX)
  const lines: string[] = []
  for (const word of shownText(text, look).split(' ')) {
    const last = lines.at(-1)
    if (last === undefined) lines.push(start + word)
    else if (last.length + 1 + word.length < columns) lines[lines.length - 1] = `${last} ${word}`
    else lines.push(' '.repeat(start.length) + word)
  }
  return lines
}
