/**
 * Texts about carriers and NAT, and about nodes that no carrier reaches. A node puts the same words
 * into its alarms and errors.
 */
import type {
  MemberStatus,
  NetworkStatus,
  NodeStatus,
  UnreachedStatus,
} from '../protocol/status.ts'
import { JOIN, listed, type Step, step } from './finding.ts'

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

export function natText({ name, network: { nat, outsideAddress } }: Speaker): string {
  const behind = `${name} is behind a NAT router at ${outsideAddress}`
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

/** Says which nodes the speaker cannot reach, and the likely cause. `others` must not be empty. */
export function unreachedProblem(
  { name, network }: Speaker,
  others: readonly UnreachedStatus[],
): string {
  const labels = others.slice(0, NAMES_SHOWN_MAX).map((other) => {
    const label = other.name ?? `node ${other.nodeId.slice(0, 8)}`
    return other.outsideAddress === null ? label : `${label} (behind ${other.outsideAddress})`
  })
  if (others.length > labels.length) labels.push(`${others.length - labels.length} more`)
  const cause = [network, ...others].every(({ nat }) => nat === 'random-ports')
    ? 'the NAT routers at both ends pick random ports, which defeats hole punching'
    : 'a NAT router or a firewall is in the way'
  const they = others.length > 1 ? 'they run' : 'it runs'
  const start = `${name} cannot reach ${listed(labels)}`
  return others.every(({ isRunning }) => isRunning)
    ? `${start}, although ${they}: ${cause}, and no node relays between them.`
    : `${start}. If ${they}, ${cause}, and no node relays between them.`
}

/**
 * Returns two remedies: open a port, or add a reachable node. Either is enough, because a node that
 * all can reach relays for the others.
 */
export function reachSteps({ name, network }: Speaker): Step[] {
  const { nat, port, localAddress } = network
  const open =
    nat === 'open'
      ? `Let TCP port ${port} through the firewall of ${name}, or forward a node's port on its router`
      : `Forward TCP port ${port} on the router of ${name} to ${localAddress ?? 'its machine'}`
  return [
    step(`${open}. One router is enough, and no node needs a flag or a restart`),
    step('Or add one reachable node, such as a rented server. It relays for the others', JOIN),
  ]
}

/** Returns the problem and the remedy in one text. */
export function unreachedText(speaker: Speaker, others: readonly UnreachedStatus[]): string {
  const remedies = reachSteps(speaker).map(({ text }) => `${text}.`)
  return [unreachedProblem(speaker, others), ...remedies].join(' ')
}

/** Describes pairs of founders that this node reaches, but that have no link to each other. */
export function unlinkedText(pairs: readonly (readonly string[])[]): string {
  return (
    `Enough nodes are here, but these cannot connect to each other: ${pairs.map(listed).join('; ')}. ` +
    "Check firewalls and --advertise. Behind NAT, forward a node's TCP port on one of their " +
    'routers, or add one reachable node that relays.'
  )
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
