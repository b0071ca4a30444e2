/**
 * Works out what an admin operation would destroy. The result is a *plan*, which the node makes for
 * every front end.
 */

import { counted, durationText, sizeText } from '../../base/pure/amounts.ts'
import { OPEN_ACCESS } from '../access-setting.ts'
import { RaftError } from '../errors.ts'
import type { LayoutPlan } from '../objects.ts'
import { pointLines } from '../point-text.ts'
import { errorBody } from '../protocol.ts'
import type { ChangeResult, Loss, NodeStatus } from '../status.ts'
import { badRequest } from './arguments.ts'
import type { Plan } from './row.ts'
import {
  ADMIN_TABLE,
  type ArgumentsOf,
  type OperationName,
  type PlannedName,
  type ResultOf,
} from './table.ts'

type Settings = ArgumentsOf<'config.set'>['settings']

export interface AskedNode {
  /** Runs an operation in the caller's name, without a plan. */
  send<Name extends OperationName>(name: Name, args: ArgumentsOf<Name>): Promise<ResultOf<Name>>
  status(): Promise<NodeStatus>
  /** Brings valid settings into their stored form. */
  normalise(settings: Settings): Settings
}

type Planner<Name extends OperationName> = (
  node: AskedNode,
  args: ArgumentsOf<Name>,
) => Promise<readonly Loss[]>

/**
 * This sorts after the name of every chunk, so a page that begins after it is empty and costs
 * nothing.
 */
const AFTER_ALL_CHUNKS = '~'

export const LEAVING_LOSSES: readonly Loss[] = lost(
  'secret',
  "The node erases the cluster's secret from its machine: the topic, the tokens, and its log and snapshots, also the archived ones. The tokens of other machines and programs stay valid.",
)

const PLANS: { readonly [Name in PlannedName]: Planner<Name> } = {
  async leave(node, { oneVoter }) {
    const id = (await node.status()).memberId ?? 0
    const args = { id, dryRun: true, ...(oneVoter && { oneVoter }) }
    const { losses = [] } = await changeMembers(node, 'members.remove', args)
    return [...losses.filter(({ kind }) => kind !== 'credentials'), ...LEAVING_LOSSES]
  },
  async 'token.rotate'(_, { revoke, graceMs }) {
    const grace = typeof graceMs === 'number' ? durationText(graceMs) : 'the grace period'
    return lost(
      'credentials',
      `This renews the secret of the cluster for good. Its old tokens end ${revoke && !graceMs ? 'at once' : `after ${grace}`}, and new machines then need an invitation. Administrators get new S3 keys at once.`,
    )
  },
  async 'users.revoke'(node, { name, read, write }) {
    await node.send('users.show', { name })
    if (!read && !write) return cutOff('The token, the password', name)
    const keys = [...(read ?? []), ...(write ?? [])].map((one) => JSON.stringify(one))
    return lost('grants', `This takes away the grants on ${keys.join(', ')}.`)
  },
  async 'users.token'(node, { name }) {
    await node.send('users.show', { name })
    return cutOff('The token', name)
  },
  'users.remove': (node, { name }) => PLANS['users.revoke'](node, { name }),
  async 'buckets.remove'(node, { bucket }) {
    const { files } = await node
      .send('files.list', {
        bucket,
        prefix: '',
        delimiter: '',
        after: '',
      })
      .catch((error) => {
        // The listing's own error advises creating the bucket, which makes no sense for a removal.
        if (error?.code !== 'not-found') throw error
        throw new RaftError(errorBody('not-found', 'the bucket does not exist'))
      })
    if (files.length > 0)
      throw badRequest(`only an empty bucket can be removed, but ${bucket} has objects`)
    return lost(
      'settings',
      `This removes the empty bucket ${bucket} with its settings, such as quotas and CORS rules.`,
    )
  },
  'layout.set': async (node, change) =>
    layoutLosses(await node.send('layout.plan', { ...change, after: AFTER_ALL_CHUNKS })),
  'layout.accept-disk': async () =>
    lost(
      'room',
      'The member then writes its share of the chunks into its folder. If the new disk is not mounted there, they fill the disk below.',
    ),
  async 'files.resume-collection'(node) {
    // This read makes the node catch up, so that its status is current.
    await node.send('users.list', {})
    const { isCollectionHeld, keepsFoundChunks } = (await node.status()).objects ?? {}
    if (!isCollectionHeld && !keepsFoundChunks) return []
    return lost(
      'files',
      'The nodes then delete, for good, every chunk that no object of this cluster uses.',
      'That includes the data of all objects that were stored after the backup was made, so a newer backup could not bring them back.',
    )
  },
  async 'points.remove'(node, { blob }) {
    const points = (await node.send('points.list', {})).filter((one) => one.blob === blob)
    const holds = points.length > 0 ? [] : await node.send('points.holds', {})
    return pointLosses(
      points.map(({ id }) => id),
      holds.includes(blob) ? 1 : 0,
    )
  },
  'snapshot.purge': async () =>
    lost(
      'history',
      'Deleted and replaced keys and small files are removed from the log and the snapshots of each member.',
      'The history is emptied, so no watch or read can begin at an earlier revision.',
    ),
}

