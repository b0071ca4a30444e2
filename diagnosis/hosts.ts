/**
 * Findings about the disk, the clock and the progress of each member whose report is in the status.
 */
import { locally, onCluster } from '../base/pure/advice.ts'
import type { MemberReport, MemberStatus, NodeStatus } from '../protocol/status.ts'
import { backlogOf, behindFinding } from './catch-up.ts'
import {
  durationText,
  type Finding,
  finding,
  listed,
  memberOf,
  nodeWords,
  rejoinCommand,
  type Step,
  shellWord,
  sizeText,
  step,
} from './finding.ts'

/**
 * An fsync is slow when it takes as long as the default heartbeat interval. Spinning disks and
 * network volumes stay well below that.
 */
export const FSYNC_MS_SLOW = 100
/** The fewest fsyncs from which a disk is judged: one slow fsync in an idle cluster says little. */
const FSYNCS_MIN = 3
/**
 * The size of four log segments. A member's disk counts as nearly full if it has less free space
 * than this plus the state's size (the space for the next snapshot).
 */
export const FREE_BYTES_MIN = 64 * 1024 * 1024
const CLOCK_OFFSET_MS_MAX = 2000
const STALLED_MS_MAX = 10_000

export function hostFindings(status: NodeStatus): Finding[] {
  const findings = (status.reports ?? []).flatMap((report) => {
    const member = memberOf(status, report.memberId)
    if (member === undefined) return []
    const space = diskSpaceFinding(status, member, report)
    // A full disk or a lack of memory explains why the member is slow or makes no progress.
    if (space?.kind === 'disk-full' || hasAlarm(report, 'memory-short')) return [space]
    const progress = stuckFinding(status, member, report) ?? behindFinding(status, member)
    return [space, speedFinding(member, report) ?? progress]
  })
  return [...findings, ...clockFindings(status)].filter((one) => one !== null)
}

/**
 * Returns whether the member answers but cannot help commit writes: its log is full, an fsync hangs
 * (alarm `disk-slow`), or it is stuck.
 */
export function storesNothing(status: NodeStatus, report: MemberReport): boolean {
  const isFull = hasAlarm(report, 'disk-full') && report.isLogFull !== false
  return isFull || hasAlarm(report, 'disk-slow') || isStuck(status, report)
}

export function hasAlarm({ alarms }: Pick<MemberReport, 'alarms'>, kind: string): boolean {
  return alarms.some((alarm) => alarm.kind === kind)
}

/**
 * Whether the member has applied nothing for STALLED_MS_MAX although the leader has committed more.
 * It does not count as stuck while the leader's link to it is busy, because it may be receiving a
 * large entry.
 */
function isStuck(status: NodeStatus, report: MemberReport): boolean {
  return report.stalledMs >= STALLED_MS_MAX && backlogOf(status, report)?.isLineBusy !== true
}

export const DISK_ALARMS: readonly string[] = ['disk-full', 'disk-slow']

export function freeSpaceSteps(name: string, directory = ''): Step[] {
  return [
    step(`On ${name}, see which disk it is`, `df -h ${shellWord(directory, '<data directory>')}`),
    step(
      'Enlarge that disk, or delete other files on it, but none in the data directory. ' +
        'The node needs no restart',
    ),
  ]
}

function diskSpaceFinding(
  { state }: NodeStatus,
  { name }: MemberStatus,
  { alarms, freeBytes, directory, isLogFull }: MemberReport,
): Finding | null {
  const members = [name]
  const steps = freeSpaceSteps(name, directory)
  const since = alarms.find(({ kind }) => kind === 'disk-full')?.since
  if (since !== undefined) {
    const effect =
      isLogFull === false
        ? 'stores writes only until the room that its log has reserved is used up'
        : 'stores no writes and cannot lead'
    const problem = `The disk of ${name} is full. ${name} ${effect}.`
    return finding('disk-full', { members, problem, steps, since })
  }
  if (freeBytes === null || freeBytes >= FREE_BYTES_MIN + (state?.bytes ?? 0)) return null
  const problem = `The disk of ${name} is nearly full: ${sizeText(freeBytes)} are left.`
  return finding('disk-low', { members, problem, steps })
}

function speedFinding(
  { name, isLeader }: MemberStatus,
  { alarms, fsync }: MemberReport,
): Finding | null {
  const since = alarms.find(({ kind }) => kind === 'disk-slow')?.since ?? null
  const meanMs = fsync !== null && fsync.count >= FSYNCS_MIN ? fsync.meanMs : 0
  if (since === null && meanMs < FSYNC_MS_SLOW) return null
  const problem =
    since === null
      ? `The disk of ${name} is slow: an fsync takes ${durationText(meanMs)}, on a good disk ` +
        `under 10 ms. Each write that needs the vote of ${name} waits that long.`
      : `The disk of ${name} has not confirmed a write for longer than an election timeout. ` +
        `Until it does, ${name} stores nothing and cannot lead.`
  const steps = [
    ...(isLeader ? [step('Let another voter lead', onCluster('leader transfer'))] : []),
    step(`On ${name}, see how busy the disk is`, 'iostat -x 1'),
    step('Stop what else uses it, or stop the node and move its data to a faster disk'),
  ]
  return finding('disk-slow', { members: [name], problem, steps, since })
}

function stuckFinding(
  status: NodeStatus,
  { name }: MemberStatus,
  report: MemberReport,
): Finding | null {
  if (!isStuck(status, report)) return null
  const { stalledMs } = report
  return finding('member-stuck', {
    members: [name],
    problem: `${name} hears the leader, but has applied no write for ${durationText(stalledMs)}.`,
    steps: [
      step(
        `On ${name}, stop the node, and start it as before`,
        locally(`stop ${nodeWords(status, name)}`),
      ),
      step(
        'If it stays stuck, archive its data, and start it as a new member',
        rejoinCommand(nodeWords(status, name)),
      ),
    ],
  })
}

/**
 * A clock is wrong when a majority agrees on another time. Without such a majority, one finding
 * names all members that report a clock.
 */
function clockFindings(status: NodeStatus): Finding[] {
  const clocks = (status.reports ?? []).flatMap(({ memberId, clockOffsetMs: offsetMs }) => {
    const name = memberOf(status, memberId)?.name
    return name === undefined || offsetMs === null ? [] : [{ name, offsetMs }]
  })
  const offsetsMs = clocks.map(({ offsetMs }) => offsetMs).sort((a, b) => a - b)
  const medianMs = offsetsMs[offsetsMs.length >> 1] ?? 0
  const odd = clocks.filter(({ offsetMs }) => Math.abs(offsetMs - medianMs) > CLOCK_OFFSET_MS_MAX)
  if (odd.length > 0 && 2 * odd.length >= clocks.length) {
    const names = clocks.map(({ name }) => name)
    const spread = durationText(Math.max(...offsetsMs) - Math.min(...offsetsMs))
    return [clockWrong(names, `The clocks of ${listed(names)} differ by ${spread}.`)]
  }
  return odd.map(({ name, offsetMs }) => {
    const way = offsetMs > medianMs ? 'ahead of' : 'behind'
    const far = durationText(Math.abs(offsetMs - medianMs))
    return clockWrong([name], `The clock of ${name} is ${far} ${way} the others.`)
  })
}

function clockWrong(members: readonly string[], what: string): Finding {
  const text = `On ${listed(members)}, turn on network time (NTP)`
  return finding('clock-wrong', {
    members,
    problem: `${what} The data is safe, but schedules run at the wrong time.`,
    steps: [step(text, 'sudo timedatectl set-ntp true')],
  })
}
