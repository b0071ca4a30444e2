/**
 * Detects this machine's NAT type from DHT replies. Each reply of a DHT node says from which
 * address the request came: that is this machine as the outside sees it. The result serves
 * diagnosis, hole punching and the choice of addresses to dial, and is never trusted beyond that.
 */
import { type Endpoint, isHostIPv4, isLoopback } from './addresses.ts'
import { isInternal } from './internet-hosts.ts'

/** A DHT record encodes a kind as its index in this list. */
export const NAT_KINDS = ['unknown', 'open', 'keeps-ports', 'random-ports'] as const

export interface Nat {
  /**
   * `open`: no address translation; there may still be a firewall. `keeps-ports`: one outside port
   * for all destinations. `random-ports`: a different port for each.
   */
  readonly kind: (typeof NAT_KINDS)[number]
  /** The IPv4 address that the outside sees. */
  readonly address: string | null
}

export const UNKNOWN_NAT: Nat = { kind: 'unknown', address: null }

/** Returns the public address that the machines behind one router share. */
export function routerOf({ kind, address }: Nat): string | undefined {
  return kind === 'open' ? undefined : (address ?? undefined)
}

/** A node of the topic with a record in the DHT, which may outlive it by 20 minutes. */
export interface SeenNode {
  readonly nodeKey: string
  /** The NAT that its record reports. The address is set only if the node is behind NAT. */
  readonly nat: Nat
  /** Whether it accepts punched links. A node with `--no-punch` does not. */
  readonly punches: boolean
  /**
   * How long ago it last answered a hole-punching attempt, successful or not. It is null if it
   * never has.
   */
  readonly answeredMsAgo: number | null
}

export interface NetworkView {
  readonly nat: Nat
  readonly seen: readonly SeenNode[]
  /** See `NatMonitor.isOffline`. */
  readonly isOffline?: boolean
}

/**
 * One DHT reply: `from` is the DHT node that sent it, and `to` is this machine's endpoint as that
 * node saw it.
 */
export interface NatSample {
  readonly from: Endpoint
  readonly to: Endpoint
}

export interface NatFinding extends Nat {
  /** The replies of the DHT nodes that saw this machine at `address`. */
  readonly witnesses: readonly NatSample[]
  readonly isTranslated: boolean
}

export const NO_FINDING: NatFinding = { ...UNKNOWN_NAT, witnesses: [], isTranslated: false }

/** Classifies the NAT. All `samples` must come from one socket, whose port is `own.port`. */
export function judgeNat(
  samples: readonly NatSample[],
  own: { readonly hosts: readonly string[]; readonly port: number },
): NatFinding {
  const isOwn = ({ host }: Endpoint): boolean => own.hosts.includes(host) || isLoopback(host)
  const foreign = samples.filter(({ from, to }) => !isOwn(from) && isHostIPv4(to.host))
  const seenAs = (isOwnAddress: boolean): readonly NatSample[] =>
    foreign.filter(({ to }) => isOwn(to) === isOwnAddress)
  const translated = largestGroup(seenAs(false), ({ to }) => to.host)
  // `dissent` holds the replies that speak against a NAT, because they show this machine's own
  // address. A DHT node behind the same router sees that address even with a NAT. So a reply counts
  // only if its sender cannot be behind that router: it has a public address, or shares its network
  // with a DHT node that reports a translated address.
  const dissent = seenAs(true).filter(
    ({ from }) =>
      !isInternal(from.host) || translated.some((one) => networkOf(one.from) === networkOf(from)),
  )
  const isTranslated = translated.length > dissent.length
  const witnesses = isTranslated ? translated : largestGroup(seenAs(true), ({ to }) => to.host)
  const [first] = witnesses
  if (first === undefined) return NO_FINDING
  const kind = isTranslated ? kindOf(witnesses, own.port) : 'open'
  return { kind, address: first.to.host, witnesses, isTranslated }
}

/** Returns the first 24 bits of the address. */
function networkOf({ host }: Endpoint): string {
  return host.slice(0, host.lastIndexOf('.'))
}

function kindOf(witnesses: readonly NatSample[], ownPort: number): Nat['kind'] {
  // One sample cannot tell a port that was changed once from one that changes with each
  // destination.
  if (witnesses.length === 1) return witnesses[0]?.to.port === ownPort ? 'keeps-ports' : 'unknown'
  const alike = largestGroup(witnesses, ({ to }) => to.port)
  return 2 * alike.length > witnesses.length ? 'keeps-ports' : 'random-ports'
}

function largestGroup<T>(all: readonly T[], keyOf: (one: T) => unknown): readonly T[] {
  return Map.groupBy(all, keyOf)
    .values()
    .reduce<T[]>((best, group) => (group.length > best.length ? group : best), [])
}
