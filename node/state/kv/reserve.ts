/** Decides which operations may use the reserve of a full state (../state-quota.ts). Pure. */

import { FUNCTIONS_PREFIX } from '../../../protocol/app-storage.ts'
import { startsWith } from '../../../protocol/bytes.ts'
import type { EtcdRequest } from '../../../protocol/etcd/requests.ts'
import type { Operation, TransactionStep } from '../../../protocol/protocol.ts'
import { volumeKeyOf, volumeKeysOf } from '../../../protocol/volumes.ts'
import type { Catalog } from '../catalog/catalog.ts'
import { decodeChange } from '../catalog/changes.ts'
import { isInstanceRecord, mayUseReserve } from '../catalog/public.ts'
import { unpackBytes } from '../sessions/kept-reply.ts'
import { RESERVE_SHARES } from '../state-limits.ts'
import { growthOf } from './costs.ts'
import { growthOfEtcd } from './etcd/costs.ts'
import type { Keyspace } from './keyspace.ts'

const { data, apps, upkeep, locks } = RESERVE_SHARES
/** A claim or a change of an app's record that adds more than this counts as data. */
const SMALL_BYTES_MAX = 2048
const APP_KEYS = unpackBytes(FUNCTIONS_PREFIX)
/**
 * The prefix of the keys under which the hosts of apps announce themselves and their instances, and
 * answer the commands `functions logs` and `d1`.
 */
const HOST_KEYS = unpackBytes('functions/.')

export function reserveShareOf(keyspace: Keyspace, step: Operation | TransactionStep): number {
  const growth = growthOf(keyspace, step)
  if (growth === 0) return locks
  switch (step.type) {
    case 'transaction':
      return Math.min(...[...step.do, ...step.else].map((one) => reserveShareOf(keyspace, one)))
    case 'grantLease':
    case 'claim':
      return growth <= SMALL_BYTES_MAX ? locks : data
    case 'put': {
      const { key, lease } = step
      if (lease && startsWith(key, HOST_KEYS)) return growth <= SMALL_BYTES_MAX ? locks : upkeep
      const ofVolume = volumeKeyOf(key)
      if (ofVolume && keyspace.items.find(unpackBytes(volumeKeysOf(ofVolume.name).base)).item) {
        if (ofVolume.role !== 'leased') return apps
        return lease && growth <= SMALL_BYTES_MAX ? locks : data
      }
      const isAppChange = startsWith(key, APP_KEYS) && keyspace.items.find(key).item !== null
      return isAppChange && growth <= SMALL_BYTES_MAX ? upkeep : data
    }
    default:
      return data
  }
}

/**
 * Like `reserveShareOf`, for an etcd request. The key of an etcd lock or election is recognised by
 * ending in the id of its lease.
 */
export function reserveShareOfEtcd(keyspace: Keyspace, request: EtcdRequest): number {
  const growth = growthOfEtcd(keyspace, request)
  if (growth === 0 || request.type === 'grant') return locks
  if (request.type === 'txn')
    return Math.min(
      ...[...request.success, ...request.failure].map((one) => reserveShareOfEtcd(keyspace, one)),
    )
  if (request.type !== 'put' || request.lease === 0n || growth > SMALL_BYTES_MAX) return data
  const end = unpackBytes(`/${request.lease.toString(16)}`)
  return startsWith(request.key.subarray(-end.length), end) ? locks : data
}

export function reserveShareOfChange(catalog: Catalog, operation: Uint8Array): number {
  const change = decodeChange(operation)?.head
  switch (change?.type) {
    // These changes may use the reserve, because they serve apps and restore points. That holds for
    // `beginBlob` too: while the state is full, a node begins no blob for a user's file
    // (objects/admission.ts).
    case 'beginBlob':
    case 'storePoint':
    case 'storeSegment':
    case 'shareSegments':
      return upkeep
    default:
      if (change === undefined || !('key' in change) || !mayUseReserve(catalog, change)) return data
      return isInstanceRecord(change) ? upkeep : apps
  }
}
