/**
 * `stop`, `leave` and `rejoin`: stop this machine's node, or end its membership. Data is archived,
 * never deleted.
 */

import { advice, locally, onCluster, onMachine, type Text } from '../../base/pure/advice.ts'
import { callAdmin, dryRun } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import { localNodes } from '../../client/locate/find-cluster.ts'
import {
  archive,
  dataRoot,
  hasLeft,
  holdsNode,
  type NodeDirectory,
  takeDirectory,
} from '../../directory/directory.ts'
import { writeInvitation } from '../../directory/invitation-file.ts'
import { isLocked } from '../../directory/lock.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { readTopic } from '../../directory/stored-topic.ts'
import { isOnlyMember, salvageCommand } from '../../node/local/damage-remedy.ts'
import { importCommand, isPreviewDirectory } from '../../node/preview/directory.ts'
import { majority } from '../../node/raft/quorum.ts'
import { dataFlag, pastable } from '../../options/data-flag.ts'
import { dutyLosses } from '../../protocol/admin/plans.ts'
import { startAdvice } from '../../protocol/launch.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { withHint } from '../cluster/changes.ts'
import {
  CommandError,
  EXIT,
  type Invocation,
  type Run,
  report,
  switchFlag,
  UsageError,
  warn,
} from '../command.ts'
import { openNode, timeoutOf } from '../connect/with-client.ts'
import { identityOf, inStoppedNode, nameOf, theDirectory } from '../data/local-data.ts'
import { chunksOnLeaving, drainBeforeLeaving } from '../objects/drain.ts'
import { isAsked, mayProceed } from '../output/confirm.ts'
import { serviceCommand, serviceTopicPath } from '../service/systemd.ts'
import { flagsOfJoin, hasKeptFlags, keptFlags, lastingWords } from './kept-flags.ts'
import { launchIn } from './launch.ts'
import { votesAfterLeaving } from './one-voter.ts'
import { whatStays } from './remains.ts'

const ASK_MS_MAX = 3000
const STATUS_MS_MAX = 1000
/**
 * How long `stop` waits for the node to end. The node hands over leadership, flushes and closes its
 * links, each step with its own timeout.
 */
const STOP_MS_MAX = 10_000
const LEAVE_MS_MAX = 15_000
const POLL_MS = 25
const LAST_COPY =
  'This node is the only member of its cluster, so no other node has its data. Its next start has no keys.'

/** Stops the node and waits until it has ended. Its data stays as it is. */
export const stop: Run = async (invocation) => {
  if (switchFlag(invocation, 'all') && invocation.args.length > 0) {
    throw new UsageError('stop takes a name or --all, but not both')
  }
  const nodes = switchFlag(invocation, 'all')
    ? (await localNodes(invocation)).filter((slot) => slot.live)
    : [await theDirectory(invocation, 'running node', (slot) => slot.live)]
  if (nodes.length === 0) {
    throw new CommandError('no-data', 'there is no running node on this machine')
  }
  await Promise.all(nodes.map(stopNode))
  const stopped = nodes.map((node) => node.path)
  return report(
    invocation,
    { stopped },
    stopped.map((path) => `stopped ${nameOf(path)}  (${path})`),
  )
}

/**
 * Stops the node by a request, not a signal: the pid in its directory may have been reused, or
 * belong to another container.
 */
export async function stopNode(node: NodeDirectory): Promise<void> {
  const client = await openNode(node, ASK_MS_MAX)
  try {
    await callAdmin(client, 'stop', {})
  } finally {
    client.close()
  }
  await waitUntilStopped(node, STOP_MS_MAX, `End it with: kill ${node.endpoint?.pid}`)
}

