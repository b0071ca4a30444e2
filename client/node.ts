/**
 * The client library for Node, Bun and Deno, with the same API as for browsers. Addresses or
 * credentials that a program omits come from the environment and from the user's local nodes, as on
 * the command line.
 */
import './ws-on-deno.ts'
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
 * Connects to the cluster through any of the nodes at `urls`. Without `urls` it picks the cluster
 * as the command line does: from `RAFT_P2P_DATA`, `RAFT_P2P_CONNECT`, `RAFT_P2P_TOPIC` or the saved
 * context, or else from this user's local nodes. A topic without a node on this machine is looked
 * up on the LAN and in the DHT, and its nodes are reached behind NAT too. Without `token`
 * and `topic` it uses those of the environment, and for a local node of this user the token in its
 * data directory. It fails like `connect` of the browser entry, and throws TopicError when the
 * topic is malformed.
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

/**
 * Accepts only a plain object. A URL object must fail: taken for options, it would connect to the
 * default cluster instead.
 */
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

/**
 * Checks a Deno permission without using it, because using one that is not granted would prompt the
 * user.
 */
function isGranted(permission: object): boolean {
  const { Deno } = globalThis as {
    Deno?: { permissions: { querySync(permission: object): { state: string } } }
  }
  return Deno === undefined || Deno.permissions.querySync(permission).state === 'granted'
}

/**
 * Returns a LocalAccess that looks up a local node's token only after a connection without it was
 * refused. So where the node identifies the user through the kernel, as on Linux, no file is read
 * and no token is sent.
 */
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
      // If the program passed `tls`, only the certificates that it named are trusted.
      return tls === undefined ? pass : pass && { ...pass, fingerprint: undefined }
    },
  }
}

function surroundings() {
  return import('./locate/program-target.ts')
}
