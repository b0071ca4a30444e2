/**
 * Chooses the addresses and credentials for `connect` of the client library, as a command would in
 * the same environment. The library loads this file only if the program's options leave something
 * open. Discovery needs native code, and is loaded only when it is used.
 */

import { once } from 'node:events'
import { connect } from 'node:net'
import { CommandError, failureOf } from '../../base/command-error.ts'
import { loadNativeCode } from '../../base/native-code.ts'
import { runsInOtherContainer } from '../../directory/pid-namespace.ts'
import { namesHere } from '../../discovery/hint-rules.ts'
import { loadConfigFile } from '../../options/given-options.ts'
import { RaftError } from '../../protocol/errors.ts'
import { CLIENT_PATH } from '../../protocol/protocol.ts'
import { CAPABILITY_BYTES } from '../../protocol/secure/client-hello.ts'
import type { ConnectOptions, Destination } from '../connect-to.ts'
import { clientUrl } from '../connection/addresses.ts'
import type { LocalPass } from '../connection/local-web-socket.ts'
import {
  findCluster,
  localNodes,
  namesDirectory,
  nodesOfUser,
  type Target,
} from './find-cluster.ts'
import { SeveralTopicsError } from './known-cluster.ts'
import { endpointsOf, passAmong } from './local-pass.ts'
import { withContext } from './saved-contexts.ts'
import type { Wanted } from './wanted.ts'

const ADVICE =
  'Give connect an address, or set RAFT_P2P_CONNECT; for a node of this machine, RAFT_P2P_DATA or RAFT_P2P_TOPIC; for a private DHT, `bootstrap` or RAFT_P2P_BOOTSTRAP'

/**
 * `urls` is null if the program gave no address. The program's options override the environment.
 */
export async function destinationOf(
  urls: readonly string[] | null,
  given: ConnectOptions,
): Promise<Destination> {
  const { token, topic, role, timeoutMs, bootstrap } = given
  const flags = {
    connect: urls?.map(nodeUrlOf).join(),
    topic: urls === null && !process.env.RAFT_P2P_CONNECT ? await topicText(topic) : undefined,
    bootstrap: typeof bootstrap === 'string' ? bootstrap : bootstrap?.join(),
    token,
    timeout: timeoutMs === undefined ? undefined : String(Math.ceil(timeoutMs)),
  }
  const target = await findCluster(await wantedWith(flags)).catch(explain)
  if (target.finder !== undefined) {
    const options = { ...given, token: target.token ?? undefined, topic: await topicOf(target) }
    return { urls: target.urls, options, finder: target.finder }
  }
  const destination = {
    urls: urls ?? target.urls,
    options: { ...given, tls: given.tls ?? target.tls },
  }
  if (topic !== undefined) return destination
  // Withhold the admin token unless the program asks for that role. A local program gets the write
  // role by its OS user or the write token.
  if (target.local !== undefined && role !== 'admin') return destination
  // Also withhold the admin token from a custom WebSocket class, which would send it to any program
  // that takes over the node's port later.
  if (target.local !== undefined && given.WebSocket !== undefined) return destination
  const credentials =
    target.token === null ? { topic: await topicOf(target) } : { token: target.token }
  return {
    ...destination,
    options: { ...destination.options, ...credentials },
    local: target.local,
  }
}

/**
 * Returns the write token (or, lacking one, the admin token) of the node at `url`, if it is this
 * user's and runs in this container. Never rejects.
 */
export async function writePassAt(url: string): Promise<LocalPass | null> {
  try {
    const wanted = await wantedWith({})
    const named = namesDirectory(wanted) ? await localNodes(wanted) : []
    const mayMeanIPv6 = await answersOnIPv6(url)
    const running = endpointsOf([...named, ...(await nodesOfUser(process.env))]).filter(
      (endpoint) => !runsInOtherContainer(endpoint) && !(endpoint.isIPv4Only && mayMeanIPv6),
    )
    return passAmong(running, url, 'write')
  } catch {
    return null
  }
}

/** Whether `localhost` also leads to ::1, where a tunnel to another cluster may have the port. */
async function answersOnIPv6(url: string): Promise<boolean> {
  const { hostname, port } = new URL(url)
  if (hostname !== 'localhost' || port === '') return false
  const socket = connect(Number(port), '::1')
  return once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy())
}

/**
 * Returns the link capability, the key with which a client proves that it knows the topic. A
 * bundled program may lack the native code to derive it. That is tolerated for a local node, which
 * may not need the proof.
 */
async function topicOf({ proof, urls }: Target): Promise<Uint8Array | undefined> {
  try {
    return (await proof()) ?? undefined
  } catch (error) {
    if (failureOf(error).code === 'native-code' && urls.some(namesHere)) return undefined
    throw error
  }
}

/**
 * Returns the topic as text for discovery. Returns undefined for a link capability, which cannot
 * find nodes, and for malformed or ambiguous bytes.
 */
async function topicText(topic: ConnectOptions['topic']): Promise<string | undefined> {
  if (!(topic instanceof Uint8Array)) return topic
  if (topic.length === CAPABILITY_BYTES) return undefined
  await loadNativeCode()
  const { spelledTopic, writtenTopic } = await import('../../protocol/secure/written-topic.ts')
  const { meant, former } = writtenTopic(topic)
  return typeof meant === 'string' && former === null ? spelledTopic(meant) : undefined
}

/** Converts a client address to the form that `--connect` takes. */
function nodeUrlOf(address: string): string {
  const { origin, pathname } = new URL(clientUrl(address))
  return origin + pathname.slice(0, -CLIENT_PATH.length)
}

async function wantedWith(flags: Wanted['flags']): Promise<Wanted> {
  const { env } = process
  const config = env.RAFT_P2P_CONFIG ? { config: await loadConfigFile(env.RAFT_P2P_CONFIG) } : {}
  return withContext({ flags, io: { env }, ...config })
}

/**
 * Rethrows an error with advice for programs, because the original advice names command-line flags.
 */
function explain(cause: unknown): never {
  if (cause instanceof SeveralTopicsError)
    throw new CommandError(cause.code, `${cause.problem}. ${ADVICE}`)
  if (!(cause instanceof CommandError) || cause.code !== 'unreachable') throw cause
  const message = `${cause.message}. ${ADVICE}`
  throw new RaftError({ code: 'unreachable', message, retriable: true, maybeApplied: false, cause })
}
