/** Compares the statuses of nodes: which one to believe, and what has changed. Pure. */
import type { MemberStatus, NodeStatus } from '../../protocol/status.ts'

/**
 * Chooses the status to show: one that knows the leader of the highest term, preferably that
 * leader's own. Example: n1 is cut off and still leads term 2, while n2 follows n3 in term 3. The
 * page believes n2. Without any leader it believes the node that reaches the most voters.
 */
export function bestInformed(statuses: readonly NodeStatus[]): NodeStatus | null {
  const leaderTerm = ({ leaderId, term }: NodeStatus) => (leaderId === null ? -1 : term)
  const ranked = statuses.toSorted(
    (a, b) =>
      leaderTerm(b) - leaderTerm(a) ||
      Number(b.role === 'leader') - Number(a.role === 'leader') ||
      b.quorum.alive - a.quorum.alive,
  )
  return ranked[0] ?? null
}

export function leaderName({ members }: NodeStatus): string | null {
  return members.find(({ isLeader }) => isLeader)?.name ?? null
}

export function membersByName({ members }: NodeStatus): MemberStatus[] {
  return members.toSorted((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))
}

/** One sentence for each change of members, links and leader. */
export function changesBetween(before: NodeStatus | null, now: NodeStatus): string[] {
  const changes = before === null ? [] : memberChanges(before, now)
  const leader = leaderName(now)
  if (leader === null) {
    if (before?.leaderId !== now.leaderId) changes.push(`${now.name} knows no leader`)
  } else if (before?.leaderId !== now.leaderId || before.term !== now.term) {
    changes.push(`${leader} leads in term ${now.term}`)
  }
  return changes
}

function memberChanges(before: NodeStatus, now: NodeStatus): string[] {
  const left = new Map(before.members.map((member) => [member.memberId, member]))
  const changes = now.members.flatMap(({ memberId, name, role, link }) => {
    const was = left.get(memberId)
    left.delete(memberId)
    if (was?.role !== role) return `${name} is a ${role === 'voter' ? 'voter' : 'stand-by'} now`
    if ((was.link === 'down') === (link === 'down')) return []
    if (link === 'down') return `${now.name} has no link to ${name}`
    // A member counts as back only if the new status comes from that member, or from the node that
    // had reported the link as down. Any other node may just not have noticed the lost link yet.
    return before.nodeId === now.nodeId || link === 'self' ? `${name} is back` : []
  })
  return [...changes, ...[...left.values()].map(({ name }) => `${name} has left`)]
}
