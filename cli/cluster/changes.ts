/**
 * Commands that change the cluster: its members, its leader, and the settings that all nodes share.
 */

import { addHint, CommandError, EXIT, UsageError } from '../../base/command-error.ts'
import {
  advice,
  locally,
  onCluster,
  onMachine,
  onMember,
  type Text,
} from '../../base/pure/advice.ts'
import { sizeText } from '../../base/pure/amounts.ts'
import { retentionWarning } from '../../base/retention.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { callAdmin, dryRun } from '../../client/admin/call.ts'
import { type ChangeOptions, getConfig, transferLeadership } from '../../client/admin/members.ts'
import type { ChangeResult, Loss } from '../../client/client.ts'
import { pick } from '../../node/members/membership.ts'
import { hasChosenMaxState } from '../../node/state/state-limits.ts'
import { flagOf, REPLICATED_SETTINGS } from '../../options/config.ts'
import { SETTING_FLAGS, settingOf } from '../../options/settings.ts'
import { linesOf } from '../../protocol/admin/plans.ts'
import { jsonLine } from '../keys/keys.ts'
import type { Action, ShellClient, View } from '../output/types.ts'
import { printLeader } from './status.ts'
import { leaderName } from './status-screen.ts'

const POLL_MS = 50

export type MemberOperationName = 'add' | 'remove' | 'promote' | 'replace' | 'away'

export interface MemberChange {
  readonly operation: MemberOperationName
  readonly id: string
  /** For `replace`: the stand-by that becomes a voter. Null lets the leader choose one. */
  readonly standBy: string | null
  /** For `remove` and `replace`: whether to revoke the secret even if the topic alone admits. */
  readonly revoke?: boolean
  /** How long revoked tokens may still read and write. */
  readonly graceMs?: number | undefined
  /** For `away`: whether to remove the mark that the member is often away. */
  readonly off?: boolean
  /** For `remove` and `replace`: whether to go on if the member has the last copy of an object. */
  readonly loseData: boolean
}

type MembersArguments = { readonly change: MemberChange; readonly options: ChangeOptions }

export const changeMembers: Action<MembersArguments> = async (client, given, view) =>
  (await makeMemberChange(client, given, view)).code

export async function makeMemberChange(
  client: ShellClient,
  { change, options }: MembersArguments,
  view: View,
): Promise<{ readonly code: number; readonly result: ChangeResult }> {
  const { operation } = change
  const name = `members.${operation}` as const
  const call = { signal: view.signal }
  const args = {
    id: change.id,
    with: change.standBy ?? undefined,
    revoke: change.revoke || undefined,
    graceMs: change.graceMs,
    off: change.off || undefined,
    ifConfig: options.ifConfig,
    loseData: change.loseData || undefined,
  }
  const isForGood = operation === 'remove' || operation === 'replace'
  const isMarking = operation === 'away' && !change.off
  if (options.dryRun || isForGood || (isMarking && view.confirm !== null)) {
    const plan = await withHint(dryRun(client, name, args, call), 'members')
    if (options.dryRun || view.confirm === null) {
      // A script that removes a member is warned only of lost copies of files, because the other
      // effects are what it asked for. A dry run in text lists all losses.
      const told = plan.losses.filter(
        ({ kind }) => kind === 'copies' || (options.dryRun && !view.json),
      )
      for (const line of told.map(withAdvice)) view.remark(line)
      if (options.dryRun) return { code: await printChange(plan, view), result: plan }
    } else if (plan.losses.length > 0) {
      await requireConsent(view, isForGood ? 'removal' : 'mark', [
        ...plan.changes,
        ...plan.losses.map(withAdvice),
      ])
      // The change must fail if the configuration is no longer the one that the user has seen.
      args.ifConfig = plan.configIndex
    }
  }
  const result = await withHint(callAdmin(client, name, args, call), 'members')
  const code = await printMemberChange(result, view)
  if (isMarking && !view.json)
    view.remark(
      advice`If it holds files, leave it on until \`${onCluster('status')}\` shows no missing copies.`,
    )
  return { code, result }
}

function withAdvice({ kind, text }: Loss): Text {
  if (kind === 'copies')
    return advice`${text} \`${onCluster('layout drain')}\` moves them before a removal.`
  if (kind === 'member')
    return advice`${text} It can return only as a new member: ${locally('rejoin')}`
  return text
}

async function requireConsent(view: View, subject: string, lines: readonly Text[]): Promise<void> {
  if (await view.confirm?.(lines)) return
  throw new CommandError(
    'not-confirmed',
    `the ${subject} was not confirmed, so nothing was changed`,
  )
}

