/**
 * Typed admin operations: changes of members, leadership and replicated settings. Each needs the
 * admin role and goes to the connected node, which asks the leader. The client never resends one
 * that may have been applied.
 */

import { checkFields, FLAG, lenient, MS, NUMBER, type Rules } from '../../base/options/check.ts'
import type { ArgumentsOf, OperationName } from '../../protocol/admin/table.ts'
import type { ChangeResult } from '../../protocol/status.ts'
import type { CallOptions } from '../connection/call.ts'
import { CALL } from '../options/methods.ts'
import { callAdmin } from './call.ts'

/** A memberId, a member's name, or a unique prefix of its node key. */
export type MemberReference = number | string

export interface ChangeOptions extends CallOptions {
  /** Reports what would be done, and changes nothing. */
  readonly dryRun?: boolean | undefined
  /**
   * Makes the change only if the current configuration has this log index. Fails with
   * `compare-failed` otherwise.
   */
  readonly ifConfig?: number | undefined
}

export interface RemovalOptions extends ChangeOptions {
  /**
   * Removes the member even if it has the last reachable copy of some objects. Without it such a
   * removal fails with `unsafe`.
   */
  readonly loseData?: boolean | undefined
  /**
   * Revokes the cluster's secret even if the topic alone admits nodes. In any other cluster, a
   * removal always revokes it.
   */
  readonly revoke?: boolean | undefined
  /** How long the revoked tokens may still read and write. The default is 0. */
  readonly graceMs?: number | undefined
}

export type SettingValue = number | string | boolean

export interface ClusterConfig {
  /** Log index of the configuration, for `ifConfig`. */
  readonly configIndex: number
  /** The settings by name, such as `maxVoters`. Durations are in milliseconds, sizes in bytes. */
  readonly settings: Readonly<Record<string, SettingValue>>
}

/**
 * A `Client` with the admin role: `connect(url, { topic, role: 'admin' })`, or the token of
 * `raft-p2p token --role admin`.
 */
interface AdminClient {
  /** Sends the admin operation `name` to the connected node, as `Client.admin` does. */
  admin(name: string, args?: unknown, options?: CallOptions): Promise<unknown>
}

const CHANGE: Rules<ChangeOptions> = { dryRun: FLAG, ifConfig: lenient(NUMBER), ...CALL }
const REMOVAL: Rules<RemovalOptions> = {
  loseData: FLAG,
  revoke: FLAG,
  graceMs: lenient(MS),
  ...CHANGE,
}
const AWAY: Rules<Parameters<typeof markMemberAway>[2] & object> = { off: FLAG, ...CHANGE }
const ROTATE: Rules<Parameters<typeof rotateTokens>[1] & object> = {
  revoke: FLAG,
  graceMs: lenient(MS),
  ...CALL,
}
const INVITE: Rules<Parameters<typeof makeInvitation>[1] & object> = {
  once: FLAG,
  validMs: lenient(MS),
  ...CALL,
}

/**
 * Adds a node that is waiting for admission to the cluster. It joins as a learner. `id` is its node
 * key or name.
 */
export async function addMember(
  client: AdminClient,
  id: MemberReference,
  options: ChangeOptions = {},
): Promise<ChangeResult> {
  checkFields('addMember', options, CHANGE)
  return change(client, 'members.add', { id: String(id) }, options)
}

/**
 * Removes a member permanently, and its node stops. Unless the topic alone admits nodes, this also
 * revokes the cluster's secret, and with it the read, write and admin tokens, including that of
 * `client`. The result's `revoked` says whether it did. Needs the admin role.
 */
export async function removeMember(
  client: AdminClient,
  id: MemberReference,
  options: RemovalOptions = {},
): Promise<ChangeResult> {
  checkFields('removeMember', options, REMOVAL)
  return change(client, 'members.remove', { id: String(id) }, options)
}

/** Promotes a learner to voter. The learner must have caught up with the log. */
export async function promoteMember(
  client: AdminClient,
  id: MemberReference,
  options: ChangeOptions = {},
): Promise<ChangeResult> {
  checkFields('promoteMember', options, CHANGE)
  return change(client, 'members.promote', { id: String(id) }, options)
}

/**
 * Marks a member as often away: it has no vote, its copies of files do not count, and `status` does
 * not report its absence as a fault. `off` ends the mark.
 */
