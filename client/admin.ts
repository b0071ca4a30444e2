/**
 * The privileged verbs with their types: changes of members, leader and replicated settings. Each needs the admin
 * token, goes to the connected node, which asks the leader, and is never sent twice by itself.
 */

import { checkOptions, FLAG, lenient, MS, NUMBER, type Rules } from '../base/options/check.ts'
import type { ChangeResult } from '../protocol/status.ts'
import type { CallOptions } from './connection/call.ts'
import { CALL } from './options/methods.ts'

/** A memberId, a member's name, or a unique prefix of its node key. */
export type MemberReference = number | string

export interface ChangeOptions extends CallOptions {
  /** Say what would be done, and do nothing. */
  readonly dryRun?: boolean | undefined
  /** Only if the configuration still is the one at this log index; else `compare-failed`. */
  readonly ifConfig?: number | undefined
}

export type SettingValue = number | string | boolean

export interface ClusterConfig {
  /** Log index of the configuration, for `ifConfig`. */
  readonly configIndex: number
  /** By name, such as `maxVoters`. Durations are in milliseconds, sizes in bytes. */
  readonly settings: Readonly<Record<string, SettingValue>>
}

/** A `Client` with the admin role: `connect(url, { topic, role: 'admin' })`, or the token of `raft-p2p token --role admin`. */
interface AdminClient {
  /** As `Client.admin`. */
  admin(name: string, args?: unknown, options?: CallOptions): Promise<unknown>
}

const CHANGE: Rules<ChangeOptions> = { dryRun: FLAG, ifConfig: lenient(NUMBER), ...CALL }
const REMOVE: Rules<Parameters<typeof removeMember>[2] & object> = { revoke: FLAG, ...CHANGE }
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

/** Without the other options, which `Client.admin` would warn of. */
function callOf({ signal, timeoutMs }: CallOptions): CallOptions {
  return { ...(signal && { signal }), ...(timeoutMs !== undefined && { timeoutMs }) }
}

/** `id` names an applicant by its key or name: it enters as a learner. */
export async function addMember(
  client: AdminClient,
  id: MemberReference,
  options: ChangeOptions = {},
): Promise<ChangeResult> {
  checkOptions('addMember', options, CHANGE)
  return change(client, 'members.add', { id: String(id) }, options)
}

/**
 * The member leaves for good; its node stops. `revoke`: the secret of the cluster is renewed, so that nothing of what that machine
 * knows opens the cluster any more. Needs the admin role.
 */
export async function removeMember(
  client: AdminClient,
  id: MemberReference,
  options: ChangeOptions & { readonly revoke?: boolean | undefined } = {},
): Promise<ChangeResult> {
  checkOptions('removeMember', options, REMOVE)
  const wanted = { id: String(id), revoke: options.revoke || undefined }
  return change(client, 'members.remove', wanted, options)
}

/** A learner that has caught up becomes a voter. */
export async function promoteMember(
  client: AdminClient,
  id: MemberReference,
  options: ChangeOptions = {},
): Promise<ChangeResult> {
  checkOptions('promoteMember', options, CHANGE)
  return change(client, 'members.promote', { id: String(id) }, options)
}

/** `standBy` votes in place of `id`, which leaves for good; without it the leader chooses one. One step. */
export async function replaceMember(
  client: AdminClient,
  id: MemberReference,
  standBy: MemberReference | null,
  options: ChangeOptions = {},
): Promise<ChangeResult> {
  checkOptions('replaceMember', options, CHANGE)
  const wanted = { id: String(id), with: standBy === null ? undefined : String(standBy) }
  return change(client, 'members.replace', wanted, options)
}

/** Resolves when the transfer has begun; without `to` it goes to the voter that is furthest. */
export async function transferLeadership(
  client: AdminClient,
  to: MemberReference | null = null,
  options: CallOptions = {},
): Promise<Partial<ChangeResult>> {
  checkOptions('transferLeadership', options, CALL)
  return change(client, 'leader.transfer', to === null ? {} : { to: String(to) }, options)
}

/**
 * The connected node leaves the cluster and then stops. A client moves to the leader, and then the leader would leave. To name
 * another node, connect to it with `followLeader: false`.
 */
export async function leaveCluster(
  client: AdminClient,
  options: CallOptions = {},
): Promise<unknown> {
  checkOptions('leaveCluster', options, CALL)
  return client.admin('leave', {}, callOf(options))
}

/** The cluster settings that are in effect. */
export async function getConfig(
  client: AdminClient,
  options: CallOptions = {},
): Promise<ClusterConfig> {
  checkOptions('getConfig', options, CALL)
  return (await client.admin('config.get', {}, callOf(options))) as ClusterConfig
}

/** By name or by flag: `{ maxVoters: 7 }` or `{ 'replace-after': '10m' }`. What is not named stays. */
export async function setConfig(
  client: AdminClient,
  settings: Readonly<Record<string, SettingValue>>,
  options: ChangeOptions = {},
): Promise<ChangeResult> {
  checkOptions('setConfig', options, CHANGE)
  return change(client, 'config.set', { settings }, options)
}

async function change(
  client: AdminClient,
  verb: string,
  wanted: Readonly<Record<string, unknown>>,
  { dryRun, ifConfig, ...options }: ChangeOptions,
): Promise<ChangeResult> {
  const args = { ...wanted, dryRun: dryRun || undefined, ifConfig }
  return (await client.admin(verb, args, callOf(options))) as ChangeResult
}

/** Renews the secret of the cluster, and with it every token. Clients may go on with what they have for `graceMs`, default 10 minutes. */
export async function rotateTokens(
  client: AdminClient,
  options: CallOptions & {
    /** To shut out a client that knows the old secret: no client is told the new one, and `graceMs` is 0 unless it is given. */
    readonly revoke?: boolean | undefined
    readonly graceMs?: number | undefined
  } = {},
): Promise<void> {
  checkOptions('rotateTokens', options, ROTATE)
  const { revoke = false, graceMs } = options
  await client.admin('token.rotate', { revoke, graceMs }, callOf(options))
}

/**
 * What a new node shows to enter a cluster that has renewed its secret; null while the topic alone lets it in. Valid for a day unless
 * `validMs` says otherwise.
 */
export async function makeInvitation(
  client: AdminClient,
  options: CallOptions & {
    readonly once?: boolean | undefined
    readonly validMs?: number | undefined
  } = {},
): Promise<{ readonly clusterId: string | null; readonly key: string | null }> {
  checkOptions('makeInvitation', options, INVITE)
  const { once = false, validMs } = options
  return (await client.admin('invite', { once, validMs }, callOf(options))) as {
    clusterId: string | null
    key: string | null
  }
}
