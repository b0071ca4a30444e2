/**
 * `raft-p2p leave`: removes this machine's node from its cluster. The node erases the secret, and
 * with it its log and snapshots. The chunks of files are never deleted.
 */

import { hostname } from 'node:os'
import { advice, locally, onCluster, onMachine, type Text } from '../../base/pure/advice.ts'
import { callAdmin, dryRun } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import { archive, hasLeft, type NodeDirectory, takeDirectory } from '../../directory/directory.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { eraseSecrets } from '../../node/local/erase-secrets.ts'
import { majority } from '../../node/raft/quorum.ts'
import { dataFlag } from '../../options/data-flag.ts'
import { dutyLosses, LEAVING_LOSSES, linesOf } from '../../protocol/admin/plans.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { withHint } from '../cluster/changes.ts'
import { CommandError, EXIT, type Invocation, type Run, report, switchFlag } from '../command.ts'
import { openNode, timeoutOf } from '../connect/with-client.ts'
import { chooseDirectory, identityOf } from '../data/local-data.ts'
import { chunksOnLeaving, drainBeforeLeaving } from '../objects/drain.ts'
import { mayProceed } from '../output/confirm.ts'
import { serviceCommand } from '../service/systemd.ts'
import { votesAfterLeaving } from './one-voter.ts'
import { eraseCopies } from './remains.ts'
import { waitUntilStopped } from './stop.ts'

const STATUS_MS_MAX = 1000
const LEAVE_MS_MAX = 15_000

/**
 * Removes the node from its cluster, waits for it to exit, and archives what is left, so that the
 * same `join` command starts a blank node.
 */
export const leave: Run = async (invocation) => {
  const node = await chooseDirectory(invocation, 'running node', (slot) => slot.live)
  const { path } = node
  const { status, chunks } = await stateOf(invocation, node)
  const votes = await votesAfterLeaving(invocation, status)
  if (switchFlag(invocation, 'dry-run')) await tryLeaving(invocation, node, status, votes.oneVoter)
  const others = status.members.map((one) => one.memberId).filter((id) => id !== status.memberId)
  const service = serviceCommand(invocation.io.env, path)
  const remains = [
    ...dutyLosses(status, others).map(({ text }) => text),
    ...volumeLines(status),
    ...(service === null ? [] : [advice`Its service idles until: ${service} uninstall`]),
    ...linesOf(LEAVING_LOSSES),
    `The content of files and the restore points stay in ${path} or its --objects-dir, unencrypted. Before you give this machine away, delete them, each copy of the topic that you have made, and each service of \`run\`, which may hold the topic or a token.`,
    advice`If somebody may have copied the secret, or could recover deleted files from this disk, also run on another member: ${onMachine('a member', 'token rotate --revoke')}`,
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
  const archived = await archiveLeft(invocation, node)
  return report(invocation, { left: path, clusterId, archived }, [
    `The node of ${path} has left${clusterId === null ? '' : ` ${clusterId}`}.`,
    `What is left of it lies in ${archived}. A node that starts here again is blank.`,
    ...votes.lines,
    ...remains,
  ])
}

function volumeLines({ volumes = [] }: NodeStatus): string[] {
  return volumes
    .filter(({ primary, replicas }) =>
      [primary, ...replicas.map((one) => one.machine)].includes(hostname()),
    )
    .map(
      ({ name }) =>
        `The volume ${name} stays in the cluster. Stop its \`run\` on this machine, or give it another node with --connect. Its local copy is not deleted.`,
    )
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
  // With --drain, the node's last copies of files will have moved, so they must not fail this
  // check.
  const removal = { id: status.memberId ?? 0, loseData: switchFlag(invocation, 'drain') }
  const attempt = async (): Promise<void> => {
    const { voters } = await dryRun(client, 'members.remove', removal)
    // A dry run does not check that the remaining voters answer, as the real change does (rule 34),
    // so check that here.
    requireVotes(status, voters, oneVoter ? 1 : majority(voters.length))
  }
  await withHint(attempt(), 'leader').finally(() => client.close())
}

/** Throws `unsafe` unless `needed` of these voters answer without this node. */
export function requireVotes(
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

async function archiveLeft({ io }: Invocation, { path }: NodeDirectory): Promise<string> {
  const directory = await takeDirectory(nodeDisk, { data: path })
  try {
    if (hasLeft(nodeDisk, path)) {
      // The node has done both, unless it was killed as it stopped.
      await eraseCopies(io.env, path)
      eraseSecrets(path)
      return archive(nodeDisk, path)
    }
    const what = `the node of ${path} stopped, but it did not leave its cluster`
    throw new CommandError('internal', what, 'Start it again and see why in its log')
  } finally {
    await directory.lock.release()
  }
}