/** Runs an operation or its dry run, and adds what it loses to the result. */
export async function runWithPlan(
  node: AskedNode,
  name: OperationName,
  args: Record<string, unknown>,
): Promise<unknown> {
  if (name === 'config.set') return changeSettings(node, args as ArgumentsOf<typeof name>)
  if (name.startsWith('members.'))
    return changeMembers(node, name as 'members.remove', args as ArgumentsOf<'members.remove'>)
  if (!ADMIN_TABLE[name].hasPlan) return node.send(name, args as never)
  const { dryRun, ...rest } = args
  if (!dryRun) return node.send(name, rest as never)
  return {
    dryRun: true,
    losses: await PLANS[name as PlannedName](node, rest as never),
  } satisfies Plan
}

async function changeMembers(
  node: AskedNode,
  name: 'members.remove' | 'members.replace' | 'members.away',
  args: ArgumentsOf<'members.remove'>,
): Promise<ChangeResult> {
  const before = await node.status()
  const result = await node.send(name, args)
  const { voters, learners, changes } = result
  const losses: Loss[] = []
  if (name === 'members.remove' || name === 'members.replace') {
    // Only running members are counted. The chunks of a member that is down cannot be drained, and
    // their copies are missing already.
    const running = before.members.filter(({ link }) => link !== 'down').map((one) => one.memberId)
    losses.push(
      ...copyLosses(
        before,
        running.filter((one) => ![...voters, ...learners].includes(one)),
      ),
      ...lost('member', 'A removed member stops for good and loses its vote.'),
      ...dutyLosses(before, [...voters, ...learners]),
    )
    if (args.loseData)
      losses.push(...lost('files', 'Objects whose last copy is on this member become unreadable.'))
    losses.push(...credentialLosses(result, args))
  }
  const takesVotes = name === 'members.away' ? !('off' in args && args.off) : 'oneVoter' in args
  if (takesVotes && changes.length > 1 && voters.length === 1)
    losses.push(
      ...lost(
        'votes',
        'One member then has the only vote, and acknowledges writes from its own disk.',
      ),
    )
  return { ...result, losses }
}

/** Says which credentials a removal ends, or that those on the removed machine stay valid. */
function credentialLosses(
  { revoked }: ChangeResult,
  { graceMs }: ArgumentsOf<'members.remove'>,
): Loss[] {
  if (!revoked)
    return lost(
      'credentials',
      'The topic on that machine still gives full access to this cluster, until you revoke the secret.',
    )
  const end = graceMs ? `after ${durationText(graceMs)}` : 'at once'
  return lost(
    'credentials',
    `This revokes the secret of the cluster. The read, write and admin tokens end ${end}, with the links that were made from them. Open invitations end, and the topic alone admits nothing. Apps, commands beside a member, and named users keep working, but administrators get new S3 keys.`,
  )
}

/**
 * Lists the services that stop when all but the `staying` members leave, because no remaining
 * machine provides them.
 */