async function printMemberChange(result: ChangeResult, view: View): Promise<number> {
  const code = await printChange(result, view)
  if (result.revoked === undefined || view.json) return code
  view.remark(
    result.revoked
      ? advice`The secret is revoked, and with it the role tokens and open invitations. \`${onCluster('token')}\` prints the new tokens, and new machines need an invitation from a member: ${onMember('invite')}`
      : advice`The topic on that machine still gives full access. To end that, and with it all role tokens: ${onCluster('token rotate --revoke')}`,
  )
  return code
}

type TransferArguments = { readonly to: string | null; readonly timeoutMs: number }

/**
 * Hands leadership to the voter `to`, or to the voter with the longest log. Waits until a member
 * other than the old leader leads, and prints it. It fails if that is not `to`.
 */
export const transferLeader: Action<TransferArguments> = async (client, given, view) => {
  const { to, timeoutMs } = given
  const { signal } = view
  const before = await client.status({ signal })
  const begun = await withHint(transferLeadership(client, to, { signal }), 'leader')
  // An empty list of changes means that the requested member is already the leader.
  if (begun.changes?.length === 0) return printLeader(before, view)
  const endMs = performance.now() + timeoutMs
  for (;;) {
    const now = await client.status({ signal })
    // A new term is not enough: the old leader may have won it.
    const hasMoved = now.leaderId !== null && now.leaderId !== before.leaderId
    if (now.term > before.term && hasMoved) {
      const wanted =
        to &&
        pick(
          now.members.map((one) => ({ ...one, nodeKey: one.nodeId })),
          to,
        )
      if (!wanted || typeof wanted === 'string' || wanted.memberId === now.leaderId)
        return printLeader(now, view)
      throw new CommandError(
        'not-transferred',
        `${wanted.name} was to lead, but ${leaderName(now)} has won the election, and leads`,
        'Run the command again',
      )
    }
    if (performance.now() > endMs) {
      if (now.leaderId === null) {
        throw new CommandError(
          'no-leader',
          advice`the leader stepped down, and no voter took over. Check that a majority of the voters is up: ${onCluster('status')}`,
        )
      }
      throw new CommandError(
        'timeout',
        `leadership did not move in time: ${leaderName(now)} still leads`,
        advice`The member must be a voter that is alive and has caught up: ${onCluster('members')}`,
      )
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}

/** A replicated setting. `flag` is the name of the corresponding flag of `join`. */
type Setting = { readonly name: string; readonly flag: string }

/** Prints one setting, or all of them if `setting` is null. */
export const showSettings: Action<Setting | null> = async (client, setting, view) => {
  const config = await withHint(getConfig(client, { signal: view.signal }), 'settings')
  const isAuto = 'maxStateBytes' in config.settings && !hasChosenMaxState(config.settings)
  if (setting === null) {
    const lines = Object.entries(config.settings).map(([name, value]) => `${name} = ${value}`)
    const maxState = isAuto && !view.json ? await autoText(client) : config.settings.maxStateBytes
    const text = withFlagNames(lines, `${maxState}`).map((line) => `${line}\n`)
    await view.print(view.json ? jsonLine(config) : escapeControls(text.join(''), 'layout'))
    return EXIT.ok
  }
  const { name, flag } = setting
  const value = config.settings[name]
  if (value === undefined) {
    throw new CommandError(
      'not-found',
      advice`${flag} was never set; each node uses its own --${flag}. To set it for the cluster: ${onCluster(`config set ${flag}=VALUE`)}`,
    )
  }
  const { configIndex } = config
  await view.print(view.json ? jsonLine({ [name]: value, configIndex }) : `${value}\n`)
  // Scripts expect a number on stdout, so the automatic limit is explained on stderr.
  if (name === 'maxStateBytes' && isAuto && !view.json)
    view.remark(`max-state is ${escapeControls(await autoText(client))}`)
  return EXIT.ok
}

async function autoText(client: ShellClient): Promise<string> {
  const { state, members } = await client.status()
  if (!state) return 'auto'
  const voter = members.find(({ memberId }) => memberId === state.limitedBy)
  return `auto (room for ${sizeText(state.bytesMax)}${voter ? `, from the memory of ${voter.name}` : ''})`
}

/**
 * Turns lines such as `maxVoters = 5` into `max-voters = 5`. `max-state` is stored as two settings,
 * which become one line with the value `maxState`.
 */
function withFlagNames(lines: readonly string[], maxState: string): string[] {
  const renamed = lines.map((line) => {
    if (/^(maxStateBytes|isMaxStateChosen) = /.test(line)) return `max-state = ${maxState}`
    const name = REPLICATED_SETTINGS.find((one) => line.startsWith(`${one} = `))
    return name === undefined ? line : line.replace(name, flagOf(name))
  })
  return [...new Set(renamed)]
}

interface SettingsArguments {
  readonly settings: Readonly<Record<string, string>>
  readonly options: ChangeOptions
}

export const changeSettings: Action<SettingsArguments> = async (client, given, view) => {
  const { settings, options } = given
  const call = { signal: view.signal }
  const ofPoints = Object.entries(settings).filter(([name]) => /^restore-?points/i.test(name))
  const args = { settings, ifConfig: options.ifConfig }
  const isPlanned = options.dryRun || ofPoints.length > 0 || 'access' in settings
  const plan = isPlanned
    ? await withHint(dryRun(client, 'config.set', args, call), 'settings')
    : null
  for (const warning of ofPoints.flatMap(([, text]) => retentionWarning(text) ?? []))
    view.remark(warning)
  const lines = linesOf(plan?.losses ?? [])
  if (lines.length > 0 && !view.json) {
    // Ask only if stdout is a terminal too. A script that was started from a terminal and captures
    // the output must not block.
    if (options.dryRun || !view.isTerminal || view.confirm === null)
      await view.print(`${lines.join('\n')}\n`)
    else await requireConsent(view, 'setting', lines)
  }
  const result = {
    ...((options.dryRun && plan) ||
      (await withHint(callAdmin(client, 'config.set', args, call), 'settings'))),
    ...(ofPoints.length > 0 && { removedPoints: removedPoints(plan?.losses ?? []) }),
  }
  const changes = withFlagNames(result.changes, settings['max-state'] ?? '')
  await printChange(view.json ? result : { ...result, changes }, view)
  const late = Object.keys(settings).filter((name) => /^(heartbeat|election)(Ms)?$/.test(name))
  if (late.length > 0 && !view.json && !result.dryRun) {
    await view.print(`Each node takes ${late.join(' and ')} at its next start.\n`)
  }
  return EXIT.ok
}

/**
 * Returns the numbers of the restore points that the change removes, or null if the node does not
 * list them.
 */
function removedPoints(losses: readonly Loss[]): number[] | null {
  if (losses.some(({ kind, points }) => kind === 'points' && !points)) return null
  return losses.flatMap(({ points = [] }) => points).sort((a, b) => a - b)
}

async function printChange(result: ChangeResult, view: View): Promise<number> {
  const { changes, dryRun, voters, learners, configIndex } = result
  const counts = `${countOf(voters, 'voter')}, ${countOf(learners, 'stand-by')}`
  const end = dryRun
    ? `This would leave ${counts}. Nothing was changed; the configuration is ${configIndex}.`
    : `Now ${counts} (configuration ${configIndex})`
  const text = [...changes, end].map((line) => `${escapeControls(line)}\n`).join('')
  await view.print(view.json ? jsonLine(result) : text)
  return EXIT.ok
}

function countOf(ids: readonly number[], what: string): string {
  return `${ids.length} ${what}${ids.length === 1 ? '' : 's'}`
}

// --- refusals ------------------------------------------------------------------------------------

const HINTS: Readonly<Record<string, Text>> = {
  'not-found': advice`See the members with: ${onCluster('members')}`,
  'compare-failed': advice`Look at what has changed with: ${onCluster('members')}, then try again`,
  'bad-request': advice`See what would be done with --dry-run, and which members are alive with: ${onCluster('members')}`,
  unsafe: advice`See which members are alive and have caught up with: ${onCluster('members')}`,
  overloaded: 'Another change is under way: try again in a moment',
  unauthorised: advice`Use the admin token: ${onMachine('a member', 'token --role admin')}`,
}
const BAD_REQUEST_HINTS = {
  members: HINTS['bad-request'],
  settings: advice`See what is set now with: ${onCluster('config get')}`,
  // `leader transfer` and `leave` have no --dry-run.
  leader: advice`See which members vote and are alive with: ${onCluster('members')}`,
} as const

/** Adds what to try next to the error of a change that the cluster refuses. */
export async function withHint<T>(
  work: Promise<T>,
  subject: keyof typeof BAD_REQUEST_HINTS,
): Promise<T> {
  try {
    return await work
  } catch (error) {
    const { code } = error as { readonly code?: unknown }
    const hint = code === 'bad-request' ? BAD_REQUEST_HINTS[subject] : HINTS[String(code)]
    throw hint === undefined ? error : addHint(error as Error, hint)
  }
}

/** Parses `name=value ...`, or `name value` for a single setting. */
export function assignments(words: readonly string[]): Record<string, string> {
  const isPairs = words.every((word) => word.includes('='))
  const pairs = isPairs ? words.map((word) => word.split(/=(.*)/s).slice(0, 2)) : [words]
  const settings: Record<string, string> = {}
  for (const pair of pairs) {
    const [word, value] = pair
    if (word === undefined || value === undefined || pair.length !== 2) break
    const { flag } = settingOf(word)
    if (flag in settings) throw new UsageError(`${word} is given twice`)
    settings[flag] = value
  }
  if (Object.keys(settings).length > 0) return settings
  throw new UsageError(`config set takes name=value...; names are ${SETTING_FLAGS.join(', ')}`)
}
