/**
 * Texts about link types (direct, hole-punched or relayed) and NAT, and about nodes that no type of
 * link reaches. A node uses the same texts in its alarms and errors.
 */
import { advice, joined, onMachine, plain, type Text, textIn } from '../base/pure/advice.ts'
import type {
  MemberStatus,
  NetworkStatus,
  NodeStatus,
  UnreachedStatus,
} from '../protocol/status.ts'
import { inviteStep, JOIN, listed, type Step, step } from './finding.ts'
import { firewallStep } from './firewall.ts'

const NAMES_SHOWN_MAX = 4

/** The node from whose point of view a text is written. */
export interface Speaker {
  readonly name: string
  readonly network: NetworkStatus
}

/** Describes how a member is linked. Example: "relayed via n1". */
export function linkText(link: Pick<MemberStatus, 'link' | 'carrier' | 'relay'>): string {
  return link.relay == null ? (link.carrier ?? link.link) : `relayed via ${link.relay}`
}

export function natText({ name, network: { nat, outsideAddress, lan } }: Speaker): string {
  const behind = `${name} is ${lan?.isContainer ? 'in a container, behind NAT' : 'behind a NAT router'} at ${outsideAddress}`
  switch (nat) {
    case 'open':
      return `no NAT: other machines see ${name} at its own address, ${outsideAddress}`
    case 'keeps-ports':
      return `${behind} that keeps ports (cone NAT): hole punching works`
    case 'random-ports':
      return (
        `${behind} that picks random ports (symmetric NAT): a link to another node behind such a ` +
        'router needs a forwarded port or a relay'
      )
    default:
      return outsideAddress === null
        ? `the kind of NAT is unknown: no DHT node on another machine has answered ${name}`
        : `${behind}, whose kind is unknown: too few DHT nodes have answered`
  }
}

export const LINK_HAS_WORKED =
  'The cluster has had a link there before, so a node, a machine or an internet connection is down.'

export function offlineText(name: string): string {
  return `The internet connection of ${name} seems to be down: no machine outside its network answers.`
}

export function reconnectStep(name: string): Step {
  return step(`Restore the internet connection of ${name}. The links then return by themselves`)
}

/** Whether the DHT shows the member to be behind another router than this node. */
export function liesElsewhere(status: NodeStatus, member: MemberStatus): boolean {
  const unreached = unreachedOf(status, member)
  return unreached !== undefined && unreached.lanAddress === undefined
}

/** Says which nodes the speaker cannot reach, and the likely cause. `others` must not be empty. */
export function unreachedProblem(
  { name, network }: Speaker,
  others: readonly UnreachedStatus[],
): string {
  const labels = others.slice(0, NAMES_SHOWN_MAX).map((other) => {
    const label = other.name ?? `node ${other.nodeId.slice(0, 8)}`
    if (other.lanAddress !== undefined) return `${label} (at ${other.lanAddress})`
    return other.outsideAddress === null || isNear(network, other)
      ? label
      : `${label} (behind ${other.outsideAddress})`
  })
  if (others.length > labels.length) labels.push(`${others.length - labels.length} more`)
  const cause = causeOf(network, others)
  const they = others.length > 1 ? 'they run' : 'it runs'
  const start = `${name} cannot reach ${listed(labels)}`
  return others.every(({ isRunning }) => isRunning)
    ? `${start}, although ${they}: ${cause}, and no node relays between them.`
    : `${start}. If ${they}, ${cause}, and no node relays between them.`
}

function causeOf(network: NetworkStatus, others: readonly UnreachedStatus[]): string {
  if (network.lan?.isContainer) return "the container's own network is in the way"
  if (others.every(({ lanAddress }) => lanAddress !== undefined))
    return 'a host firewall is in the way'
  if (others.every((other) => isNear(network, other)))
    return "a host firewall or a container's network is in the way"
  return [network, ...others].every(({ nat }) => nat === 'random-ports')
    ? 'the NAT routers at both ends pick random ports, which defeats hole punching'
    : 'a NAT router or a firewall is in the way'
}

/**
 * Whether no NAT router lies between the two nodes. Their private addresses say nothing about that,
 * because most home networks use the same range.
 */
function isNear({ nat, outsideAddress }: NetworkStatus, other: UnreachedStatus): boolean {
  const router = nat === 'open' ? null : outsideAddress
  return other.lanAddress !== undefined || other.outsideAddress === router
}

