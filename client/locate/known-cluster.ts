/**
 * Locates the cluster that a command talks to, and chooses the token. It tries `--data`,
 * `--connect`, the topic's nodes on this machine, and then discovery. It is read-only: it must
 * never announce, take a lock or write into a data directory.
 */

import { resolve } from 'node:path'
import { CommandError } from '../../base/command-error.ts'
import { advice, joined, locally, onMachine, type Text } from '../../base/pure/advice.ts'
import { withLineFeeds } from '../../base/text/line-ends.ts'
import { INPUT_BYTES_MAX, isMissing, readTextFile } from '../../base/text/read.ts'
import { bareToken } from '../../base/text/token.ts'
import {
  dataRoot,
  directoryAt,
  type Endpoint,
  holdsNode,
  type NodeDirectory,
} from '../../directory/directory.ts'
import { membershipIn } from '../../directory/identity-file.ts'
import { revivalText } from '../../directory/launch-file.ts'
import { listNodes } from '../../directory/local-nodes.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { parseNodeUrl } from '../../options/addresses.ts'
import { type GivenOptions, UsageError } from '../../options/config.ts'
import { dataFlag } from '../../options/data-flag.ts'
import type { DerivedTopic } from '../../options/topic.ts'
import { type Locator, roamingTokenOf } from '../../protocol/secure/roaming-token.ts'
import type { TlsTrust } from '../../protocol/secure/tls-trust.ts'
import type { LocalAccess } from '../connection/local-web-socket.ts'
import type { OpenFinder } from '../connection/node-finder.ts'
import { demoNodes } from './demo-folders.ts'
import { adminAccess } from './local-pass.ts'
import {
  clusterOfSettings,
  existing,
  givenOptions,
  namedCluster,
  type TopicSource,
  topicOfFlags,
} from './named-cluster.ts'
import type { NamedTopic } from './named-topic.ts'
import { LOCAL, withContext } from './saved-contexts.ts'
import type { Env, Wanted } from './wanted.ts'
import { textFlag, warn } from './wanted.ts'

export const BECOME_ADMIN = advice`To manage a cluster from another machine, run this beside one of its nodes: ${onMachine('a member', 'user add laptop --admin')}`

export interface Target {
  /** ws:// or wss:// addresses, at least one. */
  readonly urls: readonly string[]
  /**
   * Null for discovered addresses: a token is sent only to addresses that the user named or a local
   * node recorded. The exception is a roaming token, a user's token that also finds its cluster
   * (protocol/secure/roaming-token.ts). A node must first prove that it knows the hash of that
   * token.
   */
  readonly token: string | null
  /**
   * Set when the token is from a local node's data directory. It supplies the token only while that
   * node runs.
   */
  readonly local?: LocalAccess | undefined
  /**
   * Set if the addresses were discovered. The finder keeps them current, and can reach nodes behind
   * NAT.
   */
  readonly finder?: OpenFinder | undefined
  /**
   * Set with `finder`. Await it after closing the last client, or the process may exit before the
   * client's close message is sent.
   */
  readonly ended?: (() => Promise<void>) | undefined
  /**
   * The certificates to trust for wss://. By default these are the ones that the runtime's
   * certificate authorities have signed.
   */
  readonly tls?: TlsTrust | undefined
  /**
   * Resolves with the link capability, a key derived from the topic, or null if the command does
   * not know the topic. Client and node prove to each other that they know the key without sending
   * it, so it is safe to use with any address.
   */
  readonly proof: () => Promise<Uint8Array | null>
}

/** The result of discovery. `index` tells which of the searched topics has nodes. */
export interface Discovered extends Required<Pick<Target, 'urls' | 'finder' | 'ended'>> {
  readonly index: number
}

/** Finds the nodes of one of these topics in the network. */
export type Discover = (
  topics: readonly Locator[],
  options: GivenOptions,
  isPatient: boolean,
) => Promise<Discovered | null>

