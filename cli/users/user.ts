/**
 * `user`: lists and changes named users. A new token is printed with no other text on stdout, so
 * that a script can capture it.
 */

import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { checkName } from '../../functions/build/names.ts'
import { callerPrefixOf } from '../../protocol/access-setting.ts'
import { roamingTokenOf } from '../../protocol/secure/roaming-token.ts'
import { credentialsText, grantText } from '../../protocol/user-text.ts'
import { type GrantedKeys, ROOT_ROLE, type UserInfo } from '../../protocol/users.ts'
import {
  EXIT,
  type Invocation,
  markDone,
  type Run,
  report,
  switchFlag,
  UsageError,
} from '../command.ts'
import { mayRun, operationCommand } from '../connect/operation.ts'
import { contextCommandOf } from '../connect/shared-flags.ts'
import { OPERATOR, withClient } from '../connect/with-client.ts'
import type { Plan } from '../output/confirm.ts'
import { alignedLines } from '../output/tables.ts'

/**
 * Printed when an administrator loses its token. Such a user can fetch the admin token, as `deploy`
 * does, so a thief of the user's token may have fetched it too.
 */
const AFTER_ADMIN = advice`This user could read the admin token. If its own was stolen, also run: ${onCluster('token rotate --revoke')}`

export const list: Run = operationCommand(
  'users.list',
  () => ({}),
  ({ users }) => tableOf(users),
)
export const show: Run = (invocation) => perform('show', invocation)
export const add: Run = (invocation) => perform('add', invocation)
export const grant: Run = (invocation) => perform('grant', invocation)
export const revoke: Run = (invocation) => perform('revoke', invocation)
export const token: Run = (invocation) => perform('token', invocation)
export const remove: Run = (invocation) => perform('remove', invocation)

/** Sends the request `users.<action>`, and prints the answer. */
async function perform(
  action: 'show' | 'add' | 'grant' | 'revoke' | 'token' | 'remove',
  invocation: Invocation,
): Promise<number> {
  const [name = ''] = invocation.args
  const read = grantsOf(action, invocation, 'read')
  const write = grantsOf(action, invocation, 'write')
  const hasGrants = read.length + write.length > 0
  if (action === 'grant' && !hasGrants)
    throw new UsageError(
      'user grant needs --read, --write, --read-range, --write-range, --read-bucket, --write-bucket or --call',
    )
  return withClient(
    invocation,
    'admin',
    async (client, view) => {
      const kind = tokenKindOf(invocation)
      const args = { name, ...(hasGrants && { read, write }), ...kind }
      let wasAdmin = false
      if (action === 'remove' || action === 'revoke' || action === 'token') {
        const user = await callAdmin(client, 'users.show', { name })
        wasAdmin = user.roles.includes(ROOT_ROLE) && !hasGrants
        if (
          !(await mayRun(
            invocation,
            client,
            [`users.${action}`, args],
            planOf(action, user, hasGrants),
          ))
        )
          return EXIT.ok
      }
      // Show the token in the hint only on a terminal, because a script's stderr may end up in a
      // log.
      const isShown = view.isTerminal && invocation.io.stderr.isTTY
      const mayHint =
        (action === 'add' || action === 'token') && !view.json && (isShown || kind.admin)
      // Prepare the hint before the request. An administrator who renews their own token is refused
      // afterwards.
      const contextCommand = mayHint ? await contextCommandOf(client) : null
      const result = await callAdmin(client, `users.${action}`, args)
      if (wasAdmin) view.remark(AFTER_ADMIN)
      if (action === 'remove')
        return report(invocation, result, [`The user ${name} is removed. Its keys stay.`])
      if ('token' in result) {
        if (view.isTerminal && !view.json) view.remark(`This token of ${name} is shown only once:`)
        report(invocation, result, [result.token])
        if (contextCommand && roamingTokenOf(result.token)) {
          const command = contextCommand(isShown ? result.token : null)
          view.remark(advice`On the other machine, run:\n  ${escapeControls(command)}`)
        }
        return EXIT.ok
      }
      if (action !== 'show') markDone(invocation, `the user ${name} is changed`)
      const info = 'grants' in result ? result : await callAdmin(client, 'users.show', { name })
      return report(invocation, info, tableOf([info]))
    },
    OPERATOR,
  )
}

/** Returns the request's `roaming` and `admin` fields. Without them a token keeps its kind. */
function tokenKindOf(invocation: Invocation): { roaming?: boolean; admin?: true } {
  const admin = switchFlag(invocation, 'admin')
  const roaming = admin || switchFlag(invocation, 'roaming')
  if (!roaming && !switchFlag(invocation, 'no-roaming')) return {}
  return { roaming, ...(admin && { admin }) }
}

function planOf(action: string, user: UserInfo, takesOnlyGrants: boolean): Plan {
  const what = tableOf([user])
  if (action !== 'token') return { what, isMinor: takesOnlyGrants }
  return { what, wasUnasked: true, isMinor: !user.hasToken && !user.hasPassword }
}

function grantsOf(action: string, { flags }: Invocation, access: 'read' | 'write'): GrantedKeys[] {
  const listOf = (flag: string) => (flags[flag] ?? []) as readonly string[]
  const prefixes = listOf(access)
  const ranges = listOf(`${access}-range`)
  const buckets = listOf(`${access}-bucket`)
  // An empty prefix, as from an unset shell variable, would grant all keys.
  if (prefixes.includes('') && action !== 'revoke')
    throw new UsageError(
      `--${access} takes a prefix, not ""`,
      `Grant all keys with: --${access}-range ..`,
    )
  const rangeOf = (text: string): GrantedKeys => {
    const [from = '', to] = text.split('..')
    if (to !== undefined && text.indexOf('..') === text.lastIndexOf('..'))
      return { from, to: to || null }
    throw new UsageError(
      `--${access}-range takes two keys with one ".." between them, not ${JSON.stringify(text)}`,
    )
  }
  const apps = access === 'read' ? ((flags.call as readonly string[] | undefined) ?? []) : []
  for (const app of apps) if (app !== '*') checkName(app)
  return [
    ...prefixes,
    ...apps.map(callerPrefixOf),
    ...ranges.map(rangeOf),
    ...buckets.map((bucket) => ({ bucket })),
  ]
}

function tableOf(users: readonly UserInfo[]): Text[] {
  if (users.length === 0)
    return [
      advice`There are no users. Add one with: ${onCluster('user add <name> --write <prefix>')}`,
    ]
  const rows = users.flatMap((one) => {
    const [first = 'none', ...more] = one.roles.includes(ROOT_ROLE)
      ? ['everything (role root)']
      : one.grants.map(grantText)
    return [[one.name, credentialsText(one), first], ...more.map((grant) => ['', '', grant])]
  })
  return alignedLines(['NAME', 'CREDENTIALS', 'GRANTS'], rows).map((line) =>
    escapeControls(line, 'layout'),
  )
}
