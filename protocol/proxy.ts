/**
 * What `raft-p2p proxy` (cli/proxy/) and the nodes (server/proxy/) agree on.
 *
 * The proxy keeps one client link to each node in reach. It parses no request: each TCP connection
 * of a caller becomes a stream in one of those links. A stream begins with the name of its service,
 * and the node leads it to:
 *
 *   api    a second port of the gateway on loopback, where only a token gives rights
 *   s3     an S3 port on loopback
 *   apps   the host of the apps, which routes the requests as on the port that all apps share
 *
 * Each of these refuses requests from foreign web pages (`isFromForeignPage`).
 */

export const PROXY_SERVICES = ['api', 's3', 'apps'] as const
export type ProxyService = (typeof PROXY_SERVICES)[number]

/** The proxy's default ports. They leave the usual ones to a node on the same machine. */
export const PROXY_PORTS: Readonly<Record<ProxyService, number>> = {
  api: 17700,
  s3: 17780,
  apps: 17790,
}

/**
 * Apps see this as the address of a caller behind a proxy. It is the dummy address of RFC 7600, so
 * that none takes the caller for a local one.
 */
export const PROXY_ADDRESS = '192.0.0.8'
/** A connection that gives this as the app's name is routed as on the port that all apps share. */
export const ANY_APP = '*'

export const FOREIGN_PAGE =
  'the proxy takes requests for localhost or 127.0.0.1, and none from the pages of other sites'

/**
 * Files are served at these ports of a machine with a proxy or a node, unless flags say otherwise.
 */
export const USUAL_S3_PORTS = [PROXY_PORTS.s3, 7780]

type Headers = Readonly<Record<string, string | readonly string[] | undefined>>

const ON_LOOPBACK = /^https?:\/\/(([\w-]+\.)*localhost\.?|127\.0\.0\.1|\[::1\])(:\d+)?(\/|$)/i

/**
 * Whether a page from another machine has made the browser send this request, also by DNS
 * rebinding. A link that the user follows does not count, because that page cannot read the answer.
 * A page at one of `s3Ports` is foreign too, because whoever may write to a bucket has made it.
 */
export function isFromForeignPage(
  method: string | undefined,
  headers: Headers,
  s3Ports: readonly number[] = [],
): boolean {
  const isLocal = (url: unknown): boolean => {
    const [found, , , port = ''] = ON_LOOPBACK.exec(`${url}`) ?? []
    return found !== undefined && !s3Ports.includes(Number(port.slice(1)))
  }
  const { host = 'localhost', origin, referer, 'sec-fetch-site': site = 'none' } = headers
  if (!ON_LOOPBACK.test(`http://${host}`)) return true
  if (site === 'same-origin') return false
  if (origin !== undefined) return !isLocal(origin)
  if (site === 'none' || isLocal(referer)) return false
  return method !== 'GET' || headers['sec-fetch-dest'] !== 'document'
}