/** Throws UsageError, TopicError, or CommandError `unreachable`. */
export async function findKnownCluster(wanted: Wanted, discover: Discover): Promise<Target> {
  const { env } = wanted.io
  const token = givenToken(wanted)
  const { data, connect, topic } = namedCluster(wanted)
  const ca = certificatesIn(wanted)
  if (data === null && connect !== null) {
    const urls = connectUrls(connect)
    if (textFlag(wanted, 'tls-ca') !== null && urls.every((url) => url.startsWith('ws:'))) {
      warn(wanted.io, '--tls-ca has no effect on ws:// addresses: write wss://')
    }
    if (textFlag(wanted, 'bootstrap') !== null) {
      warn(wanted.io, '--bootstrap has no effect: --connect names the nodes')
    }
    const own = listening(await nodesOfUser(env))
    const tls = { ca, fingerprints: fingerprintsOf(own) }
    // A client that knows the topic needs no token. It sends one only if the user gives it.
    const named = topic === null ? nodeAt(urls, own) : undefined
    return {
      urls,
      tls,
      ...credentialsOf(named ? [named] : [], token),
      proof: () => proofAt(urls, wanted),
    }
  }
  if (data !== null && textFlag(wanted, 'connect') !== null)
    throw new UsageError('give either --data or --connect, because each names a cluster')
  const search = (topics: readonly Locator[]): Promise<Discovered | null> => {
    const options = givenOptions(wanted, { bootstrap: wanted.flags.bootstrap })
    return discover(topics, options, textFlag(wanted, 'timeout') === null)
  }
  // A topic in a flag takes precedence over a token in the environment.
  const isOverruled = data !== null || (topicOfFlags(wanted) && textFlag(wanted, 'token') === null)
  const roaming = isOverruled ? null : roamingTokenOf(token)
  if (roaming !== null) {
    const own = listening(await nodesOfUser(env, roaming.discoveryKey.toHex()))
    const found = own.length > 0 ? targetOf(own, token, env) : await search([roaming])
    if (found === null) throw noneFound('token', 'Check that a node runs')
    return { ...found, token, proof: proofOf(null, env) }
  }
  const named = await topicNamed(wanted)
  const candidates = data === null && named !== null ? await named.candidates() : []
  // If the topic is malformed and no local data uses it, skip the local nodes and go on to
  // discovery: version 0.1.0 accepted such a topic, and may have formed a cluster under it on other
  // machines.
  const nodes = candidates.length > 0 && named?.isRefused ? [] : await localNodes(wanted)
  const found = listening(nodes)
  if (found.length > 0) {
    const tls = { ca, fingerprints: fingerprintsOf(found) }
    return { ...targetOf(found, token, env), tls }
  }
  if (data === null && named === null && token && nodes.length === 0)
    throw new CommandError(
      'unreachable',
      'no node of this user runs on this machine, and this token does not say where its cluster is',
      advice`Name a node with --connect URL.\n${BECOME_ADMIN}`,
    )
  if (data !== null || named === null) throw noneRuns(nodes, data)
  const derived = await Promise.all(candidates.map((one) => derive(one, env)))
  const discovered = await search(derived)
  if (discovered !== null) {
    if (textFlag(wanted, 'token') !== null) {
      warn(wanted.io, '--token is not sent to nodes that were only discovered: the topic is used')
    }
    // Version 0.1.0 parses some topics differently. Each way of parsing gives another discovery
    // key, so the successful search tells which way the cluster uses.
    const { index, ...found } = discovered
    const reading = named.settle(candidates[index] as string)
    return { ...found, token: null, proof: proofOf(reading, env) }
  }
  // This throws if the topic is malformed, which is the more useful error.
  await named.here()
  throw noneFound('topic', advice`Start one with: ${locally('join <topic>')}`)
}

function givenToken(wanted: Wanted): string | null {
  const written = textFlag(wanted, 'token') ?? credentialIn(wanted, 'RAFT_P2P_TOKEN')
  return written && bareToken(written)
}