async function waitUntilStopped(
  { path }: NodeDirectory,
  timeoutMs: number,
  hint: Text,
): Promise<void> {
  const endMs = performance.now() + timeoutMs
  while (await isLocked(nodeDisk, path)) {
    if (performance.now() > endMs) {
      const what = `the node of ${path} still runs after ${timeoutMs} ms`
      throw new CommandError('timeout', what, hint)
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}

/**
 * Removes the node from its cluster, waits for it to exit, and archives its data, so that the same
 * `join` command starts a blank node.
 */
export const leave: Run = async (invocation) => {
  const node = await theDirectory(invocation, 'running node', (slot) => slot.live)
  const { path } = node
  const { status, chunks } = await stateOf(invocation, node)
  const votes = await votesAfterLeaving(invocation, status)
  if (switchFlag(invocation, 'dry-run')) await tryLeaving(invocation, node, status, votes.oneVoter)
  const others = status.members.map((one) => one.memberId).filter((id) => id !== status.memberId)
  const service = serviceCommand(invocation.io.env, path)
  const remains = [
    ...dutyLosses(status, others).map(({ text }) => text),
    ...(service === null ? [] : [advice`Its service idles until: ${service} uninstall`]),
    ...whatStays(path, serviceTopicPath(invocation.io.env, path)),
  ]
  const what = [
    `${identityOf(path)?.name ?? 'The node'}, the node of ${path}, leaves its cluster for good and stops. One member fewer holds the data.`,
    advice`To stop it and keep it a member: ${locally(`stop ${dataFlag(path)}`)}`,
    ...votes.lines,
    ...chunks,
    ...remains,
  ]
  if (!(await mayProceed(invocation, { what, value: { data: path } }))) return EXIT.ok
  const client = await openNode(node, timeoutOf(invocation))
  await drainBeforeLeaving(invocation, client).finally(() => client.close())
  await askToLeave(node, timeoutOf(invocation), votes.oneVoter)
  const hint = advice`It may have left. See whether it is a member with: ${onCluster('members')}`
  await waitUntilStopped(node, LEAVE_MS_MAX, hint)
  const clusterId = identityOf(path)?.clusterId ?? null
  const archived = await archiveLeft(node)
  return report(invocation, { left: path, clusterId, archived }, [
    `The node of ${path} has left${clusterId === null ? '' : ` ${clusterId}`}.`,
    `Its data now lies in ${archived}; the same join starts blank.`,
    ...votes.lines,
    ...remains,
  ])
}

async function stateOf(
  invocation: Invocation,
  node: NodeDirectory,
): Promise<{ status: NodeStatus; chunks: string[] }> {
  const client = await openNode(node, timeoutOf(invocation))
  try {
    const status = await client.status()
    return { status, chunks: await chunksOnLeaving(invocation, client, status) }
  } finally {
    client.close()
  }
}

/** Throws if the cluster would refuse the removal. */
async function tryLeaving(
  invocation: Invocation,
  node: NodeDirectory,
  status: NodeStatus,
  oneVoter: boolean,
): Promise<void> {
  const client = await openNode(node, timeoutOf(invocation))
  // A drain moves the last copies away first, so they are no obstacle.
  const removal = { id: status.memberId ?? 0, loseData: switchFlag(invocation, 'drain') }
  const attempt = async (): Promise<void> => {
    const { voters } = await dryRun(client, 'members.remove', removal)
    // Only a real change waits for the answers of the voters that stay (rule 34).
    requireVotes(status, voters, oneVoter ? 1 : majority(voters.length))
  }
  await withHint(attempt(), 'leader').finally(() => client.close())
}

/** Throws `unsafe` unless `needed` of these voters answer without this node. */
function requireVotes(
  { memberId, members }: NodeStatus,
  voters: readonly number[],
  needed: number,
  hint?: Text,
): void {
  const others = members.filter((one) => voters.includes(one.memberId) && one.memberId !== memberId)
  const off = others.filter(({ link }) => link === 'down').map(({ name }) => name)
  if (others.length - off.length >= needed) return
  const found =
    off.length > 0
      ? `this node does not reach ${off.join(', ')}`
      : `this node is ${others.length === 0 ? 'the only voter' : 'one of two'}`
  throw new CommandError(
    'unsafe',
    `a majority of the voters must stay and answer, but ${found}`,
    hint,
  )
}

async function askToLeave(
  node: NodeDirectory,
  timeoutMs: number,
  oneVoter: boolean,
): Promise<void> {
  const client = await openNode(node, timeoutMs)
  try {
    await withHint(callAdmin(client, 'leave', oneVoter ? { oneVoter } : {}), 'leader')
  } catch (error) {
    // A node that leaves may close the connection before it answers. `archiveLeft` later checks in
    // the data directory whether it left.
    const { code, maybeApplied } = error as { code?: unknown; maybeApplied?: unknown }
    if (maybeApplied !== true) throw error
    if (code === 'timeout' && (await leaderOf(client)) === null) {
      throw new CommandError(
        'no-leader',
        `the node of ${node.path} cannot leave while its cluster has no leader; it may leave later, when there is one`,
        advice`See which members are missing with: ${onCluster('status')}`,
      )
    }
  } finally {
    client.close()
  }
}

/**
 * Returns the leader's id, null if the node knows no leader, or undefined if it does not answer, as
 * when it is shutting down.
 */
async function leaderOf(client: Client): Promise<number | null | undefined> {
  try {
    return (await client.status({ timeoutMs: STATUS_MS_MAX })).leaderId
  } catch {
    return undefined
  }
}

async function archiveLeft({ path }: NodeDirectory): Promise<string> {
  const directory = await takeDirectory(nodeDisk, { data: path })
  try {
    if (hasLeft(nodeDisk, path)) return archive(nodeDisk, path)
    const what = `the node of ${path} stopped, but it did not leave its cluster`
    throw new CommandError('internal', what, 'Start it again and see why in its log')
  } finally {
    await directory.lock.release()
  }
}

/** Archives the data of a node, so that its next start is blank and enters as a new member. */
export const rejoin: Run = async (invocation) => {
  const running = await nodeToStop(invocation)
  if (running === null)
    return inStoppedNode(invocation, nothingArchived, async (path) =>
      (await mayRejoin(invocation, path, [])) ? archiveForRejoin(invocation, path) : EXIT.ok,
    )
  const { path } = running
  await keepMajority(running)
  if (!(await mayRejoin(invocation, path, ['The node is running, and is stopped first.'])))
    return EXIT.ok
  await stopNode(running)
  const { lock } = await takeDirectory(nodeDisk, { data: path })
  try {
    return archiveForRejoin(invocation, path)
  } finally {
    await lock.release()
  }
}

/**
 * Returns the node that the command is about, if it runs. A script is asked no question, so without
 * `--yes` it gets the refusal that protects a running node.
 */
async function nodeToStop(invocation: Invocation): Promise<NodeDirectory | null> {
  const isMeant = ['yes', 'dry-run'].some((flag) => switchFlag(invocation, flag))
  if (!isMeant && (invocation.json || !isAsked(invocation))) return null
  const [name] = invocation.args
  const [only, ...others] = (await localNodes(invocation)).filter(
    ({ path }) => holdsNode(nodeDisk, path) && (name === undefined || nameOf(path) === name),
  )
  return only?.live && others.length === 0 ? only : null
}

/**
 * After `rejoin` the old member keeps its vote, and never uses it again. So the other voters must
 * be a majority, unless the cluster has none anyway, or has no other member.
 */
async function keepMajority(node: NodeDirectory): Promise<void> {
  const client = await openNode(node, ASK_MS_MAX)
  const status = await client.status().finally(() => client.close())
  const voters = status.members.filter(({ role }) => role === 'voter')
  const needed = majority(voters.length)
  const hasMajority = voters.filter(({ link }) => link !== 'down').length >= needed
  if (!hasMajority || status.members.length === 1) return
  const flag = dataFlag(node.path)
  const hint = advice`To take this node out of a cluster that goes on, see: ${locally(`leave --dry-run ${flag}`)}\nTo give up the whole cluster, first stop the node: ${locally(`stop ${flag}`)}`
  requireVotes(
    status,
    voters.map(({ memberId }) => memberId),
    needed,
    hint,
  )
}

function hasLastCopy(path: string): boolean {
  const identity = identityOf(path)
  return identity !== null && !identity.successor && isOnlyMember(identity)
}

function mayRejoin(invocation: Invocation, path: string, notes: string[]): Promise<boolean> {
  const { name = 'The node', clusterId = null } = identityOf(path) ?? {}
  const what = [
    `${name}, the node of ${path}, gives up its membership in its cluster. Its data is archived in the same directory.`,
    ...notes,
    hasLastCopy(path) ? LAST_COPY : 'Its next start enters as a new member, without that data.',
  ]
  return mayProceed(invocation, { what, value: { data: path, clusterId } })
}

function archiveForRejoin(invocation: Invocation, path: string): ReturnType<typeof report> {
  const clusterId = identityOf(path)?.clusterId ?? null
  const isLastCopy = hasLastCopy(path)
  const isPreview = isPreviewDirectory(nodeDisk, path)
  const archived = archive(nodeDisk, path)
  if (isPreview) {
    return report(invocation, { data: path, archived, clusterId }, [
      `The data of ${path}, written by the preview, now lies in ${archived}.`,
      advice`To enter the cluster that another node has imported, ${pasteInvitation(path)}`,
      advice`If no node has imported it yet: ${importCommand(archived)}`,
    ])
  }
  if (isLastCopy) {
    warn(invocation.io, advice`${LAST_COPY} To use the data again: ${salvageCommand(archived)}`)
    return report(invocation, { data: path, archived, clusterId }, [
      `The data of ${path} now lies in ${archived}.`,
      beginAnew(invocation, path),
      advice`To enter another one, ${pasteInvitation(path)}`,
    ])
  }
  return report(invocation, { data: path, archived, clusterId }, [
    `The data of ${path} now lies in ${archived}.`,
    ...inviteAgain(invocation, { path, archived }, clusterId),
  ])
}

/**
 * Writes an invitation into the archive, and says how to start with it. A blank node with the bare
 * topic could take part in founding a second cluster.
 */
function inviteAgain(
  { io }: Invocation,
  { path, archived }: Readonly<Record<'path' | 'archived', string>>,
  clusterId: string | null,
): Text[] {
  const topic = readTopic(nodeDisk, path)
  const service = serviceCommand(io.env, path)
  let file: string | null = null
  try {
    file = topic && clusterId && writeInvitation(nodeDisk, archived, `${topic}.${clusterId}`)
  } catch {
    // The data is archived all the same, even if the disk is full.
  }
  if (file === null) return [advice`To enter a cluster, ${pasteInvitation(path)}`]
  const flag = `--topic-file ${pastable(file)}`
  const launch = launchIn(io.env, path)
  // Only `start` finds the invitation by itself, and it applies its kept flags only if it is given
  // none. A container or a hand-written unit would be restarted with the bare topic.
  const isByStart = launch?.by === 'start' || launch?.by === 'join'
  const { how = '', command = null } = isByStart ? startAdvice(launch, dataFlag(path), true) : {}
  const byHand = [
    ...(command === null ? [] : [advice`Start it${how} with: ${command}`]),
    ...(command === null || launch?.by === 'join'
      ? [
          `${command ? 'Or start' : 'Start'} the node with its usual flags, and in place of its topic: ${flag}`,
        ]
      : []),
  ]
  return [
    ...(service === null ? byHand : [advice`Start it with: ${service} install ${flag}`]),
    'It enters the same cluster as a new member, or the one that `recover` or a restore with --take-over has made from it.',
    advice`In the same cluster the old member stays, as down, unless it was removed. \`${onMachine('a member', 'status')}\` then gives the commands that pass its vote and zone on.`,
    advice`For another cluster or topic, or if the secret was rotated, use what \`${onMachine('a member', 'invite')}\` prints on a member.`,
  ]
}

/** `start --new` applies no kept flags, so the command has them. */
function beginAnew({ io }: Invocation, path: string): Text {
  const root = dataRoot(io.env)
  const words = `start --new ${dataFlag(path)}`
  const ofJoin = flagsOfJoin(path)
  if (ofJoin === undefined && !hasKeptFlags(root, path))
    return advice`To begin an empty cluster, add the node's usual flags to: ${locally(words)}`
  const flags = lastingWords(keptFlags(root, path, null, ofJoin)).map(pastable)
  return advice`Begin an empty cluster with: ${locally([words, ...flags].join(' '))}`
}

function pasteInvitation(path: string): Text {
  return advice`run \`${onMachine('a member', 'invite')}\` on a member, and paste the line that it prints here, with this node's usual flags and ${dataFlag(path)}`
}

function nothingArchived(path: string): CommandError {
  return new CommandError(
    'no-data',
    `there is no data of a node in ${path}: nothing was archived`,
    advice`Its next start is blank: ${locally('start')}; or name another directory with --data DIR`,
  )
}
