/** Says in a sentence whether the quorum and the data would survive the loss of a zone. */

import type { MemberStatus, NodeStatus, ZoneStatus } from '../protocol/status.ts'
import { listed, namesOf, sizeText } from './finding.ts'
import { counted, objectsOf } from './objects.ts'

/**
 * Describes one zone. Example: "home (n1, n2): if it is lost, the quorum does not survive; the data
 * survives".
 */
export function zoneText(status: NodeStatus, zone: ZoneStatus): string {
  return `${zone.name} (${namesOf(status, zone.memberIds).join(', ')}): if it is lost, ${quorumText(status, zone)}; ${dataText(status, zone)}`
}

/** A voter without a zone might be in the lost zone, so `quorumSurvives` does not count it. */
function quorumText({ members, zones = [] }: NodeStatus, zone: ZoneStatus): string {
  if (zone.quorumSurvives) return 'the quorum survives'
  const voters = members.filter(({ role }) => role === 'voter')
  const left = voters.filter((one) => one.link !== 'down' && !zone.memberIds.includes(one.memberId))
  const unzoned = left.filter(
    (one) => !zones.some(({ memberIds }) => memberIds.includes(one.memberId)),
  )
  if (unzoned.length === 0 || left.length <= voters.length / 2) return 'the quorum does not survive'
  return `the quorum survives, ${ifElsewhere(unzoned)}`
}

function ifElsewhere(members: readonly MemberStatus[]): string {
  const names = listed(members.map(({ name }) => name))
  return `provided that ${names} ${members.length > 1 ? 'are' : 'is'} elsewhere`
}

/** A member without a zone might be in the lost zone, so its copies do not count as surviving. */
function dataText(status: NodeStatus, zone: ZoneStatus): string {
  const { waitingBytes, waitingEntries } = zone
  const unzoned = status.members.filter(
    ({ memberId, link, isOftenAway }) =>
      link !== 'down' &&
      !isOftenAway &&
      !status.zones?.some((one) => one.memberIds.includes(memberId)),
  )
  const hasCopyOutside = (objectsOf(status)?.fewestCopies ?? 0) > zone.memberIds.length
  if (waitingBytes > 0 && unzoned.length > 0 && hasCopyOutside)
    return `the files survive, ${ifElsewhere(unzoned)}`
  if (waitingBytes > 0)
    return `data is lost, as ${sizeText(waitingBytes)} wait for a copy in another zone`
  if (waitingEntries === null) return 'no other zone is known to have the data'
  if (waitingEntries === 0) return 'the data survives'
  return `another zone has all data, except for the last ${counted(waitingEntries, 'change')}`
}