/** Whether a roaming token is all that this machine has of the cluster: no topic, and no node. */
export async function hasOnlyRoamingToken(wanted: Wanted): Promise<boolean> {
  const roaming = roamingTokenOf(givenToken(wanted))
  if (roaming === null || namesDirectory(wanted) || wantedTopic(wanted) !== null) return false
  return (await nodesOfUser(wanted.io.env, roaming.discoveryKey.toHex())).length === 0
}

/**
 * Whether the nodes may be in another network, so that only `raft-p2p proxy` leads to their ports.
 */
export function isAway({ finder, token }: Target): boolean {
  return finder !== undefined || roamingTokenOf(token) !== null
}

function noneFound(by: 'topic' | 'token', remedy: Text): CommandError {
  return new CommandError(
    'unreachable',
    `no node of that ${by} was found on this machine, on the local network or in the DHT`,
    advice`${remedy}, or name an address with --connect URL. Nodes in a private DHT need --bootstrap here too`,
  )
}

/**
 * Reads a credential from the environment. Returns null under a saved `--context`, because the
 * variable may be meant for another cluster.
 */
function credentialIn(wanted: Wanted, variable: string): string | null {
  const context = textFlag(wanted, 'context') ?? LOCAL
  return context === LOCAL ? wanted.io.env[variable] || null : null
}

/**
 * Returns the source of the topic (a flag, a file or the environment), or null if none is given.
 */
export function wantedTopic(wanted: Wanted): TopicSource | null {
  return namedCluster(wanted).topic
}

/** Reads the topic from its source, or returns null if there is none. Throws CommandError. */
export async function topicNamed(
  wanted: Wanted,
  source = wantedTopic(wanted),
): Promise<NamedTopic | null> {
  return source && (await import('./named-topic.ts')).namedTopic(wanted, source)
}

/**
 * Returns the topic in the syntax of `parseTopic`. An ambiguous topic is resolved from local data
 * only. Throws TopicError.
 */
export async function topicHere(wanted: Wanted): Promise<string | null> {
  return (await topicNamed(wanted))?.here() ?? null
}

/**
 * Returns the link capability (see `proof` above) for `urls`. A topic from the environment may be
 * another cluster's, so with `--connect` alone it is used only if those nodes accept it.
 */
async function proofAt(urls: readonly string[], wanted: Wanted): Promise<Uint8Array | null> {
  const own = await topicNamed(wanted)
  if (own !== null) return proofOf(await own.at(urls), wanted.io.env)()
  if (textFlag(wanted, 'context') !== null) return null
  const spare = existing(clusterOfSettings(wanted).topic)
  const named = await topicNamed({ ...wanted, flags: { ...wanted.flags } }, spare).catch(() => null)
  return proofOf((await named?.ifKnownAt(urls)) ?? null, wanted.io.env)()
}

/** Whether the command is about one data directory, by flag or environment. */
export function namesDirectory(wanted: Wanted): boolean {
  return namedCluster(wanted).data !== null
}

/** Whether the user gave the addresses, by flag or environment. */
export function namesAddresses(wanted: Wanted): boolean {
  return namedCluster(wanted).connect !== null
}

export function connectUrls(text: string): string[] {
  return text.split(',').map((part) => {
    const url = parseNodeUrl(part)
    if (url === null) {
      throw new UsageError(`--connect takes ws:// or wss:// URLs, not ${JSON.stringify(part)}`)
    }
    return url
  })
}

export async function derive(topic: string, env: Env): Promise<DerivedTopic> {
  // Imported lazily: a command that talks to a local node needs no topic.
  return (await import('./named-topic.ts')).derive(topic, env)
}

// --- nodes on this machine -----------------------------------------------------------------------

/**
 * The data directories on this machine that fit the command line: the one that `--data` names, else
 * this user's directories of the topic, else all of this user's. Commands share this function, so
 * that they find the same nodes.
 */
