/** A connection to the cluster that the command line means, for the time of one command, and where the command prints. */
import type { Client } from '../../client/client.ts'
import type { ClientRole } from '../../client/node.ts'
import type { NodeDirectory } from '../../directory/directory.ts'
import { findCluster, localNodes, type Target } from '../../locate/find-cluster.ts'
import { timeoutOf } from '../../locate/wanted.ts'
import { CommandError, type Invocation } from '../command.ts'
import { confirmOnTerminal, isAsked } from '../output/confirm.ts'
import type { View } from '../output/types.ts'

export { durationOf, timeoutOf } from '../../locate/wanted.ts'

export interface ClientTarget
  extends Pick<Target, 'urls' | 'token' | 'tls' | 'local' | 'finder' | 'ended'> {
  /** Default: the command does not know the topic. */
  readonly proof?: Target['proof'] | undefined
  /** What the command may do. A token has its role in itself. */
  readonly role: ClientRole
  readonly timeoutMs: number
  /** False stays with the node that was named. Default true. */
  readonly followLeader?: boolean
  /** A short command about the cluster itself, which a node at `--max-clients` still lets in. */
  readonly operator?: boolean
}

export const OPERATOR = { operator: true } as const

/** Loads the client library only here: commands that need no connection start without it. */
export async function openClient(target: ClientTarget): Promise<Client> {
  const library = await import('../../client/connect-to.ts')
  // A full node is as unavailable as one that does not answer. Any other overload is a plain error.
  const connect: typeof library.connectTo = (...given) =>
    library.connectTo(...given).catch((error) => {
      throw error?.code === 'overloaded' ? Object.assign(error, { isUnavailable: true }) : error
    })
  const { urls, token, tls, proof, role, timeoutMs, followLeader, operator } = target
  const options = { tls, timeoutMs, followLeader: followLeader ?? true, operator }
  if (token !== null) return connect(urls, { ...options, token }, target.local)
  const topic = (await proof?.()) ?? null
  if (topic === null) return connect(urls, options)
  return connect(urls, { ...options, topic, role }, undefined, target.finder)
}

/**
 * A connection to exactly the node of this data directory. Containers that share a volume see each other's directories and have
 * the same loopback address. So the node is asked for its key first, and no other node is stopped in its place.
 */
export async function openNode(
  { path, endpoint }: NodeDirectory,
  timeoutMs: number,
): Promise<Client> {
  if (endpoint === null) {
    throw new CommandError('unreachable', `the node of ${path} is still starting`)
  }
  const { url, adminToken, nodeKey, fingerprint } = endpoint
  const client = await openClient({
    ...{ urls: [url], token: adminToken ?? null, role: 'admin', timeoutMs },
    tls: { fingerprints: fingerprint === undefined ? [] : [fingerprint] },
    followLeader: false,
    operator: true,
  })
  const { nodeId } = await client.status().catch((error) => {
    client.close()
    throw error
  })
  if (nodeId === nodeKey) return client
  client.close()
  throw new CommandError(
    'unreachable',
    `another node answers at ${url}: the node of ${path} runs in another container or network`,
    'Run the command there',
  )
}

/**
 * Asks a node of this user on this machine. Null when no node runs. Containers that share a volume list the nodes of the others too, so
 * the first one that answers with its own key is asked.
 */
export async function askLocalNode<T>(
  invocation: Invocation,
  work: (client: Client) => Promise<T>,
): Promise<T | null> {
  const nodes = await localNodes(invocation)
  let failure: unknown = null
  for (const node of nodes.filter(({ live, endpoint }) => live && endpoint !== null)) {
    const client = await openNode(node, timeoutOf(invocation)).catch((error) => {
      failure = error
      return null
    })
    if (client === null) continue
    try {
      return await work(client)
    } finally {
      client.close()
    }
  }
  if (failure !== null) throw failure
  return null
}

/** `role`: the weakest one that may do the work. */
export async function withClient<T>(
  invocation: Invocation,
  role: ClientRole,
  work: (client: Client, view: View) => Promise<T>,
  options: Pick<ClientTarget, 'followLeader' | 'operator'> = {},
): Promise<T> {
  const timeoutMs = timeoutOf(invocation)
  const target = await findCluster(invocation)
  return withClientAt({ ...target, role, timeoutMs, ...options }, (client) =>
    work(client, viewOf(invocation)),
  )
}

/** Connects, works and closes. */
export async function withClientAt<T>(
  target: ClientTarget,
  work: (client: Client) => Promise<T>,
): Promise<T> {
  const client = await openClient(target)
  try {
    return await work(client)
  } finally {
    client.close()
    await target.ended?.()
  }
}

export function viewOf(invocation: Invocation): View {
  const { io, json } = invocation
  return {
    json,
    isShell: false,
    isTerminal: io.stdout.isTTY === true,
    color: io.stdout.isTTY === true && !io.env.NO_COLOR,
    width: () => io.stdout.columns,
    print: (text) => new Promise((resolve) => io.stdout.write(text, () => resolve())),
    remark: (line) => void io.stderr.write(`${line}\n`),
    // A getter, because `isAsked` opens stdin.
    get confirm() {
      if (!isAsked(invocation)) return null
      return (what: readonly string[]) => confirmOnTerminal(invocation, what).then(() => true)
    },
  }
}
