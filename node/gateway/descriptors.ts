/**
 * How many connections a node may hold, from the number of files that the system lets this process
 * open. A process without a free descriptor can neither write its log nor find its peers, so
 * connections must never take the last ones.
 */

/**
 * Descriptors kept for the log, snapshots, discovery, DNS and outgoing links, but at most half of
 * the limit. An idle node uses about 40.
 */
const RESERVED = 256
/**
 * Slots for links to peers and for unauthenticated connections, where the system allows that many.
 */
const SPARES = 1280
const S3_CONNECTIONS_MAX = 2048
const HTTPS_DESCRIPTORS_MAX = 9000

export interface ConnectionSlots {
  readonly clientsMax: number
  readonly sparesMax: number
}

/** `s3Ports` counts the port of `--s3`, and that for the functions of this machine. */
export function connectionSlots(
  wantedClients: number,
  descriptors: number,
  s3Ports = 0,
  hasHttps = false,
): ConnectionSlots {
  const connections =
    unreserved(descriptors) -
    s3Ports * s3Slots(descriptors) -
    (hasHttps ? httpsDescriptors(descriptors) : 0)
  const sparesMax = Math.min(SPARES, Math.floor(connections / 2))
  return { clientsMax: Math.min(wantedClients, connections - sparesMax), sparesMax }
}

/** Returns how many connections one S3 port may hold. */
export function s3Slots(descriptors: number): number {
  return Math.min(S3_CONNECTIONS_MAX, Math.floor(unreserved(descriptors) / 3))
}

/**
 * Returns the connection limits of the HTTPS and HTTP ports. A connection to an app takes a second
 * descriptor, for the connection to the app's host.
 */
export function httpsSlots(descriptors: number): Readonly<Record<'https' | 'http', number>> {
  const http = Math.floor(httpsDescriptors(descriptors) / 9)
  return { https: 4 * http, http }
}

function httpsDescriptors(descriptors: number): number {
  return Math.min(HTTPS_DESCRIPTORS_MAX, Math.floor(unreserved(descriptors) / 6))
}

function unreserved(descriptors: number): number {
  return descriptors - Math.min(RESERVED, Math.floor(descriptors / 2))
}
