/**
 * Parses the arguments of `status`, `members`, `leader` and `config`. The commands themselves are
 * in status.ts and changes.ts.
 */
import type { ChangeOptions } from '../../client/admin.ts'
import { SETTING_FLAGS, settingOf } from '../../options/settings.ts'
import {
  CommandError,
  failureOf,
  type Invocation,
  type Run,
  switchFlag,
  textFlag,
  UsageError,
} from '../command.ts'
import { OPERATOR, timeoutOf, withClient } from '../connect/with-client.ts'
import { wholeNumber } from '../output/words.ts'
import * as changes from './changes.ts'
import { withRevocation } from './revocation.ts'
import { showLeader, showMembers, showStatus } from './status.ts'

/** Client options for asking the named node itself, without following the leader. */
const HERE = { ...OPERATOR, followLeader: false }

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
    (client, view) => showStatus(client, view, isCheck),
    HERE,
  ).catch((error) => {
    if (failureOf(error).code !== 'timeout') throw error
    // Replace the default hint for a timeout: it suggests `status`, which is the command that has
    // just failed.
    const hint = "Ask another node, or run this on the node's machine: raft-p2p doctor"
    throw new CommandError('timeout', 'the node did not answer in time', hint)
  })
}

export const members: Run = async (invocation) => {
  const { args } = invocation
  if (args.length === 0 || args[0] === 'list') {
    if (args.length > 1) throw new UsageError('members list takes no arguments')
    return withClient(invocation, 'read', showMembers, HERE)
  }
  const named = changes.memberChangeOf(args, switchFlag(invocation, 'lose-data'))
  const standBy = textFlag(invocation, 'with')
  const revoke = switchFlag(invocation, 'revoke')
  if (standBy !== null && (named.operation !== 'replace' || named.standBy !== null)) {
    throw new UsageError(
      named.operation === 'replace'
        ? 'the stand-by is given twice: as an argument and by --with'
        : `--with is for members replace, not for members ${named.operation}`,
    )
  }
  if (revoke && named.operation !== 'remove') throw new UsageError('--revoke is for members remove')
  const change = { ...named, standBy: named.standBy ?? standBy, revoke }
  const options = changeOptionsOf(invocation)
  return withRevocation(invocation, (client, view) =>
    changes.changeMembers(client, { change, options }, view),
  )
}

export const leader: Run = async (invocation) => {
  const [action = 'show', to = null, ...more] = invocation.args
  if (action === 'show' && to === null) return withClient(invocation, 'read', showLeader, HERE)
  if (action !== 'transfer') {
    throw new UsageError(
      action === 'show'
        ? 'leader show takes no arguments'
        : `leader ${action} is unknown; use: leader transfer [<id>]`,
    )
  }
  if (more.length > 0) throw new UsageError('leader transfer takes one member')
  const timeoutMs = timeoutOf(invocation)
  return withClient(
    invocation,
    'admin',
    (client, view) => changes.transferLeader(client, { to, timeoutMs }, view),
    OPERATOR,
  )
}

export const config: Run = async (invocation) => {
  const [action = 'get', ...words] = invocation.args
  if (action === 'get') {
    const [word] = words
    if (words.length > 1) throw new UsageError('config get takes one name, or none for all')
    const setting = word === undefined ? null : settingOf(word)
    return withClient(
      invocation,
      'read',
      (client, view) => changes.showSettings(client, setting, view),
      OPERATOR,
    )
  }
  if (action !== 'set') {
    throw new UsageError(`config ${action} is unknown; use config get or config set`)
  }
  const change = { settings: assignments(words), options: changeOptionsOf(invocation) }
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

/** Parses `name=value ...`, or `name value` for a single setting. */
function assignments(words: readonly string[]): Record<string, string> {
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
