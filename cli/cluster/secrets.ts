/**
 * `topic`, `invite`, `token` and `key`: print a cluster's credentials or a node's public key. All
 * but the public key are secrets.
 */

import { hostname } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { advice, locally, onCluster, onMachine, onMember } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { makeInvitation, rotateTokens } from '../../client/admin/members.ts'
import type { Client } from '../../client/client.ts'
import {
  derive,
  findCluster,
  hasOnlyRoamingToken,
  localNodes,
  namesAddresses,
  namesDirectory,
  topicHere,
  topicNamed,
} from '../../client/locate/find-cluster.ts'
import { withNodeSettings } from '../../client/locate/named-cluster.ts'
import { refusesTopic } from '../../client/locate/named-topic.ts'
import { CLIENT_ROLES, type ClientRole } from '../../client/node.ts'
import { dataRoot, takeDirectory } from '../../directory/directory.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { writeTopic } from '../../directory/stored-topic.ts'
import { openIdentity } from '../../node/storage/identity.ts'
import { pastable } from '../../options/data-flag.ts'
import { newKeyPair } from '../../options/key-pair.ts'
import { inviteOf, parseTopic, randomTopic, TOKEN_EPOCH_FIRST } from '../../options/topic.ts'
import { spelledTopic } from '../../protocol/secure/written-topic.ts'
import {
  CommandError,
  EXIT,
  failureOf,
  type Invocation,
  type Run,
  report,
  switchFlag,
  textFlag,
  UsageError,
  warn,
} from '../command.ts'
import { mayRun } from '../connect/operation.ts'
import { sharedFlagsOf } from '../connect/shared-flags.ts'
import {
  askLocalNode,
  durationOf,
  OPERATOR,
  timeoutOf,
  withClient,
} from '../connect/with-client.ts'
import { chooseDirectory, identityOf, topicOf } from '../data/local-data.ts'
import { ADDING_PLACE, addingCommand } from '../installation.ts'
import { withHint } from './changes.ts'
import { withRevocation } from './revocation.ts'

/** Prints a new random topic, without storing it. */
export const topic: Run = async (invocation) => {
  const made = randomTopic()
  return report(invocation, { topic: made }, [made])
}

/**
 * Prints an invitation, which a new machine passes to `start` or `join`: the topic, the cluster id
 * and, unless the topic alone admits nodes, an expiring key. Only a running node issues that key,
 * so an invitation made from a stopped node's data has none.
 */
export const invite: Run = async (invocation) => {
  if (await hasOnlyRoamingToken(invocation))
    throw new CommandError(
      'no-topic',
      'an invitation contains the topic, but this machine has only a roaming token',
      advice`Run this beside a node: ${onMachine('a member', 'invite')}`,
    )
  const named = await topicOfCluster(invocation)
  const options = {
    once: switchFlag(invocation, 'once'),
    validMs: durationOf(invocation, 'valid'),
  }
  const { io, json } = invocation
  const isForPerson = io.stdout.isTTY === true && io.stderr.isTTY === true && !json
  let flags: readonly string[] | null = null
  const ask = async (client: Client) => {
    if (isForPerson) flags = await sharedFlagsOf(client)
    return makeInvitation(client, options)
  }
  const isLimited = options.once || options.validMs !== undefined
  const { clusterId, key } =
    (await askLocalNode(invocation, ask)) ??
    // Only the cluster can enforce a limit, so its refusal or its silence ends the command.
    (isLimited ? await withClient(invocation, 'admin', ask, OPERATOR) : null) ??
    (namesAddresses(invocation) ? await askRemote(invocation, ask) : null) ??
    (await stoppedClusterId(invocation)) ??
    (await withClient(invocation, 'admin', ask, OPERATOR))
  if (clusterId === null) {
    throw new CommandError(
      'not-founded',
      advice`the cluster is not founded yet, so it has no id to put in an invite: start its first nodes with ${locally('join')}, then try again`,
    )
  }
  // A node that has not been upgraded yet ignores a limit that it cannot enforce.
  if (key === null && isLimited)
    throw new CommandError(
      'bad-request',
      advice`this invitation could not expire or be used up. First run: ${onCluster('token rotate')}`,
    )
  // Resolve the topic again. Version 0.1.0 read some inputs as a different topic, and connecting
  // has just shown which reading this cluster uses.
  const made = spelledTopic(inviteOf((await topicHere(invocation)) ?? named, clusterId, key))
  report(invocation, { invite: made, clusterId }, [made])
  if (isForPerson) {
    const words = [made, ...(flags ?? [])].map(pastable).join(' ')
    const more = flags === null ? ', with the discovery flags of the members' : ''
    io.stderr.write(
      `\nTo add a machine, run this ${ADDING_PLACE}${more}:\n  ${addingCommand(io.env)} ${escapeControls(words)}\n`,
    )
  }
  return EXIT.ok
}

