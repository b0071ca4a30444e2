/** The writes with which a node gives the functions new keys (functions/in-node/rekeying.ts). */

import { callAdmin } from '../client/admin/call.ts'
import type { Client } from '../client/client.ts'
import { FUNCTIONS_PREFIX } from '../protocol/app-storage.ts'
import { decodeRecordText, openWithAny, sealRecord } from './store/record.ts'
import { functionKeys } from './store/versions.ts'
import { isFunctionUser, usersOf } from './workerd/account.ts'

/** Matches the keys of `keyOf`, `keyOfPending` and `keyOfVersion`, without their prefix. */
const RECORD_KEY = /^([^/]+)(?:\/pending|\/versions\/\d+)?$/

/**
 * Signs and encrypts with `adminToken` each record that one of the `trusted` tokens opens. Rejects
 * once `isCurrent` says that this token was rotated too.
 */
export async function signAgain(
  client: Client,
  trusted: readonly string[],
  adminToken: string,
  isCurrent: () => boolean,
): Promise<void> {
  const earlier = trusted.filter((token) => token !== adminToken)
  // A deploy that began before the rotation may add a record, so the last pass must find none.
  for (let isDone = false; !isDone;) {
    isDone = true
    for await (const key of functionKeys(client)) {
      const [, name] = RECORD_KEY.exec(key.slice(FUNCTIONS_PREFIX.length)) ?? []
      if (name === undefined) continue
      const item = await client.getItem(key)
      if (!isCurrent()) throw new Error('the secret was rotated again')
      const record = item && openWithAny(name, decodeRecordText(item.value), earlier)
      if (item === null || record === null) continue
      await client.cas(key, { revision: item.revision }, sealRecord(record, adminToken))
      isDone = false
    }
  }
}

/**
 * Gives each function's user a new token, which ends the S3 keys that a removed member's disk
 * reveals. Running workerd instances keep working, because they use the keys of `loopbackKeysOf`.
 */
export async function replaceUserTokens(client: Client): Promise<void> {
  for (const { name, isRevoked } of (await usersOf(client)).filter(isFunctionUser)) {
    if (!isRevoked) await callAdmin(client, 'users.token', { name })
  }
}
