/**
 * Decides which keys are user data. `undo` restores only these, and only changes to them cause a
 * scheduled restore point.
 */

import type { Client } from '../client/client.ts'
import { FUNCTIONS_PREFIX } from '../protocol/app-storage.ts'
import { LOGINS_PREFIX } from '../protocol/logins.ts'
import { isSharedLease, type KvItem } from '../protocol/protocol.ts'

/**
 * Whether the key is user data. A key that is attached to a client's lease, such as a lock, is not,
 * because it ends with that client. A key with a TTL is.
 */
export function isLasting({ lease }: KvItem): boolean {
  return lease === 0 || isSharedLease(lease)
}

/**
 * The keys under these prefixes record which jobs have run. Restoring them would run jobs again.
 */
export const JOB_PREFIXES = ['once/', 'schedule/']

const UNCOUNTED = [...JOB_PREFIXES, LOGINS_PREFIX]

export function keyText(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1')
}

/**
 * Returns a string that changes whenever a user's key does. A write raises the highest revision,
 * and a delete without a write lowers the count.
 */
export async function keysFingerprint(client: Client): Promise<string> {
  let count = 0
  let revision = 0
  for await (const item of client.listBytes('', { keysOnly: true })) {
    const key = keyText(item.key)
    if (!isLasting(item) || UNCOUNTED.some((prefix) => key.startsWith(prefix))) continue
    count++
    revision = Math.max(revision, item.revision)
  }
  return count === 0 ? '' : `${count} ${revision}`
}

/**
 * Whether an undo of the keys under `prefix` leaves this key alone. It does so for the keys of jobs
 * and apps, unless `prefix` lies within theirs.
 */
export function isSpared(key: Uint8Array, prefix: string): boolean {
  return [...JOB_PREFIXES, FUNCTIONS_PREFIX].some(
    (one) => !prefix.startsWith(one) && keyText(key).startsWith(one),
  )
}

/**
 * Matches the keys that `deploy` and the hosts write for an app, without the prefix that they all
 * share, which is the key of the app's record.
 */
export const APP_KEY_END =
  /^(\/(pending|started|trial|failed|place|missed|versions\/\d+|blobs\/[\da-f]{64}\/\d+))?$/
export const SEALED = /^[\da-f]{64}\n\{/

/**
 * Returns a test of whether raft-p2p has written a key for an app or a login. Give it the keys in
 * order: a user's key may have the same form, so only an app's signed record shows whose they are.
 */
export function appKeyTest(): (item: Pick<KvItem, 'key' | 'value'>) => boolean {
  const records = new Set<string>()
  return ({ key, value }) => {
    const text = keyText(key)
    if (text.startsWith(LOGINS_PREFIX)) return true
    const record = text.split('/', 2).join('/')
    if (!text.startsWith(FUNCTIONS_PREFIX) || !APP_KEY_END.test(text.slice(record.length)))
      return false
    if (SEALED.test(keyText(value.subarray(0, 100)))) records.add(record)
    return records.has(record)
  }
}
