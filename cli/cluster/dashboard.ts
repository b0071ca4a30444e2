/** `raft-p2p dashboard`: prints a link that signs a browser in (docs/guide/dashboard.md). */
import type { Client } from '../../client/client.ts'
import type { ClientRole } from '../../client/node.ts'
import { findCluster, namesAddresses } from '../../locate/find-cluster.ts'
import { CommandError, type Run, report } from '../command.ts'
import { timeoutOf, withClientAt } from '../connect/with-client.ts'
import { roleOf } from './secrets.ts'

export const dashboard: Run = async (invocation) => {
  const role = roleOf(invocation)
  const target = await findCluster(invocation)
  // Refuse addresses that only discovery has found: anyone can announce one, and a page served from
  // it could read the token.
  if (target.token === null && !namesAddresses(invocation)) {
    throw new CommandError(
      'usage',
      'no node runs on this machine, and the token in the link goes only to an address that you name',
      'Add --connect URL. `raft-p2p members` shows the addresses',
    )
  }
  const url = await withClientAt(
    {
      ...target,
      role: 'admin',
      timeoutMs: timeoutOf(invocation),
      followLeader: false,
      operator: true,
    },
    (client) => dashboardLink(client, target.urls, role),
  )
  if (!invocation.json && invocation.io.stdout.isTTY === true) {
    invocation.io.stdout.write(`Open this link. It holds the ${role} token: keep it secret.\n`)
  }
  return report(invocation, { url, role }, [url])
}

/**
 * Builds the link. The first node in `urls` serves the page, which then sends the token to every
 * node in `urls`. The token is in the URL fragment, which browsers leave out of requests. `client`
 * must have the admin role.
 */
export async function dashboardLink(
  client: Client,
  urls: readonly string[],
  role: ClientRole,
): Promise<string> {
  const { token } = (await client.admin('token', { role })) as { readonly token: string }
  const [first, ...others] = urls.map((url) => url.replace(/^ws/, 'http').replace(/\/$/, ''))
  return `${first}/#token=${token}${others.length === 0 ? '' : `&nodes=${others.join(',')}`}`
}
