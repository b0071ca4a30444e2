/**
 * Connects to the cluster that the command line names, for the duration of one command. It also
 * builds the command's View, through which the command prints and asks for confirmation.
 */

import { addHint } from '../../base/command-error.ts'
import type { Text } from '../../base/pure/advice.ts'
import type { Client } from '../../client/client.ts'
import { PATIENT } from '../../client/connection/call.ts'
import { findCluster, localNodes, type Target } from '../../client/locate/find-cluster.ts'
import { BECOME_ADMIN, stillStarting } from '../../client/locate/known-cluster.ts'
import { adminAccess } from '../../client/locate/local-pass.ts'
import { timeoutOf } from '../../client/locate/wanted.ts'
import type { ClientRole } from '../../client/node.ts'
import type { NodeDirectory } from '../../directory/directory.ts'
import { USER_TOKEN_PREFIX } from '../../protocol/users.ts'
import { CommandError, type Invocation, withClusterFlags } from '../command.ts'
import { confirmOnTerminal, isAsked } from '../output/confirm.ts'
import type { View } from '../output/types.ts'

export { durationOf, timeoutOf } from '../../client/locate/wanted.ts'

export interface ClientTarget
  extends Pick<Target, 'urls' | 'token' | 'tls' | 'local' | 'finder' | 'ended'> {
  /**
   * Returns the credentials derived from the topic, which the client uses if it has no token.
   * Omitted if the command does not know the topic.
   */
  readonly proof?: Target['proof'] | undefined
  /** The role to request when authenticating with the topic. A token carries its own role. */
  readonly role: ClientRole
  readonly timeoutMs: number
  /** If false, the client does not move its connection to the leader. Default: true. */
  readonly followLeader?: boolean
  /**
   * Marks a short administrative command, which a node admits even when it has reached
   * `--max-clients`.
   */
  readonly operator?: boolean
}

export const OPERATOR = { operator: true } as const

/**
 * Connects to `target`. The client library is imported lazily, so that commands that need no
 * connection start without it.
 */
export async function openClient(target: ClientTarget): Promise<Client> {
  const library = await import('../../client/connect-to.ts')
  // `overloaded` while connecting gets exit code 4 (unavailable). After connecting, it gets exit
  // code 1.
  const connect: typeof library.connectTo = (...given) =>
    library.connectTo(...given).catch((error) => {
      throw error?.code === 'overloaded' ? Object.assign(error, { isUnavailable: true }) : error
    })
  const { urls, token, tls, proof, role, timeoutMs, followLeader, operator } = target
  const options = { tls, timeoutMs, followLeader: followLeader ?? true, operator, [PATIENT]: true }
  if (token !== null) return connect(urls, { ...options, token }, target.local, target.finder)
  const topic = (await proof?.()) ?? null
  if (topic === null) {
    // A node of this user may listen there under another name, such as `localhost`.
    const { writePassAt } = await import('../../client/locate/program-target.ts')
    return connect(urls, options, { onlyWithPass: [], passAt: writePassAt })
  }
  return connect(urls, { ...options, topic, role }, undefined, target.finder)
}

/**
 * Connects to the node of this data directory, and verifies its key. Containers that share a volume
 * see each other's directories and record the same loopback address, so without the check a command
 * such as `stop` could hit the wrong node.
 */
export async function openNode(node: NodeDirectory, timeoutMs: number): Promise<Client> {
  const { path, endpoint } = node
  if (endpoint === null) throw stillStarting(path)
  const { url, adminToken, nodeKey, fingerprint } = endpoint
  const client = await openClient({
    urls: [url],
    token: adminToken ?? null,
    role: 'admin',
    timeoutMs,
    tls: { fingerprints: fingerprint === undefined ? [] : [fingerprint] },
    local: adminAccess([node]),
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
 * Runs `work` against a local node of this user, or returns null if none listens. Containers that
 * share a volume also see each other's nodes, so it uses the first node that answers with the
 * expected key. If none does, it throws the last failure.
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

export interface ClientChoices extends Pick<ClientTarget, 'followLeader' | 'operator'> {
  /**
   * Tries the admin role first, and falls back to the given role. It is for work that may change
   * the storage of apps, which needs the admin role or a grant that names it.
   */
  readonly prefersAdmin?: boolean | undefined
}

/**
 * Finds the cluster, connects and runs `work`. `role` is the least privileged role that `work`
 * needs.
 */
export async function withClient<T>(
  invocation: Invocation,
  role: ClientRole,
  work: (client: Client, view: View, target: Target) => Promise<T>,
  { prefersAdmin, ...options }: ClientChoices = {},
): Promise<T> {
  if (prefersAdmin) {
    let hasBegun = false
    const begin: typeof work = (...given) => {
      hasBegun = true
      return work(...given)
    }
    return withClient(invocation, 'admin', begin, options).catch((error) =>
      hasBegun || error?.code !== 'unauthorised'
        ? Promise.reject(error)
        : withClient(invocation, role, work, options),
    )
  }
  const timeoutMs = timeoutOf(invocation)
  const target = await findCluster(invocation)
  return withClientAt({ ...target, role, timeoutMs, ...options }, (client) =>
    work(client, viewOf(invocation), target).catch((error) => {
      const isRefused = role === 'admin' && error?.code === 'unauthorised' && !error.hint
      throw isRefused && target.token?.startsWith(USER_TOKEN_PREFIX)
        ? addHint(error, BECOME_ADMIN)
        : error
    }),
  )
}

/** Connects to `target`, runs `work` and closes the connection. */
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
    remark: (line) => void io.stderr.write(`${withClusterFlags(io, line)}\n`),
    addClusterFlags: io.addClusterFlags,
    // A getter, so that stdin is opened only by commands that ask for confirmation.
    get confirm() {
      if (!isAsked(invocation)) return null
      return (what: readonly Text[]) => confirmOnTerminal(invocation, what).then(() => true)
    },
  }
}