/**
 * Returns the target cluster's topic. With `--connect` and no topic, it takes a local node's topic,
 * and throws if the remote nodes refuse that.
 */
async function topicOfCluster(invocation: Invocation): Promise<string> {
  if (!namesAddresses(invocation) || namesDirectory(invocation)) return topicOf(invocation)
  const { urls } = await findCluster(invocation)
  const named = await topicNamed(invocation)
  if (named !== null) return named.at(urls)
  const local = await topicOf(invocation)
  if (!(await refusesTopic(invocation, urls, local))) return local
  const hint = 'Run this on a machine of that cluster, or give its topic with --topic-file FILE'
  throw new CommandError('no-topic', `${urls[0]} is not the cluster of this machine`, hint)
}

/**
 * Returns the cluster id stored in this machine's data directories, or null if there is none or
 * more than one.
 */
async function stoppedClusterId(
  invocation: Invocation,
): Promise<{ readonly clusterId: string; readonly key: null } | null> {
  const known = new Set(
    (await localNodes(invocation)).flatMap(({ path }) => identityOf(path)?.clusterId ?? []),
  )
  const [only] = known
  if (only === undefined || known.size > 1) return null
  warnUnconfirmed(invocation, 'invitation')
  return { clusterId: only, key: null }
}

/** Asks the nodes of `--connect`. Returns null if they do not answer, or refuse the credentials. */
function askRemote<T>(
  invocation: Invocation,
  ask: (client: Client) => Promise<T>,
): Promise<T | null> {
  return withClient(invocation, 'admin', ask, OPERATOR).catch((error) => {
    // The topic does not open that cluster, so nothing that is derived from it would be valid.
    if (failureOf(error).code === 'unauthorised') throw error
    warn(invocation.io, `the request to the nodes of --connect failed: ${failureOf(error).message}`)
    return null
  })
}

function warnUnconfirmed({ io }: Invocation, what: string): void {
  warn(
    io,
    `no node with a quorum has confirmed this ${what}. It is void if \`start\` has created the cluster, or if the secret was rotated: run this beside a running member`,
  )
}

export const token: Run = async (invocation) => {
  const role = roleOf(invocation)
  const ask = async (client: Client): Promise<string> => {
    let answer = await callAdmin(client, 'token', { role })
    // A token from the first moments of `start` ends as soon as the cluster has its secret.
    for (
      const endMs = performance.now() + timeoutOf(invocation);
      answer.isEarly;
      await pause(100)
    ) {
      if (performance.now() > endMs)
        throw new CommandError(
          'timeout',
          'a token needs the secret of the new cluster, which has none yet',
        )
      answer = await callAdmin(client, 'token', { role }).catch(() => answer)
    }
    const { leaderId, members } = await client.status()
    if (leaderId === null && members.length > 1) warnUnconfirmed(invocation, 'token')
    return answer.token
  }
  if (await hasOnlyRoamingToken(invocation)) {
    const asked = await withClient(invocation, 'admin', ask, OPERATOR)
    return report(invocation, { role, token: asked }, [asked])
  }
  const named = await topicOfCluster(invocation)
  const current =
    (await askLocalNode(invocation, ask)) ??
    (namesAddresses(invocation) ? await askRemote(invocation, ask) : null)
  // Only a running node knows whether the secret was rotated. Without one, the token is derived as
  // if it never was.
  if (current === null) warnUnconfirmed(invocation, 'token')
  const made = current ?? (await derive(named, invocation.io.env)).tokens(role, TOKEN_EPOCH_FIRST)
  return report(invocation, { role, token: made }, [made])
}

