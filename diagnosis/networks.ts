/** Guesses which members share a local network, so that `status` can suggest a zone for each. */

import type { MemberStatus, NodeStatus } from '../protocol/status.ts'

/**
 * Groups the members that seem to share a network. A member that is down gets a group of its own,
 * because its network is unknown.
 */
export function byNetwork(status: NodeStatus, members: readonly MemberStatus[]): MemberStatus[][] {
  const groups = Map.groupBy(
    members,
    (member) =>
      status.reports?.find((one) => one.memberId === member.memberId)?.routerAddress ??
      (member.link === 'down' ? member.nodeId : guessedNetwork(member)),
  )
  return [...groups.values()]
}

/** A link within one network is direct, and has a shorter round trip than this. */
const NEAR_MS_MAX = 15

/** Two locations often use the same private addresses, so the kind of link counts too. */
function guessedNetwork({ url, carrier, rttMs }: MemberStatus): string {
  const isNear = (carrier ?? 'direct') === 'direct' && (rttMs ?? 0) < NEAR_MS_MAX
  return `${isNear} ${networkOf(url ?? '')}`
}

/** Returns the /24 network of an IPv4 address in the text, or ''. */
function networkOf(text: string): string {
  return /\b\d{1,3}\.\d{1,3}\.\d{1,3}(?=\.\d)/.exec(text)?.[0] ?? ''
}