export async function localNodes(wanted: Wanted): Promise<NodeDirectory[]> {
  const { data } = namedCluster(wanted)
  if (data !== null) {
    const node = await namedDirectory(data)
    await (await topicNamed(wanted))?.checkDirectory(node.path)
    return [node]
  }
  const topic = await topicHere(wanted)
  const key = topic === null ? undefined : (await derive(topic, wanted.io.env)).discoveryKey.toHex()
  return nodesOfUser(wanted.io.env, key)
}

/**
 * Lists this user's nodes. Demo nodes are included only while no other node runs, so that they
 * cannot disturb scripts for a real cluster.
 */
export async function nodesOfUser(env: Env, discoveryKey?: string): Promise<NodeDirectory[]> {
  const own = await listNodes(nodeDisk, dataRoot(env), discoveryKey)
  if (own.some(({ live }) => live)) return own
  return [...own, ...(await demoNodes(dataRoot(env), discoveryKey))]
}

/**
 * Returns the flags that a command in another terminal needs to reach the node of this directory:
 * none, or ` --data DIR`.
 */
export async function flagsToReach(directory: string, { env }: Wanted['io']): Promise<string> {
  try {
    const plain = withContext({ flags: {}, io: { env } })
    const nodes = namesAddresses(plain) ? [] : listening(await localNodes(plain))
    const own = nodes.find(({ path }) => path === directory)
    if (own !== undefined && nodes.every(({ discovery }) => discovery === own.discovery)) return ''
  } catch {
    // The search without flags has failed. It would fail in the other terminal too, so `--data` is
    // needed.
  }
  return ` ${dataFlag(directory)}`
}

