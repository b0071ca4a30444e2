/**
 * Local nodes record tokens in their data directories. This file decides which of them may be sent
 * to an address.
 */

import { directoryAt, type Endpoint, type NodeDirectory } from '../../directory/directory.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { runsInOtherContainer } from '../../directory/pid-namespace.ts'
import { clientUrl } from '../connection/addresses.ts'
import type { LocalAccess, LocalPass } from '../connection/local-web-socket.ts'

/**
 * Picks the token of the running node that recorded `url` as its address, or returns null. For the
 * write role it falls back to the admin token if the node recorded no write token. If containers
 * that share a volume record the same address, this container's node wins.
 */
export function passAmong(
  endpoints: readonly Endpoint[],
  url: string,
  role: 'write' | 'admin',
): LocalPass | null {
  const wanted = url.replace(/^(wss?:\/\/)localhost(?=[:/])/, '$1127.0.0.1')
  const there = endpoints.filter((one) => [url, wanted].includes(clientUrl(one.url)))
  const endpoint = there.find((one) => !runsInOtherContainer(one)) ?? there[0]
  const token = role === 'write' ? endpoint?.writeToken : endpoint?.adminToken
  if (endpoint === undefined || token === undefined) return null
  return { url: clientUrl(endpoint.url), token, fingerprint: endpoint.fingerprint }
}

/**
 * Supplies a node's admin token only while that node runs. A `watch` can outlive the node, and
 * another program may then take its port.
 */
export function adminAccess(nodes: readonly NodeDirectory[]): LocalAccess {
  return {
    onlyWithPass: endpointsOf(nodes).map(({ url }) => clientUrl(url)),
    passAt: (url) =>
      Promise.all(nodes.map((node) => directoryAt(nodeDisk, node.path, node)))
        .then((now) => passAmong(endpointsOf(now), url, 'admin'))
        .catch(() => null),
  }
}

export function endpointsOf(nodes: readonly NodeDirectory[]): Endpoint[] {
  return nodes.flatMap(({ endpoint }) => endpoint ?? [])
}