export function roleOf(invocation: Invocation): ClientRole {
  const wanted = textFlag(invocation, 'role') ?? 'write'
  const role = CLIENT_ROLES.find((known) => known === wanted)
  if (role === undefined) {
    throw new UsageError(`--role takes ${CLIENT_ROLES.join(', ')}, not ${JSON.stringify(wanted)}`)
  }
  return role
}

export const rotate: Run = async (invocation) => {
  const revoke = switchFlag(invocation, 'revoke')
  const graceMs = durationOf(invocation, 'grace')
  return withRevocation(invocation, revoke, async (client) => {
    const what = switchFlag(invocation, 'replace-keys')
      ? ['The tokens and S3 keys of all named users end.']
      : []
    if (
      !(await mayRun(invocation, client, ['token.rotate', { revoke, graceMs }], {
        what,
        wasUnasked: true,
      }))
    )
      return { code: EXIT.ok, revoked: revoke }
    await withHint(rotateTokens(client, { revoke, graceMs }), 'members')
    const code = report(invocation, { rotated: true, revoke }, [
      advice`The secret of the cluster is renewed. \`${onCluster('token')}\` prints the new tokens,`,
      advice`and new machines need an invitation from a member: ${onMember('invite')}`,
    ])
    return { code, revoked: revoke }
  })
}

interface NodeKey {
  readonly publicKey: string
  readonly path: string
}

/**
 * Prints the public key of this machine's node, for `--founders`. Creates a key pair if there is
 * none yet.
 */
export const key: Run = async (given) => {
  const invocation = withNodeSettings(given)
  const { publicKey, path } = (await existingKey(invocation)) ?? (await newKey(invocation))
  return report(invocation, { nodeId: publicKey, data: path }, [publicKey])
}

async function existingKey(invocation: Invocation): Promise<NodeKey | null> {
  const data = textFlag(invocation, 'data')
  if (data !== null && nodeDisk.stat(data) === null) return null
  const withKey = (await localNodes(invocation)).filter((slot) => identityOf(slot.path))
  if (withKey.length === 0) return null
  const { path } = await chooseDirectory(invocation, 'node with a key', (slot) =>
    withKey.some((known) => known.path === slot.path),
  )
  const identity = identityOf(path)
  return identity === null ? null : { publicKey: identity.publicKey, path }
}

async function newKey(invocation: Invocation): Promise<NodeKey> {
  const { env } = invocation.io
  const data = textFlag(invocation, 'data')
  const named = await topicHere(invocation)
  if (data === null && named === null) {
    throw new CommandError(
      'no-data',
      'there is no node on this machine whose key could be shown',
      advice`Make a key for a future node with: ${locally('key --data DIR')}, or: ${locally('key --topic <topic>')}`,
    )
  }
  const discoveryKey =
    named === null ? '' : Buffer.from((await derive(named, env)).discoveryKey).toString('hex')
  const location = data === null ? { dataRoot: dataRoot(env), discoveryKey } : { data }
  const { path, lock } = await takeDirectory(nodeDisk, location)
  try {
    if (named !== null) writeTopic(nodeDisk, path, parseTopic(named).text)
    const { record } = openIdentity(nodeDisk, path, { makeKeyPair: newKeyPair, host: hostname() })
    return { publicKey: record.publicKey, path }
  } finally {
    await lock.release()
  }
}