/**
 * Returns the remedies that let `others` reach the speaker. One reachable node is enough, because
 * it relays for the rest.
 */
export function reachSteps(
  speaker: Speaker,
  others: readonly UnreachedStatus[],
  isFounded = false,
): Step[] {
  const { name, network } = speaker
  const { nat, port, localAddress, lan } = network
  const near = others.filter((other) => isNear(network, other))
  if (near.length === others.length) return lanSteps(speaker)
  const purpose = 'Or add one reachable node, such as a rented server. It relays for the others'
  // An invitation can be made only once the cluster has formed.
  const relay = isFounded ? inviteStep(purpose) : step(purpose, JOIN)
  if (nat === 'open' || lan?.isContainer) return [...lanSteps(speaker), relay]
  const open = lan?.firewall?.isActive ? ', and let it through the firewall there' : ''
  const forward = step(
    `Forward TCP port ${port} on the router of ${name} to ${localAddress ?? 'its machine'}${open}. ` +
      'One router is enough, and no node needs a flag or a restart',
  )
  return [...(near.length > 0 ? [firewallStep(name, network)] : []), forward, relay]
}

/** Returns the remedies for nodes with no router between them. */
export function lanSteps({ name, network }: Speaker): Step[] {
  const { port, localAddress, lan } = network
  const scheme = lan?.usesTls ? 'wss' : 'ws'
  if (lan?.isContainer) {
    return [
      step(
        `${name} runs in a container that other hosts cannot reach. Publish its port (-p ${port}:${port}), and add these flags to its start or join line`,
        `--advertise ${scheme}://<this host>:${port} --peer ${scheme}://<other host>:${port}`,
      ),
      step("Or run the container on its host's network (--network host)"),
    ]
  }
  const host = lan && /^[\da-f.:]+$/.test(localAddress ?? '') ? localAddress : '<host>'
  const url = host?.includes(':')
    ? `'${scheme}://[${host}]:${port}'`
    : `${scheme}://${host}:${port}`
  return [
    firewallStep(name, network),
    step(
      'Do the same on the other machines. For a node in a container or another subnet, add this flag to its start or join line',
      `--peer ${url}`,
    ),
  ]
}

/** Returns `lanSteps` as sentences, for a log line. */
export function lanAdvice(speaker: Speaker): Text {
  return sentencesOf(lanSteps(speaker))
}

/** Returns the problem and the remedy in one text. */
export function unreachedText(speaker: Speaker, others: readonly UnreachedStatus[]): Text {
  return advice`${unreachedProblem(speaker, others)} ${sentencesOf(reachSteps(speaker, others))}`
}

function sentencesOf(steps: readonly Step[]): Text {
  const sentences = steps.map((one) =>
    one.command === null || one.command === plain(JOIN)
      ? advice`${textIn(one, 'text')}.`
      : advice`${textIn(one, 'text')}: \`${textIn(one, 'command')}\`.`,
  )
  return joined(sentences, ' ')
}

/** Returns the steps for nodes that may be running, although this node has not discovered them. */
export function unheardSteps({ name, network }: NodeStatus): Step[] {
  return network?.lan === undefined
    ? [
        step(
          'If they run, add the address of this one to their start or join line, with wss:// if it uses TLS',
          `--peer ws://<host>:${network?.port ?? '<port>'}`,
        ),
      ]
    : lanSteps({ name, network })
}

/** Describes pairs of founders that this node reaches, but that have no link to each other. */
export function unlinkedText(pairs: readonly (readonly string[])[]): Text {
  return joined([
    `Enough nodes are here, but these cannot connect to each other: ${pairs.map(listed).join('; ')}. `,
    'Check firewalls and --advertise, or add one reachable node that relays. ',
    advice`On each of them, \`${onMachine('a member', 'doctor')}\` has the steps for its network.`,
  ])
}

/**
 * Returns the nodes that have been unreachable for long enough to raise the alarm `unreachable`.
 */
export function overdueOf({ network }: Pick<NodeStatus, 'network'>): readonly UnreachedStatus[] {
  return network?.unreached.filter(({ isOverdue }) => isOverdue) ?? []
}

export function unreachedOf(
  { network }: NodeStatus,
  { nodeId }: MemberStatus,
): UnreachedStatus | undefined {
  return network?.unreached.find((one) => one.nodeId === nodeId)
}
