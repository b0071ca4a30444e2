/**
 * The steps after a revocation. A member's disk reveals the S3 keys of all named users. The nodes
 * replace those of apps and the derived ones of administrators when the secret is rotated. The
 * operator decides whether to replace those of other users.
 */

import { advice, messageIn, onCluster } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import { isFunctionUser, usersOf } from '../../functions/workerd/account.ts'
import type { UserInfo } from '../../protocol/users.ts'
import {
  CommandError,
  failureOf,
  type Invocation,
  markDone,
  report,
  switchFlag,
  UsageError,
  warn,
} from '../command.ts'
import { OPERATOR, withClient } from '../connect/with-client.ts'
import type { View } from '../output/types.ts'

/**
 * These commands do not follow the leader. A client that moves to the leader waits only a second
 * for a pending answer, and a rotation may take longer.
 */
const STAYING = { ...OPERATOR, followLeader: false }
const REMEDY = advice`Give each a new token, and with it new S3 keys: ${onCluster('user token NAME')}`

/**
 * Runs `change`. If that has revoked the secret, it then names the users whose keys are exposed.
 * With `--replace-keys`, it gives each of them a new token.
 */
export async function withRevocation(
  invocation: Invocation,
  mayRevoke: boolean,
  change: (client: Client, view: View) => Promise<{ code: number; revoked: boolean }>,
): Promise<number> {
  const [revokes, replaces] = ['revoke', 'replace-keys'].map((flag) => switchFlag(invocation, flag))
  if (replaces && !revokes) throw new UsageError('--replace-keys needs --revoke')
  // The users are listed first, because the revocation ends this connection.
  const both = async (client: Client, view: View) => ({
    users: mayRevoke ? await exposedUsers(client) : [],
    ...(await change(client, view)),
  })
  const { users, code, revoked } = await withClient(invocation, 'admin', both, STAYING)
  const names = users.filter((user) => replaces || !user.rotatesS3Keys).map(({ name }) => name)
  const renewed = users.map(({ name }) => name).filter((name) => !names.includes(name))
  if (revoked && renewed.length > 0)
    warn(
      invocation.io,
      advice`the S3 keys of these administrators end too: ${escapeControls(renewed.join(', '))}. If one uses S3, get the new keys with: ${onCluster('bucket access BUCKET --user NAME')}`,
    )
  if (!revoked || names.length === 0) return code
  if (!replaces) warn(invocation.io, advice`${exposedText(names)}. ${REMEDY}`)
  else if (!switchFlag(invocation, 'dry-run')) await replaceKeys(invocation, names)
  return code
}

async function exposedUsers(client: Client): Promise<UserInfo[]> {
  const users = await usersOf(client).catch((error) => {
    // A custom state machine has no users.
    if (failureOf(error).code === 'unsupported') return []
    throw error
  })
  return users
    .filter((user) => user.hasToken || user.hasPassword)
    .filter((user) => !isFunctionUser(user))
}

function exposedText(names: readonly string[]): string {
  return `a member's disk reveals the S3 keys of these users, which stay valid: ${escapeControls(names.join(', '))}`
}

/** Each token is printed at once, because it is shown only once and the next request may fail. */
async function replaceKeys(invocation: Invocation, names: readonly string[]): Promise<void> {
  markDone(invocation, 'the secret is revoked')
  const left = [...names]
  const replace = async (client: Client, view: View): Promise<void> => {
    for (const name of names) {
      const made = await callAdmin(client, 'users.token', { name })
      report(invocation, made, [`The new token of ${escapeControls(name)}: ${made.token}`])
      left.shift()
    }
    if (!view.json)
      view.remark(
        advice`For their new S3 keys, repeat each \`${onCluster('bucket access')}\` with the arguments that it had.`,
      )
  }
  await withClient(invocation, 'admin', replace, STAYING).catch((error) => {
    const { code } = failureOf(error)
    throw new CommandError(
      code,
      advice`the secret is revoked, but ${exposedText(left)} (${messageIn(error)})`,
      advice`${REMEDY}, beside a running member`,
    )
  })
}
