/** What the loss of a zone would mean, and which members seem to need a zone. */
import { onCluster, type Text } from '../base/pure/advice.ts'
import type { MemberStatus, NodeStatus, ZoneStatus } from '../protocol/status.ts'
import {
  type Finding,
  finding,
  idOf,
  listed,
  namesOf,
  type Step,
  sizeText,
  step,
} from './finding.ts'
import { counted, objectsOf } from './objects.ts'

/** Example: "home (n1, n2): if it is lost, the quorum does not survive; the data survives". */
export function zoneText(status: NodeStatus, zone: ZoneStatus): string {
  return `${zone.name} (${namesOf(status, zone.memberIds).join(', ')}): if it is lost, ${quorumText(status, zone)}; ${dataText(status, zone)}`
}

/** `quorumSurvives` counts no voter without a zone, because that may stand in the lost one. */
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

/** No copy on a member without a zone counts in `zone`, for the same reason. */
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
  const keepers =
    objectsOf(status)?.disks.filter(
      (one) => others.includes(one.memberId) && one.capacityBytes !== 0,
    ) ?? []
  // The operator has chosen to keep all files in one zone.
  if (keepers.length === 0) return []
  const canRepair = keepers.some(({ roomBytes }) => roomBytes)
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

/** Groups the members that seem to share a network. That of a member that is down is unknown. */
function byNetwork(status: NodeStatus, members: readonly MemberStatus[]): MemberStatus[][] {
  const groups = new Map<string, MemberStatus[]>()
  for (const member of members) {
    const network =
      status.reports?.find((one) => one.memberId === member.memberId)?.routerAddress ??
      (member.link === 'down' ? member.nodeId : guessedNetwork(member))
    groups.set(network, [...(groups.get(network) ?? []), member])
  }
  return [...groups.values()]
}

/** A link within one network is direct, and has a shorter round trip than this. */
const NEAR_MS_MAX = 15

/** Two homes often use the same private addresses, so the kind of link counts too. */
function guessedNetwork({ url, carrier, rttMs }: MemberStatus): string {
  const isNear = (carrier ?? 'direct') === 'direct' && (rttMs ?? 0) < NEAR_MS_MAX
  return `${isNear} ${networkOf(url ?? '')}`
}

/** Returns the /24 network of an IPv4 address in the text, or ''. */
function networkOf(text: string): string {
  return /\b\d{1,3}\.\d{1,3}\.\d{1,3}(?=\.\d)/.exec(text)?.[0] ?? ''
}

function setCommand(status: NodeStatus, members: readonly MemberStatus[], zone: string): Text {
  return onCluster(`layout set ${members.map((one) => idOf(status, one)).join(' ')} --zone ${zone}`)
}
