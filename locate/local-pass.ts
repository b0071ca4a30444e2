/** Which token, of those that the nodes of this user have left in their directories, may go to an address. */
import { clientUrl } from '../client/connection/addresses.ts'
import type { LocalAccess, LocalPass } from '../client/connection/local-web-socket.ts'
import { directoryAt, type Endpoint, type NodeDirectory } from '../directory/directory.ts'
import { nodeDisk } from '../directory/node-disk.ts'
import { runsInOtherContainer } from '../directory/pid-namespace.ts'

/** `endpoints`: of running nodes. Containers that share a volume all record one address; that of this container wins. */
export function passAmong(
  endpoints: readonly Endpoint[],
  url: string,
  role: 'write' | 'admin',
): LocalPass | null {
  const wanted = url.replace(/^(wss?:\/\/)localhost(?=[:/])/, '$1127.0.0.1')
  const there = endpoints.filter((one) => [url, wanted].includes(clientUrl(one.url)))
  const endpoint = there.find((one) => !runsInOtherContainer(one)) ?? there[0]
  const token = (role === 'write' ? endpoint?.writeToken : undefined) ?? endpoint?.adminToken
  if (endpoint === undefined || token === undefined) return null
  return { url: clientUrl(endpoint.url), token, fingerprint: endpoint.fingerprint }
}

/** The admin token goes to the addresses of these nodes only while they run: a `watch` outlives its node. */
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
