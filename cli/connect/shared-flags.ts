/** Asks a node for the flags with which another machine finds its cluster. */
import { onMachine, type Text } from '../../base/pure/advice.ts'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import { pastable } from '../../options/data-flag.ts'

/** Returns null if the node does not tell them. */
export async function sharedFlagsOf(client: Client): Promise<readonly string[] | null> {
  const answer = await callAdmin(client, 'flags', { shared: true }).catch(() => null)
  return answer !== null && 'shared' in answer ? answer.shared : null
}

/**
 * Returns a function that builds the `context add` command for another machine. That command saves
 * a *roaming token*, a user's token that also finds the nodes from other networks, and makes this
 * cluster the default. If `token` is null, the command has a placeholder.
 */
export async function contextCommandOf(client: Client): Promise<(token: string | null) => Text> {
  const shared = (await sharedFlagsOf(client)) ?? []
  const flag = (name: string): string | undefined =>
    shared.find((one) => one.startsWith(`--${name}=`))
  const bootstrap = shared.includes('--dht=off') ? undefined : flag('bootstrap')
  // A cluster that uses no DHT can be found only by an address, so pass on its `--peer`.
  const isPublic = (flag('dht') ?? '--dht=public') === '--dht=public'
  const way = bootstrap ?? (isPublic ? undefined : flag('peer')?.replace('peer', 'connect'))
  // The name includes the cluster id. With a fixed name, the command would overwrite the context of
  // another cluster, and its token would be lost.
  const name = `cluster-${(await client.status()).clusterId?.slice(0, 6)}`
  const words = [name, '--use', ...(way ? [way] : [])]
  return (token) =>
    onMachine(
      'the laptop',
      `context add ${words.map(pastable).join(' ')} --token ${token === null ? '<token>' : pastable(token)}`,
    )
}
