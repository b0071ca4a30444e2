/** The findings about zones: members that lack one, and files that have no copy in a second one. */
import { onCluster, type Text } from '../base/pure/advice.ts'
import type { MemberStatus, NodeStatus, ZoneStatus } from '../protocol/status.ts'
import { type Finding, finding, idOf, listed, type Step, sizeText, step } from './finding.ts'
import { byNetwork } from './networks.ts'
import { objectsOf } from './objects.ts'

export function zoneFindings(status: NodeStatus): Finding[] {
  const { zones = [], members } = status
  if (zones.length === 0) return []
  const unzoned = members.filter(
    ({ memberId, isOftenAway }) =>
      !isOftenAway && !zones.some((one) => one.memberIds.includes(memberId)),
  )
  const names = unzoned.map(({ name }) => name)
  const places = byNetwork(status, unzoned)
  const missing = finding('zone-missing', {
    members: names,
    problem: `No zone is set for ${listed(names)}, so copies and votes there do not count as being in another zone.`,
    steps: places.map((group) =>
      step(
        places.length > 1 ? placeText(group) : 'Set the zone',
        setCommand(status, group, '<zone>'),
      ),
    ),
  })
  return [
    ...(unzoned.length > 0 ? [missing] : []),
    ...zones.flatMap((one) => (zones.length > 1 ? waiting(status, one) : [])),
  ]
}

function waiting(status: NodeStatus, { name, waitingBytes }: ZoneStatus): Finding[] {
  if (waitingBytes === 0) return []
  const others = status.zones?.flatMap((one) => (one.name === name ? [] : one.memberIds)) ?? []
  const otherDisks =
    objectsOf(status)?.disks.filter(
      (one) => others.includes(one.memberId) && one.capacityBytes !== 0,
    ) ?? []
  // No member in another zone stores files, so the operator has chosen to keep them in one zone.
  if (otherDisks.length === 0) return []
  const canRepair = otherDisks.some(({ roomBytes }) => roomBytes)
  return [
    finding('zone-copies-missing', {
      severity: canRepair ? 'notice' : 'warning',
      problem: `${sizeText(waitingBytes)} of files have no reachable copy outside the zone ${name}.`,
      steps: [
        canRepair
          ? step('Wait for repair')
          : step('Another zone needs a running member with room', onCluster('layout')),
      ],
    }),
  ]
}

/** Returns the commands that give each network a zone, or none if all members seem to share one. */
export function zoneSuggestions(status: NodeStatus): Step[] {
  if (status.zones !== undefined || status.machine !== null) return []
  const linked = status.members.filter(({ link, isOftenAway }) => link !== 'down' && !isOftenAway)
  const places = byNetwork(status, linked)
  if (places.length < 2) return []
  return places.map((group, at) =>
    step(placeText(group), setCommand(status, group, `site-${at + 1}`)),
  )
}

function placeText(group: readonly MemberStatus[]): string {
  return `For the place of ${listed(group.map(({ name }) => name))}`
}

function setCommand(status: NodeStatus, members: readonly MemberStatus[], zone: string): Text {
  return onCluster(`layout set ${members.map((one) => idOf(status, one)).join(' ')} --zone ${zone}`)
}
