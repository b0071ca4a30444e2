/**
 * A node's record in the DHT, which can hold three IPv4 endpoints and nothing else. The last one
 * may be a note: the host 0.0.0.0, with flags as its port. Example: n1 listens
 * on 192.168.1.2:7700 behind a router that keeps ports.
 *
 *     192.168.1.2:7700   203.0.113.5:7700   0.0.0.0:11
 *
 * Bit 0: the node accepts hole-punched links. Bit 1: the endpoint before the note is its router's.
 * Bits 2 and 3: the kind of NAT. Bits 8 to 15: the generation.
 */
import { type Endpoint, isHostIPv4, isLoopback, isPort, reachableHosts } from './addresses.ts'
import type { Announcement } from './discovery.ts'
import { NAT_KINDS, type Nat } from './nat.ts'

const ENDPOINTS_MAX = 3
const NOTE_HOST = '0.0.0.0'
const PUNCHES = 1
const HAS_OUTSIDE = 2
const KIND_SHIFT = 2
const GENERATION_SHIFT = 8
export const GENERATIONS = 256

export interface DhtRecord {
  /** The endpoints at which the node may be listening, best first. */
  readonly endpoints: readonly Endpoint[]
  readonly nat: Nat
  readonly punches: boolean
  /**
   * Changes when the node starts or is back online, which tells others that the record is not a
   * stale one.
   */
  readonly generation: number
}

/**
 * Up to three IPv4 endpoints of the listener, best first: those of its advertised URLs, then this
 * machine's interface addresses.
 */
export function announcedEndpoints(self: Announcement): Endpoint[] {
  const advertised = self.urls.flatMap((url) => {
    if (!URL.canParse(url)) return []
    const { protocol, hostname, port } = new URL(url)
    // A record cannot hold a name or a scheme: peers dial what it holds as ws://.
    if (protocol !== 'ws:' || !isHostIPv4(hostname)) return []
    return [{ host: hostname, port: port === '' ? 80 : Number(port) }]
  })
  const own = reachableHosts(self.host)
    .filter(isHostIPv4)
    .map((host) => ({ host, port: self.port }))
  const unique = new Map([...advertised, ...own].map((one) => [`${one.host}:${one.port}`, one]))
  return [...unique.values()].slice(0, ENDPOINTS_MAX)
}

/**
 * Behind NAT, the record also lists the router's address with the node's listening port. That
 * endpoint works once the router forwards the port.
 */
export function encodeRecord(
  self: Announcement,
  nat: Nat,
  punches: boolean,
  generation = 0,
): Endpoint[] {
  const own = announcedEndpoints(self)
  const { kind, address } = nat
  const isBehindNat = kind !== 'open' && address !== null && !isLoopback(self.host)
  if (!isBehindNat && !punches) return own
  const outside = isBehindNat ? [{ host: address, port: self.port }] : []
  const flags =
    (punches ? PUNCHES : 0) |
    (isBehindNat ? HAS_OUTSIDE : 0) |
    (NAT_KINDS.indexOf(kind) << KIND_SHIFT) |
    ((generation % GENERATIONS) << GENERATION_SHIFT)
  const more = [...outside, { host: NOTE_HOST, port: flags }]
  return [...own.slice(0, ENDPOINTS_MAX - more.length), ...more]
}

/** Anybody can write a record, so entries that are not valid endpoints are dropped. */
export function decodeRecord(entries: readonly Endpoint[]): DhtRecord {
  const all = entries.slice(0, ENDPOINTS_MAX)
  const endpoints = all.filter(({ host, port }) => isHostIPv4(host) && isPort(port))
  const flags = all.find(({ host }) => host === NOTE_HOST)?.port ?? 0
  const address = flags & HAS_OUTSIDE ? (endpoints.at(-1)?.host ?? null) : null
  const kind = NAT_KINDS[(flags >> KIND_SHIFT) & 3] ?? 'unknown'
  return {
    endpoints,
    nat: { kind, address },
    punches: (flags & PUNCHES) !== 0,
    generation: flags >> GENERATION_SHIFT,
  }
}