async function namedDirectory(data: string): Promise<NodeDirectory> {
  const path = resolve(data)
  try {
    if (nodeDisk.stat(path)?.kind !== 'directory') {
      throw new CommandError('no-data', `there is no data directory ${path}`)
    }
    // Listing fails if this user may not read the directory. Checking the lock alone would not
    // reveal that.
    nodeDisk.list(path)
    return await directoryAt(nodeDisk, path, { discovery: '', slot: null })
  } catch (error) {
    const { code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException
    if (code !== 'EACCES' && code !== 'EPERM') throw error
    throw new CommandError(
      'not-permitted',
      `the data directory ${path} belongs to another user: run the command as that user, or with sudo`,
    )
  }
}

function listening(nodes: readonly NodeDirectory[]): Listening[] {
  return nodes.flatMap((node) =>
    node.live && node.endpoint !== null ? [{ ...node, endpoint: node.endpoint }] : [],
  )
}

interface Listening extends NodeDirectory {
  readonly endpoint: Endpoint
}

/**
 * Builds the target for running local nodes. Without `token` it uses the admin token in their data
 * directory. Throws if their topics differ.
 */
function targetOf(nodes: readonly Listening[], token: string | null, env: Env): Target {
  const topics = new Set(nodes.map(({ discovery }) => discovery)).size
  if (topics > 1) {
    throw new SeveralTopicsError(topics, nodes)
  }
  // Members are tried first, because a node that still waits for admission knows neither the
  // members nor the leader.
  const isMember = ({ path }: Listening): boolean => membershipIn(nodeDisk, path) === 'member'
  const [first, ...more] = [...nodes.filter(isMember), ...nodes.filter((node) => !isMember(node))]
  const urls = [first, ...more].flatMap((node) => node?.endpoint.url ?? [])
  return {
    urls,
    ...credentialsOf(first === undefined ? [] : [first, ...more], token),
    async proof() {
      // Imported lazily: a command that has the node's token needs no topic.
      const { readTopic } = await import('../../directory/stored-topic.ts')
      return proofOf(first === undefined ? null : readTopic(nodeDisk, first.path), env)()
    },
  }
}

/**
 * Uses `token` if the user gave one, and otherwise the admin token that the first node recorded.
 */
function credentialsOf(
  nodes: readonly Listening[],
  token: string | null,
): Pick<Target, 'token' | 'local'> {
  const recorded = nodes[0]?.endpoint.adminToken
  return token !== null || recorded === undefined
    ? { token }
    : { token: recorded, local: adminAccess(nodes) }
}

/** The nodes of this machine belong to several clusters, and the caller has named none. */
export class SeveralTopicsError extends UsageError {
  /** The message without its remedy, which names flags of the command line. */
  readonly problem: string

  constructor(topics: number, nodes: readonly NodeDirectory[]) {
    const problem = `nodes of ${topics} topics run on this machine`
    super(`${problem}: say which with --topic T or --data DIR\n  ${pathsOf(nodes)}`)
    this.problem = problem
  }
}

export function pathsOf(nodes: readonly NodeDirectory[]): string {
  return nodes.map(({ path }) => path).join('\n  ')
}

/** Returns the error for a node that holds its directory, and has not recorded its address. */
export function stillStarting(path: string): CommandError {
  return new CommandError(
    'unreachable',
    `the node of ${path} is still starting, or its disk is too full to record its address`,
    'Try again in a moment. If that does not help, read the log of the node and check the free space',
  )
}

/**
 * Returns the error for the case that none of `nodes` listens, because they are stopped or still
 * starting.
 */
function noneRuns(nodes: readonly NodeDirectory[], data: string | null): CommandError {
  const starting = nodes.find((node) => node.live)
  if (starting !== undefined) return stillStarting(starting.path)
  if (data !== null) {
    return new CommandError(
      'unreachable',
      `no node runs with the data directory ${data}`,
      revivalText(nodeDisk, resolve(data)),
    )
  }
  const stopped = nodes.filter(({ path, left }) => !left && holdsNode(nodeDisk, path))
  return new CommandError(
    'unreachable',
    'no node of this user runs on this machine',
    stopped.length > 0
      ? joined(
          stopped.map(
            ({ path }) => advice`The node of ${path} is stopped.\n${revivalText(nodeDisk, path)}`,
          ),
          '\n',
        )
      : joined([
          advice`Start one with: ${locally('start')}, or ${locally('join <topic>')}, or name a cluster with --connect URL or --topic T\n`,
          'For the node of another user run this as that user: sudo -u USER raft-p2p ...\n',
          BECOME_ADMIN,
        ]),
  )
}

/** Derives the link capability lazily, because that takes 0.4 s for a phrase. */
function proofOf(topic: string | null, env: Env): Target['proof'] {
  return async () => (topic === null ? null : (await derive(topic, env)).linkCapability)
}

function nodeAt(urls: readonly string[], own: readonly Listening[]): Listening | undefined {
  // The token goes only to the node it belongs to: another address may be the machine of another
  // user.
  return own.find(({ endpoint }) => urls.every((wanted) => wanted === parseNodeUrl(endpoint.url)))
}

// --- certificates --------------------------------------------------------------------------------

/**
 * Returns the certificate fingerprints of these local nodes. Commands pin them, so their host names
 * and expiry dates are not checked.
 */
function fingerprintsOf(nodes: readonly Listening[]): string[] {
  return nodes.flatMap(({ endpoint }) => endpoint.fingerprint ?? [])
}

/** Reads the PEM file that `--tls-ca` names, if any. */
function certificatesIn(wanted: Wanted): string | undefined {
  const path = textFlag(wanted, 'tls-ca') ?? credentialIn(wanted, 'RAFT_P2P_TLS_CA')
  if (path === null) return undefined
  try {
    const pem = withLineFeeds(readTextFile(path, INPUT_BYTES_MAX.certificate))
    if (pem.includes('-----BEGIN CERTIFICATE-----')) return pem
  } catch (error) {
    if (isMissing(error)) throw new UsageError(`--tls-ca ${path}: there is no such file`)
    if (!(error instanceof UsageError)) throw error
  }
  throw new UsageError(`--tls-ca ${path}: there is no certificate in it`, 'It takes PEM, not DER')
}
