/**
 * Decides which node `start` runs, without changing anything on disk. A blank node may create a
 * cluster on its own. So if this machine has belonged to a cluster, the node gets an invitation to
 * it, and never the topic alone.
 */

import { resolve } from 'node:path'
import { advice, joined, locally, onMachine, type Text } from '../../base/pure/advice.ts'
import {
  archivesIn,
  dataRoot,
  directoryAt,
  hasLeft,
  holdsDrill,
  holdsNode,
  type NodeDirectory,
} from '../../directory/directory.ts'
import { listNodes } from '../../directory/local-nodes.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { readTopic, topicPath } from '../../directory/stored-topic.ts'
import { inviteOf, parseTopic, randomTopic } from '../../options/topic.ts'
import { CommandError, dataFlag, type Io, UsageError } from '../command.ts'
import { identityOf } from '../data/local-data.ts'
import { installedServices } from '../service/systemd.ts'
import { flagsOfJoin, hasKeptFlags } from './kept-flags.ts'
import { keptInvitation, storedTopic } from './kept-invitation.ts'

export interface Wish {
  readonly topic: string | null
  readonly data: string | null
  readonly isNew: boolean
  readonly env: Io['env']
  /** The caller's command without topic and `--data`, for hints. */
  readonly command: Text
}

export interface Choice {
  /**
   * `new`: the secret was just made. `given`: a blank node takes the caller's topic. `former`: a
   * blank node returns to a cluster of this machine.
   */
  readonly kind: 'member' | 'new' | 'given' | 'former'
  readonly topic: string
  /** The data directory. If null, the node takes the topic's first numbered directory (slot). */
  readonly data: string | null
}

export async function chooseNode(wish: Wish): Promise<Choice> {
  const root = dataRoot(wish.env)
  const data = wish.data === null ? null : resolve(wish.data)
  const named =
    data === null ? null : await directoryAt(nodeDisk, data, { discovery: '', slot: null })
  if (wish.isNew && (named !== null || wish.topic !== null)) return newCluster(wish, named)
  if (named !== null && isTaken(named)) return memberIn(named, wish)
  // Ignore a failure if --data is given, because the node then needs no usable home folder.
  const listed = await listNodes(nodeDisk, root).catch((error) =>
    named ? [] : Promise.reject(error),
  )
  const all = listed.filter(({ path }) => !holdsDrill(nodeDisk, path))
  const kept = keptInvitation(root)
  const wanted = wish.topic ?? kept
  const own = all.filter(({ path }) => isSameTopic(storedTopic(root, path), wanted))
  const [member, ...more] = named === null ? own.filter(isTaken) : []
  // Pass on the existing member, so that a repeated `start --new` fails instead of abandoning the
  // cluster that the first one created.
  if (wish.isNew) return newCluster(wish, member && more.length === 0 ? member : null)
  if (member && more.length > 0) throw otherNodes([member, ...more], wish)
  if (member) return memberIn(member, wish)

  const places = named ? [named] : wanted === null ? all : own
  const used = places.find(({ path }) => lastInvitation(path) !== null)?.path
  const path = data ?? used ?? null
  const last = used === undefined ? null : lastInvitation(used)
  // For the same topic, prefer the stored invitation to one that is rebuilt from an archive. It is
  // newer, and may contain an invitation key.
  const former = last === null || isSameTopic(last, kept) ? kept : last
  if (wish.topic !== null) {
    const known = [former, kept, ...own.map((one) => lastInvitation(one.path))].find((one) =>
      isSameTopic(one, wish.topic),
    )
    return known && parseTopic(wish.topic).clusterId === null
      ? { kind: 'former', topic: known, data: path }
      : { kind: 'given', topic: wish.topic, data: path }
  }
  if (named === null || last === null) refuseBeside(all, wish)
  if (former !== null) return { kind: 'former', topic: former, data: path }
  if (places.some(hasHadLeaver))
    throw new CommandError(
      'wrong-cluster',
      'the node of this machine has left its cluster, so nothing was started',
      joined(
        [
          advice`To join again, run what this prints: ${onMachine('a member', 'invite')}`,
          anewHint(wish),
        ],
        '\n',
      ),
    )
  return newCluster(wish, named)
}

