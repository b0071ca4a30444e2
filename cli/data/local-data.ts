/**
 * Finds the data directory that a command is about: `--data DIR` or the name of its node, else the
 * only one on this machine that fits.
 */

import { advice, locally, onCluster } from '../../base/pure/advice.ts'
import {
  localNodes,
  namesAddresses,
  namesDirectory,
  pathsOf,
  topicHere,
} from '../../client/locate/find-cluster.ts'
import { holdsNode, type NodeDirectory, takeDirectory } from '../../directory/directory.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { runsInOtherContainer } from '../../directory/pid-namespace.ts'
import { readTopic } from '../../directory/stored-topic.ts'
import { type IdentityRecord, readIdentity } from '../../node/storage/identity.ts'
import { CommandError, dataFlag, type Invocation } from '../command.ts'

/**
 * Returns the one data directory that `fits` accepts, or throws CommandError. A node name in the
 * command's first argument narrows the choice, and a node in this container is preferred to nodes
 * in other containers. `isNamed` tells `fits` whether `--data` named the directory.
 */
export async function chooseDirectory(
  invocation: Invocation,
  kind: string,
  fits: (node: NodeDirectory, isNamed: boolean) => boolean,
): Promise<NodeDirectory> {
  const all = await localNodes(invocation)
  const isNamed = namesDirectory(invocation)
  const fitting = all.filter((node) => fits(node, isNamed))
  const [name] = invocation.args
  const found = fitting.filter(({ path }) => name === undefined || nameOf(path) === name)
  if (found.length === 0 && fitting.length > 0) {
    throw new CommandError('no-data', `no ${kind} is called ${name}`, choiceOf(fitting))
  }
  const here = found.filter(({ endpoint }) => endpoint === null || !runsInOtherContainer(endpoint))
  const [only, ...others] = here.length === 1 ? here : found
  const [named] = all
  if (only === undefined && named !== undefined && isNamed) {
    throw unfit(named, kind)
  }
  if (only === undefined) {
    throw new CommandError(
      'no-data',
      `there is no ${kind} on this machine`,
      advice`Name its data directory with --data DIR, or start a node with: ${locally('start')}`,
    )
  }
  if (others.length > 0) {
    throw new CommandError(
      'ambiguous',
      `there is more than one ${kind} on this machine`,
      choiceOf(found),
    )
  }
  return only
}

function choiceOf(nodes: readonly NodeDirectory[]): string {
  const lines = nodes.map(({ path }) => `${nameOf(path)}  (${path})`)
  return ['Add one of these names to the command, or --data DIR:', ...lines].join('\n')
}

export function nameOf(path: string): string {
  return identityOf(path)?.name ?? 'unnamed'
}

/**
 * Runs `work` on the data directory of the only matching stopped node, holding its lock so that the
 * node cannot start. `none` builds the error for a directory that holds no node.
 */
export async function inStoppedNode<T>(
  invocation: Invocation,
  none: (path: string) => CommandError,
  work: (path: string) => Promise<T>,
): Promise<T> {
  const { path } = await chooseDirectory(
    invocation,
    'stopped node',
    ({ live, path }, isNamed) => !live && (isNamed || holdsNode(nodeDisk, path)),
  )
  // Check before locking: taking the lock would leave a lock folder in a directory that may belong
  // to another program.
  if (!holdsNode(nodeDisk, path)) throw none(path)
  const { lock } = await takeDirectory(nodeDisk, { data: path })
  try {
    return await work(path)
  } finally {
    await lock.release()
  }
}

/** Returns the error for a directory that the user named and the command cannot use. */
function unfit({ path, live }: NodeDirectory, kind: string): CommandError {
  if (!live) return new CommandError('no-data', `there is no ${kind} in ${path}`)
  const hint = advice`Stop it first with: ${locally(`stop ${dataFlag(path)}`)}`
  return new CommandError('locked', `the node of ${path} is running`, hint)
}

/**
 * Reads the identity file of a data directory. Returns null if it is missing or damaged, because
 * read-only commands can continue without it.
 */
export function identityOf(path: string): IdentityRecord | null {
  try {
    return readIdentity(nodeDisk, path)
  } catch {
    return null
  }
}

/**
 * Returns the topic that the user named, or else the one topic of this machine's nodes. Stopped
 * nodes count only if none runs. Throws CommandError `no-topic` if there are none or several.
 */
export async function topicOf(invocation: Invocation): Promise<string> {
  const named = await topicHere(invocation)
  if (named !== null) return named
  // A context (saved connection flags) with addresses may name another cluster than that of the
  // local nodes, so their topic is not used.
  if (invocation.flags.context !== undefined && namesAddresses(invocation)) {
    const hint = 'Run this on a machine of that cluster, or with --context local for this machine'
    throw new CommandError('no-topic', `the context ${invocation.flags.context} has no topic`, hint)
  }
  const all = await localNodes(invocation)
  const live = all.filter((slot) => slot.live)
  const topics = new Set(
    (live.length > 0 ? live : all).flatMap((slot) => readTopic(nodeDisk, slot.path) ?? []),
  )
  const [only] = topics
  if (only !== undefined && topics.size === 1) return only
  throw topics.size === 0
    ? new CommandError(
        'no-topic',
        'no data directory on this machine names a topic',
        'Say which with --topic T or --topic-file FILE',
      )
    : new CommandError(
        'no-topic',
        `there are ${topics.size} topics on this machine`,
        `Say which with --topic T or --data DIR:\n  ${pathsOf(all)}`,
      )
}

/** A sentence that is printed after the advice on how the other machines join. */
export const AFTER_ROTATION = advice`If \`start\` has created the cluster, or its secret was ever rotated, they need what \`${onCluster('invite')}\` prints here once this node runs.`
