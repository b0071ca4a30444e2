/**
 * Which addresses of a listener machines on the internet might reach. It judges by the text of an
 * address alone, never resolves a name and never sends a packet, so it cannot know of a port that a
 * router or a cloud forwards.
 */
import { isIP } from 'node:net'
import { inNetworks, isWildcard, type OwnAddress, ownAddresses } from './addresses.ts'

/** The loopback, private, link-local, carrier-grade NAT, documentation and benchmarking ranges. */
const isInternalAddress = inNetworks([
  ...['127.0.0.0/8', '10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '169.254.0.0/16'],
  ...['100.64.0.0/10', '192.0.2.0/24', '198.18.0.0/15', '198.51.100.0/24', '203.0.113.0/24'],
  ...['::1/128', 'fc00::/7', 'fe80::/10', '2001:db8::/32'],
])
/**
 * Names that only a local network resolves: a single label, as in a container network, or a suffix
 * that is reserved for local use.
 */
const INTERNAL_NAME = /^[^.]+\.?$|\.(localhost|local|lan|internal|home\.arpa)\.?$/i

export interface Listener {
  readonly host: string
  /** ws:// or wss:// URLs. */
  readonly advertise: readonly string[]
}

/**
 * Returns the listener's hosts that may be public. One that binds a wildcard or a host name is
 * assumed to use every interface.
 */
export function internetHosts(
  { host, advertise }: Listener,
  own: readonly OwnAddress[] = ownAddresses(),
): string[] {
  const families = host === '0.0.0.0' ? [4] : [4, 6]
  const served = own.filter(({ family }) => families.includes(family))
  const isAny = isWildcard(host) || (isIP(host) === 0 && host !== 'localhost')
  const bound = isAny ? served.map(({ address }) => address) : [host]
  const advertised = advertise.map((url) => new URL(url).hostname.replace(/^\[|\]$/g, ''))
  return [...new Set([...bound, ...advertised])].filter((one) => !isInternal(one))
}

/** Whether an address or a name has a meaning only within a private network. */
export function isInternal(host: string): boolean {
  return isIP(host) === 0 ? INTERNAL_NAME.test(host) : isInternalAddress(host)
}
