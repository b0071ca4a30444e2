/** Which keys are data: `undo` brings only these back, and only their changes cause a point. */

import type { Client } from '../client/client.ts'
import { FUNCTIONS_PREFIX } from '../protocol/app-storage.ts'
import { isSharedLease, type KvItem } from '../protocol/protocol.ts'

/** A key of a client's lease, such as a lock, ends with its owner. One with a TTL is data. */
export function isLasting({ lease }: KvItem): boolean {
  return lease === 0 || isSharedLease(lease)
}

/** These record which jobs have run, so bringing them back would run the jobs again. */
export const JOB_PREFIXES = ['once/', 'schedule/']

export function keyText(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1')
}

/** A write raises the highest revision, and a delete alone lowers the count. */
export async function keysFingerprint(client: Client): Promise<string> {
  let count = 0
  let revision = 0
  for await (const item of client.listBytes('', { keysOnly: true })) {
    const key = keyText(item.key)
    if (!isLasting(item) || JOB_PREFIXES.some((prefix) => key.startsWith(prefix))) continue
    count++
    revision = Math.max(revision, item.revision)
  }
  return count === 0 ? '' : `${count} ${revision}`
}

/**
 * An undo of keys leaves those of jobs and functions alone, unless its prefix lies within theirs.
 */
export function isSpared(key: Uint8Array, prefix: string): boolean {
  return [...JOB_PREFIXES, FUNCTIONS_PREFIX].some(
    (one) => !prefix.startsWith(one) && keyText(key).startsWith(one),
  )
}
