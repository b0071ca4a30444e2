/**
 * Findings about members that the leader reaches, and that lack entries which were committed
 * seconds ago.
 */
import { onCluster } from '../base/pure/advice.ts'
import type { MemberBehind, MemberStatus, NodeStatus } from '../protocol/status.ts'
import { durationText, type Finding, finding, idOf, sizeText, step } from './finding.ts'
import { hasFlappingLink } from './flapping.ts'

/** Returns the member's backlog as the leader reports it, or undefined when the member keeps up. */
export function backlogOf(
  { reports = [], leaderId }: NodeStatus,
  { memberId }: Pick<MemberStatus, 'memberId'>,
): MemberBehind | undefined {
  const leader = reports.find((report) => report.memberId === leaderId)
  return leader?.behind?.find((one) => one.memberId === memberId)
}

export function behindFinding(status: NodeStatus, member: MemberStatus): Finding | null {
  const backlog = backlogOf(status, member)
  if (backlog === undefined) return null
  const { bytes, bytesPerSecond, isLineBusy } = backlog
  const { name, role } = member
  const speed =
    bytesPerSecond === 0
      ? 'It has stored nothing more yet, so the time that it needs is unknown.'
      : `At ${sizeText(bytesPerSecond)}/s it needs about ${durationText(Math.max(1000, (1000 * bytes) / bytesPerSecond))} for that.`
  const cause = isLineBusy ? ' The line from the leader is the limit.' : ''
  const problem = `${name} is ${sizeText(bytes)} behind the leader. ${speed}${cause}`
  if (role === 'learner') {
    return finding('member-behind', { severity: 'notice', members: [name], problem })
  }
  return finding('member-behind', {
    members: [name],
    problem: `${problem} A write that needs its vote waits until then.`,
    steps: [
      ...(hasFlappingLink(status) ? [step('Fix the flapping link first')] : []),
      step(`Wait until ${name} has caught up, and stop no other voter meanwhile`),
      step(
        `If it stays behind, write less, or let a machine with a faster ${isLineBusy ? 'line' : 'line and disk'} join, and then`,
        onCluster(`members replace ${idOf(status, member)}`),
      ),
    ],
  })
}
