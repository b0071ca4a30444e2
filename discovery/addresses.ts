/**
 * Lists the addresses of this machine and the URLs at which its listeners can be reached, and
 * parses and classifies addresses.
 */
import { createSocket } from 'node:dgram'
import { readFileSync } from 'node:fs'
import { BlockList, isIP, isIPv4, isIPv6 } from 'node:net'
import { networkInterfaces } from 'node:os'
import { isWildcard } from '../base/pure/loopback.ts'

export { isWildcard }

/** A host and a port. */
export interface Endpoint {
  /** An IP address or a host name. */
  readonly host: string
  /** 0 to 65535. */
  readonly port: number
}

export interface OwnAddress {
  readonly interfaceName: string
  readonly address: string
  readonly family: 4 | 6
  /** The length of its subnet's prefix, if the system tells it. */
  readonly prefixBits?: number
}

/** Own addresses that are known to work, because links to other machines use them. */
export interface WorkingAddresses {
  /** The local address of each link. */
  readonly ofLinks: readonly string[]
  /** The local address of the link over which this node is about to send its URLs. */
  readonly ofThisLink: string | null
}

export const LOOPBACK = '127.0.0.1'

/**
 * Matches the names of virtual interfaces. Many machines have the same address on them, which may
 * mislead a peer, so they are announced last.
 */
const VIRTUAL =
  /^(docker|br-|veth|virbr|vmnet|vboxnet|cni|flannel|lx[cd]br|incusbr|mpqemubr|podman|kube-|cilium_|bridge1\d\d)/
/** A machine without IPv4 may still have one of these: self-assigned, or of 464XLAT. */
const MAKESHIFT_IPV4 = /^(169\.254|192\.0\.0)\./
/** The flags of /proc/net/if_inet6 for a temporary, a duplicate and a deprecated address. */
const FLEETING = 0x01 | 0x08 | 0x20
const POLL_MS = 5000

/**
 * The last result of `networkInterfaces()`. That call needs a file descriptor, and throws when the
 * process has none left.
 */
let interfaces: ReturnType<typeof networkInterfaces> = {}

function knownInterfaces(): ReturnType<typeof networkInterfaces> {
  try {
    interfaces = networkInterfaces()
  } catch {
    // Keep the last result. Timers call this again every few seconds.
  }
  return interfaces
}

/** Returns the text of a small file of the system, or '' if it cannot be read. */
export function systemText(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

/** Returns the IPv6 addresses that will soon be gone, as far as Linux tells. */
function fleetingAddresses(): string[] {
  const rows = systemText('/proc/net/if_inet6').matchAll(/^(\w{32}) \w+ \w+ \w+ (\w+)/gm)
  return [...rows].flatMap(([, hex = '', flags]) =>
    Number(`0x${flags}`) & FLEETING ? ipv6Of(hex) : [],
  )
}

function ipv6Of(hex: string): string {
  return bareHost(`ws://[${hex.match(/.{4}/g)?.join(':')}]`)
}

/** Returns the host of a URL, an IPv6 address without its brackets. */
export function bareHost(url: string): string {
  return new URL(url).hostname.replace(/^\[|\]$/g, '')
}

/**
 * Returns the network of an own address, such as `192.168.1.0/24`. DHCPv6 gives out single
 * addresses, whose network is their /64.
 */
export function subnetOf({ address, family, prefixBits }: OwnAddress): string {
  if (family === 4) {
    const bits = prefixBits ?? 32
    const maskAt = (at: number): number => 0xff00 >> Math.min(8, Math.max(0, bits - 8 * at))
    const bytes = address.split('.').map((byte, at) => Number(byte) & maskAt(at))
    return `${bytes.join('.')}/${bits}`
  }
  const bits = prefixBits === undefined || prefixBits === 128 ? 64 : prefixBits
  const [head = '', tail = ''] = bareHost(`ws://[${address}]`)
    .split('::')
    .map((half) => half.replace(/(\w+):?/g, (_, group) => group.padStart(4, '0')))
  const rest = BigInt(128 - bits)
  const network = (BigInt(`0x${head.padEnd(32 - tail.length, '0')}${tail}`) >> rest) << rest
  return `${ipv6Of(network.toString(16).padStart(32, '0'))}/${bits}`
}

/** Whether Docker or Podman give out this address by default. */
export function isOfContainerBridge(address: string): boolean {
  return /^(172\.(1[7-9]|2\d|3[01])\.0|10\.88\.0|10\.89\.\d+)\.\d+$/.test(address)
}

/**
 * Returns this machine's addresses except loopback and IPv6 link-local ones, real interfaces before
 * virtual ones. Never throws.
 */
export function ownAddresses(): OwnAddress[] {
  const found: OwnAddress[] = []
  for (const [interfaceName, list] of Object.entries(knownInterfaces())) {
    for (const { address, family, internal, cidr } of list ?? []) {
      const isSix = family === 'IPv6'
      if (internal || (isSix && /^fe[89ab]/i.test(address))) continue
      const prefixBits = Number(cidr?.split('/')[1]) || (isSix ? 128 : 32)
      found.push({ interfaceName, address, family: isSix ? 6 : 4, prefixBits })
    }
  }
  const rank = (one: OwnAddress): number => (VIRTUAL.test(one.interfaceName) ? 1 : 0)
  return found.sort((a, b) => rank(a) - rank(b))
}

/**
 * Returns this machine's long-lived IPv6 addresses. If it has none, it returns all its IPv6
 * addresses.
 */
export function lastingIPv6(own: readonly OwnAddress[] = ownAddresses()): OwnAddress[] {
  const all = own.filter(({ family }) => family === 6)
  const fleeting = all.length > 1 ? fleetingAddresses() : []
  const lasting = all.filter(({ address }) => !fleeting.includes(address))
  return lasting.length > 0 ? lasting : all
}

export function ownIPv4(): string[] {
  return ownAddresses()
    .filter(({ family }) => family === 4)
    .map(({ address }) => address)
}

/**
 * Returns a test of whether an IP address lies in one of these networks, such as `10.0.0.0/8`. IPv4
 * in IPv6 counts as IPv4.
 */
export function inNetworks(networks: readonly string[]): (address: string) => boolean {
  const list = new BlockList()
  const familyOf = (address: string) => (isIP(address) === 6 ? 'ipv6' : 'ipv4')
  for (const network of networks) {
    const [address = '', prefix] = network.split('/')
    list.addSubnet(address, Number(prefix), familyOf(address))
  }
  return (address) => isIP(address) !== 0 && list.check(address, familyOf(address))
}

export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127\./.test(host)
}

