/**
 * `raft-p2p rejoin`: archives the data of this machine's node without asking its cluster, so that
 * its next start enters as a new member.
 */

import { advice, locally, onMachine, type Text } from '../../base/pure/advice.ts'
import { localNodes } from '../../client/locate/find-cluster.ts'
import {
  archive,
  dataRoot,
  holdsNode,
  type NodeDirectory,
  takeDirectory,
} from '../../directory/directory.ts'
import { writeInvitation } from '../../directory/invitation-file.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { readTopic } from '../../directory/stored-topic.ts'
import { isOnlyMember, salvageCommand } from '../../node/local/damage-remedy.ts'
import { importCommand, isPreviewDirectory } from '../../node/preview/directory.ts'
import { majority } from '../../node/raft/quorum.ts'
import { dataFlag, pastable } from '../../options/data-flag.ts'
import { startAdvice } from '../../protocol/launch.ts'
import {
  CommandError,
  EXIT,
  type Invocation,
  type Run,
  report,
  switchFlag,
  warn,
} from '../command.ts'
import { openNode } from '../connect/with-client.ts'
import { identityOf, inStoppedNode, nameOf } from '../data/local-data.ts'
import { isAsked, mayProceed } from '../output/confirm.ts'
import { serviceCommand } from '../service/systemd.ts'
import { flagsOfJoin, hasKeptFlags, keptFlags, rememberedWords } from './kept-flags.ts'
import { launchIn } from './launch.ts'
import { requireVotes } from './leave.ts'
import { ASK_MS_MAX, stopNode } from './stop.ts'

const LAST_COPY =
  'This node is the only member of its cluster, so no other node has its data. Its next start has no keys.'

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
 * Returns the running node that the command must stop first, or null. It also returns null in a
 * script without `--yes`, which cannot be asked, so that the command refuses to touch a running
 * node.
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
 * Throws if the cluster would lose its majority. After `rejoin`, the old member still counts as a
 * voter but never votes again, so the other voters must form a majority. The check is skipped if
 * the cluster already has no majority, or has no other member.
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
  return identity !== null && isOnlyMember(identity)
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
 * Writes an invitation into the archive, and says how to start with it. With the topic alone, the
 * blank node could help to create a second cluster.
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
    // The write may fail on a full disk. The data is already archived, so the command goes on.
  }
  if (file === null) return [advice`To enter a cluster, ${pasteInvitation(path)}`]
  const flag = `--topic-file ${pastable(file)}`
  const launch = launchIn(io.env, path)
  // Only `start` finds the invitation by itself, and it applies its remembered flags only if the
  // command has no invitation. A container or a hand-written unit would be restarted with the topic
  // alone, so those need `--topic-file`.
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
    advice`If \`start\` has created the cluster or its secret was rotated, the node needs a new invitation, as it does for another cluster: use what \`${onMachine('a member', 'invite')}\` prints on a member.`,
  ]
}

/**
 * Returns the command that creates an empty cluster. It spells out the remembered flags, because
 * `start --new` does not apply them.
 */
function beginAnew({ io }: Invocation, path: string): Text {
  const root = dataRoot(io.env)
  const words = `start --new ${dataFlag(path)}`
  const ofJoin = flagsOfJoin(path)
  if (ofJoin === undefined && !hasKeptFlags(root, path))
    return advice`To begin an empty cluster, add the node's usual flags to: ${locally(words)}`
  const flags = rememberedWords(keptFlags(root, path, null, ofJoin)).map(pastable)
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
