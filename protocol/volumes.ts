/** What `raft-p2p run` (volumes/) and the nodes (server/proxy/volume-routes.ts) agree on. */

export const isVolumeName = (name: unknown): name is string =>
  typeof name === 'string' && /^[a-z0-9]([a-z0-9-]{0,48}[a-z0-9])?$/.test(name)

/** Returns the prefix of a volume's keys. */
export const volumePrefixOf = (name: string): string => `volumes/${name}/`
export const VOLUME_BUCKET_PREFIX = 'vol-'
export const volumeBucketOf = (name: string): string => VOLUME_BUCKET_PREFIX + name

/** From this feature level on, every member passes connections to a volume's primary. */
export const VOLUMES_LEVEL = 7
/** A client with a token offers this WebSocket subprotocol to get a link for those connections. */
export const VOLUME_LINK_PROTOCOL = 'raft-p2p.volume-link'
/** The service that begins the stream of such a connection, as in proxy.ts. A `Route` follows. */
export const VOLUME_SERVICE = 'volume'
export const ROUTE_BYTES = 160

/** Where a connection is to go. */
export interface Route {
  readonly name: string
  /** The revision at which the primary was elected. */
  readonly term: number
  /** The port at which the connection has arrived. */
  readonly port: number
  /** The key of the node to which the primary is linked. */
  readonly nodeKey: string
}

export function encodeRoute({ name, term, port, nodeKey }: Route): string {
  return `${name} ${term} ${port} ${nodeKey}`.padEnd(ROUTE_BYTES)
}

/** Returns null for a malformed route. */
export function decodeRoute(text: string): Route | null {
  const [, name, term, port, nodeKey = ''] =
    /^(\S+) (\d{1,15}) (\d{1,5}) ([0-9a-f]{64}) *$/.exec(text) ?? []
  return isVolumeName(name) ? { name, term: Number(term), port: Number(port), nodeKey } : null
}
