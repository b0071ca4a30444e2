/**
 * Guards the product's own keys (protocol/own-keys.ts). Only administrators write those of apps.
 * Those of a volume may also be written with a grant that names the volume, and the keys that hold
 * its data change only through its primary.
 */

import { advice, onMachine } from '../../../base/pure/advice.ts'
import {
  decodeEtcdRequest,
  type EtcdRequest,
  rangeOfSpan,
} from '../../../protocol/etcd/requests.ts'
import { keyAfter } from '../../../protocol/kv/keys.ts'
import { APP_KEYS, isWide, overlaps, VOLUME_KEYS } from '../../../protocol/own-keys.ts'
import {
  decodeOperation,
  type ErrorBody,
  ETCD_CODE,
  errorBody,
  isInRange,
  type KeyRange,
  type KvQuery,
  type Operation,
  rangeOf,
} from '../../../protocol/protocol.ts'
import {
  guardedVolumeText,
  ownKeysText,
  volumeKeysOf,
  volumePrefixOf,
  volumeRangeOf,
} from '../../../protocol/volumes.ts'

const REFUSAL = errorBody(
  'unauthorised',
  advice`the keys under functions/ hold the apps, so a change needs the admin token: ${onMachine('a member', 'token --role admin')}`,
)
const TOO_WIDE = errorBody(
  'unsupported',
  'this range includes the keys of apps or volumes, which it can skip only when all members run this version. Finish the upgrade, or delete a narrower range',
)

export interface OwnKeys {
  readonly volumes: () => readonly string[]
  /** Whether the state machine skips these keys in a wide range (OWN_KEYS_LEVEL). */
  readonly skipsOwnKeys: () => boolean
}

interface KeyGuard {
  readonly ownKeys: OwnKeys
  /** Whether the caller is kept from the keys of apps, and from those of volumes. */
  readonly guardsApps: boolean
  readonly guardsVolumes: () => boolean
}

/**
 * Returns an error if a well-formed operation can change a guarded key, and otherwise null. Both
 * branches of a transaction count.
 */
export function refusalOfGuardedKeys(operation: Uint8Array, guard: KeyGuard): ErrorBody | null {
  const etcd = operation[0] === ETCD_CODE ? decodeEtcdRequest(operation) : null
  const own = etcd === null ? decodeOperation(operation) : null
  const writes = own === null ? writesOfEtcd(etcd as EtcdRequest) : writesOf(own)
  const ofApps = refusalIn(APP_KEYS, writes, guard, () => (guard.guardsApps ? REFUSAL : null))
  if (ofApps !== null || !writes.some((one) => touches(one, VOLUME_KEYS))) return ofApps
  for (const name of guard.ownKeys.volumes()) {
    const refusal = refusalIn(volumeRangeOf(name), writes, guard, (inside) => {
      if (guard.guardsVolumes()) return errorBody('unauthorised', guardedVolumeText(name))
      const { base, primary, step } = volumeKeysOf(name)
      // A primary makes each of its transactions conditional on its key (volumes/term.ts).
      if (own?.type === 'transaction' && own.if.some(({ key }) => Buffer.from(primary).equals(key)))
        return null
      const prefix = volumePrefixOf(name)
      const logs = ['log/', 'log-'].map((start) => rangeOf(Buffer.from(prefix + start)))
      const keys = [base, primary, step].map((key) => Buffer.from(key))
      const data = [...logs, ...keys.map((from) => ({ from, to: keyAfter(from) }))]
      const isData = inside.some((one) => data.some((range) => touches(one, range)))
      return isData ? errorBody('bad-request', ownKeysText(name)) : null
    })
    if (refusal !== null) return refusal
  }
  return null
}

/** The key that a step writes, the range that it deletes, or the queue in which it claims a key. */
type Write =
  { readonly key: Uint8Array } | { readonly deleted: KeyRange } | { readonly queue: KeyRange }

function touches(write: Write, keys: KeyRange): boolean {
  if ('key' in write) return isInRange(write.key, keys)
  return overlaps('deleted' in write ? write.deleted : write.queue, keys)
}

/** `judge` gets the writes that take effect in the area, if there are any. */
function refusalIn(
  area: KeyRange,
  writes: readonly Write[],
  guard: KeyGuard,
  judge: (inside: readonly Write[]) => ErrorBody | null,
): ErrorBody | null {
  const all = writes.filter((one) => touches(one, area))
  if (all.length === 0) return null
  const inside = all.filter((one) => !('deleted' in one && isWide(one.deleted, area)))
  if (inside.length < all.length && !guard.ownKeys.skipsOwnKeys()) return TOO_WIDE
  return inside.length === 0 ? null : judge(inside)
}

function writesOf(request: Operation | KvQuery): Write[] {
  switch (request.type) {
    case 'put':
    case 'delete':
    case 'append':
    case 'increment':
      return [request]
    case 'deleteRange':
      return [{ deleted: request }]
    case 'claim':
      return [{ queue: rangeOf(request.queue) }]
    case 'transaction':
      return [...request.do, ...request.else].flatMap(writesOf)
    case 'grantLease':
    case 'keepLease':
    case 'revokeLease':
    case 'get':
    case 'ttl':
    case 'list':
    case 'range':
    case 'leases':
    case 'queues':
      return []
  }
}

function writesOfEtcd(request: EtcdRequest): Write[] {
  if (request.type === 'put') return [request]
  if (request.type === 'deleteRange') return [{ deleted: rangeOfSpan(request) }]
  return request.type === 'txn'
    ? [...request.success, ...request.failure].flatMap(writesOfEtcd)
    : []
}