/** An IPv4 literal that a node can listen on: no wildcard, multicast or broadcast. */
export function isHostIPv4(host: string): boolean {
  if (!isIPv4(host)) return false
  const first = Number(host.split('.')[0])
  return first !== 0 && first < 224
}

export function isPort(port: unknown): port is number {
  return typeof port === 'number' && Number.isInteger(port) && port > 0 && port < 65536
}

/** `host:port` with a host that is a name or an IPv4 literal; null when it is anything else. */
export function parseEndpoint(text: string): Endpoint | null {
  const match = /^([A-Za-z0-9._-]{1,253}):(\d{1,5})$/.exec(text)
  const host = match?.[1]
  const port = Number(match?.[2])
  return host === undefined || !isPort(port) ? null : { host, port }
}

export function urlOf({ host, port }: Endpoint, scheme = 'ws'): string {
  return `${scheme}://${isIPv6(host) ? `[${host}]` : host}:${port}`
}

/**
 * The addresses at which a listener bound to `host` can be reached, best first. A wildcard yields
 * loopback only if there is no other address.
 */
export function reachableHosts(host: string, known?: readonly OwnAddress[]): string[] {
  if (!isWildcard(host)) return [host === 'localhost' ? LOOPBACK : host]
  const own = known ?? ownAddresses()
  const rank = ({ interfaceName, address }: OwnAddress): number =>
    VIRTUAL.test(interfaceName) ? 2 : Number(MAKESHIFT_IPV4.test(address))
  const hosts = own
    .filter(({ family }) => family === 4)
    .concat(host === '0.0.0.0' ? [] : lastingIPv6(own))
    .sort((a, b) => rank(a) - rank(b))
    .map(({ address }) => address)
  return hosts.length > 0 ? hosts : [LOOPBACK]
}

/**
 * The URLs of a listener, best first; the operator's `advertise` list replaces all guessed ones.
 */
export function reachableUrls(listener: {
  readonly host: string
  readonly port: number
  readonly advertise: readonly string[]
  readonly tls?: boolean
  readonly working?: WorkingAddresses
}): string[] {
  if (listener.advertise.length > 0) return [...listener.advertise]
  const scheme = listener.tls === true ? 'wss' : 'ws'
  const { ofLinks = [], ofThisLink } = listener.working ?? {}
  const uses = (host: string): number =>
    host === ofThisLink ? ofLinks.length + 1 : ofLinks.filter((one) => one === host).length
  const hosts = reachableHosts(listener.host)
  // Clients follow the first URL and may lack IPv6, so on a machine that has IPv4, an IPv6 address
  // is not ranked higher because links use it.
  const rank = (host: string): number => (isIPv6(host) && isIPv4(hosts[0] ?? '') ? 0 : uses(host))
  return hosts
    .sort((a, b) => rank(b) - rank(a))
    .map((host) => urlOf({ host, port: listener.port }, scheme))
}

/**
 * Whether `url` is a ws:// or wss:// URL of at most 256 characters, as a discovered address (a
 * hint) must be.
 */
export function isHintUrl(url: unknown): url is string {
  if (typeof url !== 'string' || url.length > 256 || !/^wss?:\/\//.test(url)) return false
  return URL.canParse(url)
}

/**
 * The local address that the kernel would send from to reach `target`; null without a route. Sends
 * nothing to the target.
 */
export function sourceAddressTowards(target: Endpoint): Promise<string | null> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4')
    const done = (address: string | null): void => {
      try {
        socket.close()
      } catch {
        // A socket that failed to connect may be closed already.
      }
      resolve(address)
    }
    socket.once('error', () => done(null))
    try {
      socket.connect(target.port, target.host, () => done(socket.address().address))
    } catch {
      done(null)
    }
  })
}

/**
 * Calls `changed` when the machine gains or loses an address. Returns a function that stops the
 * polling.
 */
export function monitorAddresses(changed: () => void): () => void {
  const snapshot = (): string => JSON.stringify(ownAddresses())
  let before = snapshot()
  const timer = setInterval(() => {
    const now = snapshot()
    if (now === before) return
    before = now
    changed()
  }, POLL_MS)
  return () => clearInterval(timer)
}
