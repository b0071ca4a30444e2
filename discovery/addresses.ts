/**
 * Lists the addresses of this machine and the URLs at which its listeners can be reached, and
 * parses and classifies addresses.
 */
import { createSocket } from 'node:dgram'
import { BlockList, isIP, isIPv4, isIPv6 } from 'node:net'
import { networkInterfaces } from 'node:os'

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

/**
 * Returns this machine's addresses except loopback and IPv6 link-local ones, real interfaces before
 * virtual ones. Never throws.
 */
export function ownAddresses(): OwnAddress[] {
  const found: OwnAddress[] = []
  for (const [interfaceName, list] of Object.entries(knownInterfaces())) {
    for (const { address, family, internal } of list ?? []) {
      // Deno and old versions of Node give the family as a number.
      const isSix = family === 'IPv6' || (family as unknown) === 6
      if (internal || (isSix && /^fe[89ab]/i.test(address))) continue
      found.push({ interfaceName, address, family: isSix ? 6 : 4 })
    }
  }
  const rank = (one: OwnAddress): number => (VIRTUAL.test(one.interfaceName) ? 1 : 0)
  return found.sort((a, b) => rank(a) - rank(b))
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

export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || host === '::' || host === ''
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
export function reachableHosts(host: string): string[] {
  if (!isWildcard(host)) return [host === 'localhost' ? LOOPBACK : host]
  const families = host === '0.0.0.0' ? [4] : [4, 6]
  const hosts = ownAddresses()
    .filter(({ family }) => families.includes(family))
    .sort((a, b) => a.family - b.family)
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
  return reachableHosts(listener.host)
    .sort((a, b) => uses(b) - uses(a))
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