/** Such a node has erased its topic. A new cluster in its place would mislead local programs. */
function hasHadLeaver({ path }: NodeDirectory): boolean {
  return [path, ...archivesIn(nodeDisk, path)].some((one) => hasLeft(nodeDisk, one))
}

function newCluster({ topic }: Wish, named: NodeDirectory | null): Choice {
  if (topic !== null)
    throw new UsageError('--new makes a new secret, but a topic is given too: leave one out')
  if (named !== null && isTaken(named))
    throw new UsageError(
      `--new needs a directory without a member, but ${named.path} has one`,
      'To start that member, leave out --new. For a second cluster, name another directory with --data DIR',
    )
  return { kind: 'new', topic: randomTopic(), data: named?.path ?? null }
}

/**
 * Chooses the existing member in this directory. If it already runs, the directory's lock later
 * refuses the second process.
 */
function memberIn({ path }: NodeDirectory, wish: Wish): Choice {
  const topic = wish.topic ?? storedTopic(dataRoot(wish.env), path)
  if (topic === null)
    throw new UsageError(
      `the node in ${path} has no stored topic, because ${topicPath(path)} is missing or damaged: give it with --topic-file FILE`,
      advice`On another member, this prints it: ${onMachine('a member', 'invite')}`,
    )
  return { kind: 'member', topic, data: path }
}

/**
 * Whether the directory holds a member, or a node that has promised to form a cluster. Damaged data
 * counts too, so that the node starts and reports the damage.
 */
function isTaken({ path, live, left }: NodeDirectory): boolean {
  if (live) return true
  if (left || !holdsNode(nodeDisk, path)) return false
  const identity = identityOf(path)
  return identity === null || identity.clusterId !== null || identity.founding.pledge !== null
}

/** Returns an invitation to the last cluster that the directory has belonged to. */
function lastInvitation(path: string): string | null {
  const topic = readTopic(nodeDisk, path)
  const archives = archivesIn(nodeDisk, path).sort((a, b) =>
    b.localeCompare(a, 'en', { numeric: true }),
  )
  const [clusterId] = [path, ...archives].flatMap((one) => identityOf(one)?.clusterId ?? [])
  return topic === null || clusterId === undefined ? null : inviteOf(topic, clusterId)
}

function isSameTopic(one: string | null, other: string | null): boolean {
  return Boolean(one && other && parseTopic(one).text === parseTopic(other).text)
}

/**
 * Throws if this machine has a node that `start` did not run. That node's flags are unknown here,
 * so it is started only if the user names it.
 */
function refuseBeside(all: readonly NodeDirectory[], wish: Wish): void {
  const taken = all.filter(isTaken)
  if (taken.length > 0) throw otherNodes(taken, wish)
  const [service] = installedServices(wish.env)
  if (service === undefined) return
  throw new CommandError(
    'wrong-cluster',
    `this machine already has a node: the service of ${service.user}, in ${service.data}`,
    anewHint(wish),
  )
}

function runStopped(path: string, { command, env }: Wish): Text {
  const asBefore = flagsOfJoin(path) === undefined ? '' : ' --as-before'
  const isKnown = asBefore !== '' || hasKeptFlags(dataRoot(env), path)
  return advice`To run a stopped one${isKnown ? '' : ', add its usual flags to'}: ${command}${asBefore} ${dataFlag(path)}`
}

function otherNodes(nodes: readonly NodeDirectory[], wish: Wish): CommandError {
  const ways = nodes.map(({ path, live }) =>
    live
      ? advice`To stop a running one: ${locally(`stop ${dataFlag(path)}`)}`
      : runStopped(path, wish),
  )
  return new CommandError(
    'wrong-cluster',
    `this machine already has ${nodes.length === 1 ? 'a node' : `${nodes.length} nodes`}, so nothing was started`,
    joined([...ways, anewHint(wish)], '\n'),
  )
}

export function anewHint({ command, data }: Wish): Text {
  return advice`To begin a separate, empty cluster: ${command} --new${data === null ? '' : ` ${dataFlag(data)}`}`
}
