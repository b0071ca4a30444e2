/**
 * Members that are marked as *often away*, such as laptops (`join --away`, `members away`). Their
 * absence is no fault.
 */
import { onCluster } from '../base/pure/advice.ts'
import type { MemberStatus, NodeStatus } from '../protocol/status.ts'
import { type Finding, idOf, step } from './finding.ts'
import { linkFindings } from './links.ts'
import { liesElsewhere } from './reach.ts'

/** Whether the member should have a link to this node, and has none. */
export function isMissed({ link, isOftenAway }: MemberStatus): boolean {
  return link === 'down' && !isOftenAway
}

export function roleText({ isLeader, role, isOftenAway }: MemberStatus): string {
  if (isLeader) return 'leader'
  return role === 'voter' ? role : isOftenAway ? 'away' : 'stand-by'
}

/**
 * Returns the findings about links, ignoring members that are marked as often away. For a member
 * that is down, it adds a step that suggests that mark.
 */
export function steadyLinkFindings(status: NodeStatus): Finding[] {
  const members = status.members.filter(({ isOftenAway, link }) => !isOftenAway || link === 'self')
  const mayMark = status.leaderId !== null
  return linkFindings({ ...status, members }).map((found) => {
    const member = members.find((one) => isMissed(one) && one.name === found.members[0])
    if (found.kind !== 'member-down' || !mayMark || member === undefined) return found
    if (status.network?.isOffline && liesElsewhere(status, member)) return found
    const marking = step(
      `If ${member.name} is often off, as a laptop is, let the cluster do without it`,
      onCluster(`members away ${idOf(status, member)}`),
    )
    return { ...found, steps: [...found.steps, marking] }
  })
}
