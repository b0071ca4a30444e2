/** Opens the port that all functions share, for a host or for its placeholder in the node. */

import { once } from 'node:events'
import type { AddressInfo, Server } from 'node:net'
import { hostname } from 'node:os'
import { isWildcard, LOOPBACK, reachableHosts } from '../../discovery/addresses.ts'

export interface SharedAddress {
  readonly host: string
  /** Null means the default port, or any free one if that is in use. */
  readonly port: number | null
  /** The descriptor of a socket that already listens at this address. */
  readonly fd?: number | undefined
}

const PORT_DEFAULT = 7790

/** Resolves with the address as URLs show it. */
export async function listenShared(
  server: Server,
  { host, port, fd }: SharedAddress,
): Promise<{ readonly host: string; readonly port: number }> {
  const listen = (at: number): Promise<unknown> =>
    once(server.listen({ port: at, host, exclusive: true }), 'listening')
  if (fd !== undefined) await once(server.listen({ fd }), 'listening')
  else await (port === null ? listen(PORT_DEFAULT).catch(() => listen(0)) : listen(port))
  // A connection that cannot be accepted, for lack of descriptors, must not end the process.
  server.on('error', () => {})
  // On a machine with only IPv6, the host name does not lead to a listener on IPv4, so the URL
  // names loopback.
  const isOnlyLocal = host === '0.0.0.0' && reachableHosts('::')[0]?.includes(':')
  return {
    host: isOnlyLocal ? LOOPBACK : isWildcard(host) ? hostname() : host,
    port: (server.address() as AddressInfo).port,
  }
}

export const SERVED_AT = 'functions are served at '

/** Scripts read the URL from this line. */
export function servedAt(url: string): string {
  return `${SERVED_AT}${url}/fn/<name>/`
}
