/**
 * Parses the arguments of `status`, `members`, `leader` and `config`. The commands themselves are
 * in status.ts and changes.ts.
 */
import { advice, onCluster, onMachine } from '../../base/pure/advice.ts'
import type { ChangeOptions } from '../../client/admin/members.ts'
import { isAway } from '../../client/locate/find-cluster.ts'
import { settingOf } from '../../options/settings.ts'
import {
  CommandError,
  failureOf,
  type Invocation,
  type Run,
  switchFlag,
  textFlag,
  UsageError,
  warn,
} from '../command.ts'
import { durationOf, OPERATOR, openClient, timeoutOf, withClient } from '../connect/with-client.ts'
import { wholeNumber } from '../output/words.ts'
import * as changes from './changes.ts'
import { withRevocation } from './revocation.ts'
import { showLeader, showMembers, showStatus } from './status.ts'

/** Client options for asking the named node itself, without following the leader. */
const HERE = { ...OPERATOR, followLeader: false }
/**
 * `status` connects as admin to fetch the last errors of apps. If that takes longer than this, it
 * prints the status without them.
 */
const ADMIN_MS = 2000

export const status: Run = async (invocation) => {
  const isCheck = switchFlag(invocation, 'check')
  if (isCheck && switchFlag(invocation, 'watch'))
    throw new UsageError('--check and --watch exclude each other')
  if (switchFlag(invocation, 'watch'))
    return (await import('./live-screen.ts')).watchStatus(invocation)
  if ((textFlag(invocation, 'interval') ?? textFlag(invocation, 'limit')) !== null) {
    throw new UsageError('--interval and --limit are for status --watch')
  }
  return withClient(
    invocation,
    'read',
    async (client, view, target) => {
      const code = await showStatus(client, view, isCheck, async (work) => {
        const admin = await openClient({ ...target, ...HERE, role: 'admin', timeoutMs: ADMIN_MS })
        return work(admin).finally(() => admin.close())
      })
      if (isAway(target) && view.isTerminal && !view.json)
        view.remark(
          advice`\nThese URLs are of the nodes' own networks. For addresses on this machine: ${onCluster('proxy')}`,
        )
      return code
    },
    HERE,
  ).catch((error) => {
    if (failureOf(error).code !== 'timeout') throw error
    // Replace the default hint for a timeout: it suggests `status`, which is the command that has
    // just failed.
    const hint = advice`Ask another node, or run this on the node's machine: ${onMachine('a member', 'doctor')}`
    throw new CommandError('timeout', 'the node did not answer in time', hint)
  })
}

export const listMembers: Run = (invocation) => withClient(invocation, 'read', showMembers, HERE)

export function changeMember(operation: changes.MemberOperationName): Run {
  return async (invocation) => {
    const [id = '', named] = invocation.args
    const standBy = textFlag(invocation, 'with')
    if (standBy !== null && named !== undefined)
      throw new UsageError('the stand-by is given twice: as an argument and by --with')
    const change = {
      operation,
      id,
      standBy: named ?? standBy,
      revoke: switchFlag(invocation, 'revoke'),
      graceMs: durationOf(invocation, 'grace'),
      off: switchFlag(invocation, 'off'),
      loseData: switchFlag(invocation, 'lose-data'),
    }
    const options = changeOptionsOf(invocation)
    const mayRevoke = operation === 'remove' || operation === 'replace'
    return withRevocation(invocation, mayRevoke, async (client, view) => {
      const { code, result } = await changes.makeMemberChange(client, { change, options }, view)
      // A node of 0.7.0 does not say whether it has revoked, and does so only for `remove`.
      const revoked = result.revoked ?? (operation === 'remove' && change.revoke)
      if (change.revoke && !revoked)
        warn(
          invocation.io,
          advice`the node is too old to revoke the secret with a replacement. Run: ${onCluster('token rotate --revoke')}`,
        )
      return { code, revoked }
    })
  }
}

export const leader: Run = (invocation) => withClient(invocation, 'read', showLeader, HERE)

export const transfer: Run = async (invocation) => {
  const [to = null] = invocation.args
  const timeoutMs = timeoutOf(invocation)
  return withClient(
    invocation,
    'admin',
    (client, view) => changes.transferLeader(client, { to, timeoutMs }, view),
    OPERATOR,
  )
}

export const getConfig: Run = async (invocation) => {
  const [word] = invocation.args
  const setting = word === undefined ? null : settingOf(word)
  return withClient(
    invocation,
    'read',
    (client, view) => changes.showSettings(client, setting, view),
    OPERATOR,
  )
}

export const setConfig: Run = async (invocation) => {
  const change = {
    settings: changes.assignments(invocation.args),
    options: changeOptionsOf(invocation),
  }
  return withClient(
    invocation,
    'admin',
    (client, view) => changes.changeSettings(client, change, view),
    OPERATOR,
  )
}

function changeOptionsOf(invocation: Invocation): ChangeOptions {
  const text = textFlag(invocation, 'if-config')
  return {
    dryRun: switchFlag(invocation, 'dry-run'),
    ifConfig: text === null ? undefined : wholeNumber(text, '--if-config'),
  }
}
