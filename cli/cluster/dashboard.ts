/** `raft-p2p dashboard`: prints a link that signs a browser in (docs/guide/dashboard.md). */

import { advice, onCluster } from '../../base/pure/advice.ts'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import { findCluster, namesAddresses, type Target } from '../../client/locate/find-cluster.ts'
import type { ClientRole } from '../../client/node.ts'
import { roamingTokenOf } from '../../protocol/secure/roaming-token.ts'
import { CommandError, type Run, report, textFlag, UsageError } from '../command.ts'
import { timeoutOf, withClientAt } from '../connect/with-client.ts'
import { roleOf } from './secrets.ts'

export const dashboard: Run = async (invocation) => {
  const role = roleOf(invocation)
  const target = await findCluster(invocation)
  const user = roamingTokenOf(target.token)
  const needsRoleToken = user === null || textFlag(invocation, 'role') !== null
  const added = textFlag(invocation, 'user')
  if (added !== null && role === 'admin')
    throw new UsageError('--user takes --role read or write, but the role is admin')
  const tokenOf = async (client: Client): Promise<string> => {
    if (added === null) return needsRoleToken ? roleToken(client, role) : user.token
    const grants = { [role]: [{ from: '', to: null }, { bucket: '*' }] }
    return (await callAdmin(client, 'users.add', { name: added, ...grants })).token
  }
  const isTerminal = !invocation.json && invocation.io.stdout.isTTY === true
  const printLink = async (at: Target, query = ''): Promise<number> => {
    const link = await withClientAt(
      {
        ...at,
        role: 'admin',
        timeoutMs: timeoutOf(invocation),
        followLeader: false,
        operator: true,
      },
      async (client) => linkOf(at.urls, await tokenOf(client)),
    )
    const url = link.replace('#', `${query}#`)
    if (isTerminal)
      invocation.io.stdout.write(
        `Open this link. It holds ${added ? `${added}'s` : !needsRoleToken ? 'your' : `the ${role}`} token: keep it secret.\n`,
      )
    return report(
      invocation,
      added ? { url, role, user: added } : !needsRoleToken ? { url } : { url, role },
      [url],
    )
  }
  const { finder, ended: _, ...direct } = target
  if (namesAddresses(invocation) || (target.token !== null && !finder)) return printLink(target)
  // The cluster was found through discovery, where anyone can announce an address. A page served
  // from such an address could steal the token, so a local proxy serves the page.
  if (!isTerminal || !finder) {
    throw new CommandError(
      'usage',
      'no node runs on this machine, and the token in the link goes only to an address that you name',
      advice`On a terminal this command serves the page itself, and so does \`${onCluster('proxy')}\`. Or add --connect URL; \`${onCluster('members')}\` shows the addresses`,
    )
  }
  const { runProxy } = await import('../proxy/proxy.ts')
  return runProxy(invocation, target, { api: 0, apps: 0 }, async ({ api, apps }) => {
    await printLink({ ...direct, urls: [`ws://127.0.0.1:${api}`] }, `?apps=${apps}`)
    invocation.io.stdout.write(
      'This command serves the page and the apps until you press Ctrl-C.\n',
    )
  })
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
  return linkOf(urls, await roleToken(client, role))
}

async function roleToken(client: Client, role: ClientRole): Promise<string> {
  return (await callAdmin(client, 'token', { role })).token
}

function linkOf(urls: readonly string[], token: string): string {
  const [first, ...others] = urls.map((url) => url.replace(/^ws/, 'http').replace(/\/$/, ''))
  return `${first}/#token=${token}${others.length === 0 ? '' : `&nodes=${others.join(',')}`}`
}