export async function markMemberAway(
  client: AdminClient,
  id: MemberReference,
  options: ChangeOptions & { readonly off?: boolean | undefined } = {},
): Promise<ChangeResult> {
  checkFields('markMemberAway', options, AWAY)
  return change(client, 'members.away', { id: String(id), off: options.off || undefined }, options)
}

/**
 * Removes the voter `id` permanently and promotes the learner `standBy`, in one change. With null
 * the leader chooses the learner. It revokes the cluster's secret as `removeMember` does.
 */
export async function replaceMember(
  client: AdminClient,
  id: MemberReference,
  standBy: MemberReference | null,
  options: RemovalOptions = {},
): Promise<ChangeResult> {
  checkFields('replaceMember', options, REMOVAL)
  const wanted = { id: String(id), with: standBy === null ? undefined : String(standBy) }
  return change(client, 'members.replace', wanted, options)
}

/**
 * Transfers leadership to `to`, or without it to the most up-to-date voter. Resolves when the
 * transfer has begun.
 */
export async function transferLeadership(
  client: AdminClient,
  to: MemberReference | null = null,
  options: CallOptions = {},
): Promise<Partial<ChangeResult>> {
  checkFields('transferLeadership', options, CALL)
  return change(client, 'leader.transfer', to === null ? {} : { to: String(to) }, options)
}

/**
 * Makes the connected node leave the cluster, stop, and erase the cluster's secret with its log and
 * snapshots. By default a client moves to the leader,
 * so the leader would leave. To choose another node, connect to it with
 * `followLeader: false`.
 */
export async function leaveCluster(
  client: AdminClient,
  options: CallOptions = {},
): Promise<unknown> {
  checkFields('leaveCluster', options, CALL)
  return callAdmin(client, 'leave', {}, options)
}

/** Returns the cluster settings that are in effect. */
export async function getConfig(
  client: AdminClient,
  options: CallOptions = {},
): Promise<ClusterConfig> {
  checkFields('getConfig', options, CALL)
  return callAdmin(client, 'config.get', {}, options)
}

/**
 * Changes cluster settings, given by name or by flag: `{ maxVoters: 7 }` or
 * `{ 'replace-after': '10m' }`. Other settings keep their values.
 */
export async function setConfig(
  client: AdminClient,
  settings: Readonly<Record<string, SettingValue>>,
  options: ChangeOptions = {},
): Promise<ChangeResult> {
  checkFields('setConfig', options, CHANGE)
  return change(client, 'config.set', { settings }, options)
}

function change<Name extends OperationName>(
  client: AdminClient,
  operation: Name,
  wanted: ArgumentsOf<Name>,
  { dryRun, ifConfig, loseData, revoke, graceMs, ...options }: RemovalOptions,
): Promise<ChangeResult> {
  const args = {
    ...wanted,
    dryRun: dryRun || undefined,
    ifConfig,
    loseData: loseData || undefined,
    revoke: revoke || undefined,
    graceMs,
  }
  return callAdmin(client, operation, args, options) as Promise<ChangeResult>
}

/**
 * Rotates the cluster's secret, and with it every token. Old credentials stay valid for `graceMs`,
 * 10 minutes by default. `revoke` shuts out clients that know the old secret: no client is told the
 * new one, and `graceMs` defaults to 0.
 */
export async function rotateTokens(
  client: AdminClient,
  options: CallOptions & {
    readonly revoke?: boolean | undefined
    readonly graceMs?: number | undefined
  } = {},
): Promise<void> {
  checkFields('rotateTokens', options, ROTATE)
  const { revoke = false, graceMs } = options
  await callAdmin(client, 'token.rotate', { revoke, graceMs }, options)
}

/**
 * Creates the invitation key that a new node needs to join a cluster that `start` has created, or
 * whose secret was rotated. The invitation is valid for `validMs`, one day by default. While the
 * topic alone is enough, the result's `key` is null, and `once` and `validMs` fail with
 * `bad-request`.
 */
export async function makeInvitation(
  client: AdminClient,
  options: CallOptions & {
    readonly once?: boolean | undefined
    readonly validMs?: number | undefined
  } = {},
): Promise<{ readonly clusterId: string | null; readonly key: string | null }> {
  checkFields('makeInvitation', options, INVITE)
  const { once = false, validMs } = options
  return callAdmin(client, 'invite', { once, validMs }, options)
}
