/**
 * The client library for Node, Bun and Deno: the same as for browsers. What a program leaves open, addresses or credentials, comes from the
 * environment and from the nodes of its user, as for commands.
 */
import { checkOptions } from '../base/options/check.ts'
import type { Client } from './client.ts'
import { CONNECT_IN_NODE, type ConnectOptions, connectTo } from './connect-to.ts'
import type { LocalAccess } from './connection/local-web-socket.ts'

export { CLIENT_ROLES, type ClientRole } from '../protocol/secure/client-hello.ts'
export type { TlsTrust } from '../protocol/secure/tls-trust.ts'
export * from './client.ts'
export type { ConnectOptions }

const CREDENTIAL_VARIABLES = [
  'RAFT_P2P_TOKEN',
  'RAFT_P2P_TOPIC',
  'RAFT_P2P_TOPIC_FILE',
  'RAFT_P2P_DEFAULT_TOPIC_FILE',
  'RAFT_P2P_CONFIG',
]

/**
 * Connects to the cluster that the node at any of `urls` belongs to. Without `urls` it is the cluster that a command would use: that of
 * `RAFT_P2P_DATA`, `RAFT_P2P_CONNECT`, `RAFT_P2P_TOPIC` or the saved context, else that of this user's nodes. A topic without a node on this machine
 * is looked for on the LAN and in the DHT, and on Node its nodes are reached behind NAT too. Without `token` and `topic`,
 * those of the environment count, and a node of this user is shown the token from its data directory. It fails as `connect` of the browser
 * entry does, and throws TopicError when the topic is malformed.
 */
export async function connect(
  urls?: string | readonly string[] | ConnectOptions,
  options: ConnectOptions = {},
): Promise<Client> {
  if (typeof urls === 'string') return connect([urls], options)
  if (isOptions(urls)) return connect(undefined, urls)
  if (urls !== undefined && !leavesSomethingOpen(options)) {
    return connectTo(urls, options, afterRefusal(options, options.tls))
  }
  checkOptions('connect', options, CONNECT_IN_NODE)
  const found = await (await surroundings()).destinationOf(urls ?? null, options)
  return connectTo(
    found.urls,
    found.options,
    found.local ?? afterRefusal(found.options, options.tls),
    found.finder,
  )
}

/** False for a list, and for what is neither, such as a URL: that must fail, and not lead to another cluster. */
function isOptions(given: unknown): given is ConnectOptions {
  return Object.prototype.toString.call(given) === '[object Object]'
}

function leavesSomethingOpen({ token, topic, tls, role }: ConnectOptions): boolean {
  if (topic !== undefined) return false
  if (tls === undefined && isSet('RAFT_P2P_TLS_CA')) return true
  return token === undefined && (role === 'admin' || CREDENTIAL_VARIABLES.some(isSet))
}

function isSet(variable: string): boolean {
  return isGranted({ name: 'env', variable }) && Boolean(process.env[variable])
}

/** Deno would ask the user for a permission that the program has not been given. */
function isGranted(permission: object): boolean {
  const { Deno } = globalThis as {
    Deno?: { permissions: { querySync(permission: object): { state: string } } }
  }
  return Deno === undefined || Deno.permissions.querySync(permission).state === 'granted'
}

/** Where the kernel vouches for the program, as on Linux, no file is read and no token is sent. */
function afterRefusal(
  { token, topic }: ConnectOptions,
  tls: ConnectOptions['tls'],
): LocalAccess | undefined {
  if ((token ?? topic) !== undefined || !isGranted({ name: 'read' })) return undefined
  return {
    onlyWithPass: [],
    async passAt(url) {
      const pass = await surroundings().then(
        ({ writePassAt }) => writePassAt(url),
        () => null,
      )
      // The program has said itself which certificates count.
      return tls === undefined ? pass : pass && { ...pass, fingerprint: undefined }
    },
  }
}

function surroundings() {
  return import('../locate/program-target.ts')
}
