/** Reads the TTL of a cache entry as Keyv and unstorage mean it. */

import type { PutAttributes } from '../protocol/kv/transaction.ts'
import { KEY_TTL_MS_MAX } from '../protocol/protocol.ts'

/** A TTL of 0 never expires, and a negative one expires at once. */
export function expiryOf(wantedMs?: number): Pick<PutAttributes, 'ttlMs'> {
  if (!wantedMs || !(wantedMs <= KEY_TTL_MS_MAX)) return {}
  return { ttlMs: Math.max(1, Math.ceil(wantedMs)) }
}