export function dutyLosses(status: NodeStatus, staying: readonly number[]): Loss[] {
  const { members, backup, zones = [], reports = [], domains = [] } = status
  const leaves = (id: number | undefined): boolean =>
    members.some(({ memberId }) => memberId === id && !staying.includes(memberId))
  // A member that is down sends no report, so it does not count as one that serves HTTPS.
  const hasHttps = reports.some(({ memberId, servesHttps }) => servesHttps && !leaves(memberId))
  const names = domains.map(({ name }) => name).join(', ')
  return [
    ...lost(
      'backup',
      ...(leaves(backup?.memberId)
        ? [`Scheduled backups end, because their folder ${backup?.target} is on that machine.`]
        : []),
    ),
    ...lost(
      'https',
      ...(domains.length > 0 && !hasHttps
        ? [`No running member then has --https, so nothing serves ${names}.`]
        : []),
    ),
    ...lost(
      'zone',
      ...zones
        .filter(({ memberIds }) => memberIds.every(leaves))
        .map(({ name }) => `The zone ${name} ends. A new machine there needs --zone ${name}.`),
    ),
  ]
}

async function changeSettings(
  node: AskedNode,
  args: ArgumentsOf<'config.set'>,
): Promise<ChangeResult> {
  const risky = Object.entries(args.settings).filter(([name]) =>
    /^(restore-?points|access$)/i.test(name),
  )
  const losses: Loss[] = []
  if (risky.length > 0) {
    // A dry run lets the cluster validate the values first.
    await node.send('config.set', { ...args, dryRun: true })
    const given = Object.fromEntries(risky)
    const { access, ...ofPoints } = node.normalise(given)
    const status = await node.status()
    if (status.points?.count && Object.keys(ofPoints).length > 0)
      losses.push(...(await retentionLosses(node, ofPoints)))
    if (access === 'strict' && status.access?.open.length)
      losses.push(...lost('access', `This ends: ${OPEN_ACCESS}.`))
  }
  return { ...(await node.send('config.set', args)), losses }
}

async function retentionLosses(node: AskedNode, settings: Settings): Promise<Loss[]> {
  const schedule = settings.restorePoints?.toString()
  const share = settings.restorePointsShare
  const wanted = { schedule, percent: share === undefined ? share : Number(share) }
  const plan = await node.send('points.plan', wanted)
  const all = await node.send('points.list', {})
  const lossOf = (points: readonly number[], when: string): Loss[] => {
    const table = pointLines(all.filter(({ id }) => points.includes(id)))
    const text = [
      `This removes ${counted(points.length, 'restore point')} for good, ${when}:`,
      ...table,
    ].join('\n')
    return points.length === 0 ? [] : [{ kind: 'points', text, points }]
  }
  return [...lossOf(plan.atOnce, 'at once'), ...lossOf(plan.later, 'from the age of a week')]
}

/** Says what the removal of these members does to their chunks. */
export function copyLosses(status: NodeStatus, members: readonly number[]): Loss[] {
  const bytes = bytesOn(status, members)
  if (bytes === 0) return []
  return lost(
    'copies',
    `The member holds ${sizeText(bytes)} of chunks, which have one copy fewer until repair has replaced it.`,
  )
}

export function bytesOn({ objects }: NodeStatus, members: readonly number[]): number {
  const disks = objects?.disks.filter(({ memberId }) => members.includes(memberId)) ?? []
  return disks.reduce((sum, { bytes }) => sum + bytes, 0)
}

export function layoutLosses({ copies, zones }: LayoutPlan): Loss[] {
  const texts: string[] = []
  if (copies[1] < copies[0])
    texts.push(
      `Each chunk then has ${counted(copies[1], 'copy', 'copies')} instead of ${copies[0]}.`,
    )
  if (zones[1] < 2 && zones[0] >= 2)
    texts.push('The files then no longer survive the loss of a zone.')
  return lost('copies', ...texts)
}

export function pointLosses(points: readonly number[], holdCount: number): Loss[] {
  if (points.length + holdCount === 0) return []
  const holds = holdCount > 0 ? ` and ${counted(holdCount, 'hold')}` : ''
  const text = `This removes ${counted(points.length, 'restore point')}${holds}. Deleted data that no other point has is erased for good.`
  return [
    { kind: 'points', text, points },
    ...(holdCount > 0 ? lost('backup', 'A running backup may fail without its hold.') : []),
  ]
}

export function linesOf(losses: readonly Loss[]): string[] {
  return losses.flatMap(({ text }) => text.split('\n'))
}

function cutOff(credentials: string, name: string): Loss[] {
  return lost(
    'credentials',
    `${credentials} and the S3 keys of ${name} end for good, and its programs are cut off.`,
  )
}

function lost(kind: string, ...texts: string[]): Loss[] {
  return texts.map((text) => ({ kind, text }))
}
