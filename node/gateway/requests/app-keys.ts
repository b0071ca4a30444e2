/**
 * If the setting `access` is `strict` (protocol/access-setting.ts), only administrators write the
 * keys in which apps are stored. Those of a volume may also be written with a narrow grant.
 */

import { advice, onMachine } from '../../../base/pure/advice.ts'
import { FUNCTIONS_PREFIX } from '../../../protocol/app-storage.ts'
import { compareBytes } from '../../../protocol/bytes.ts'
import {
  decodeEtcdRequest,
  type EtcdRequest,
  rangeOfSpan,
} from '../../../protocol/etcd/requests.ts'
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
import { guardedVolumeText, VOLUMES_PREFIX, volumeRangeOf } from '../../../protocol/volumes.ts'

const APP_KEYS = rangeOf(Buffer.from(FUNCTIONS_PREFIX))
const REFUSAL = errorBody(
  'unauthorised',
  advice`with strict access, a change of keys under functions/ needs the admin token: ${onMachine('a member', 'token --role admin')}`,
)

const VOLUME_KEYS = rangeOf(Buffer.from(VOLUMES_PREFIX))

/**
 * Returns an error if a well-formed operation can change a key of apps, or of one of the `volumes`,
 * and otherwise null. Both branches of a transaction count.
 */
export function refusalOfAppKeys(
  operation: Uint8Array,
  volumes: () => readonly string[],
): ErrorBody | null {
  const etcd = operation[0] === ETCD_CODE ? decodeEtcdRequest(operation) : null
  const own = etcd === null ? decodeOperation(operation) : null
  const touches = (keys: KeyRange): boolean =>
    own === null ? changesByEtcd(etcd as EtcdRequest, keys) : changes(own, keys)
  if (touches(APP_KEYS)) return REFUSAL
  const volume = touches(VOLUME_KEYS) && volumes().find((one) => touches(volumeRangeOf(one)))
  if (!volume) return null
  return errorBody('unauthorised', guardedVolumeText(volume))
}

function changes(request: Operation | KvQuery, keys: KeyRange): boolean {
  switch (request.type) {
    case 'put':
    case 'delete':
    case 'append':
    case 'increment':
      return isInRange(request.key, keys)
    case 'deleteRange':
      return overlaps(request, keys)
    case 'claim':
      return overlaps(rangeOf(request.queue), keys)
    case 'transaction':
      return [...request.do, ...request.else].some((one) => changes(one, keys))
    case 'grantLease':
    case 'keepLease':
    case 'revokeLease':
    case 'get':
    case 'ttl':
    case 'list':
    case 'range':
    case 'leases':
    case 'queues':
      return false
  }
}

function changesByEtcd(request: EtcdRequest, keys: KeyRange): boolean {
  if (request.type === 'put') return isInRange(request.key, keys)
  if (request.type === 'deleteRange') return overlaps(rangeOfSpan(request), keys)
  return (
    request.type === 'txn' &&
    [...request.success, ...request.failure].some((one) => changesByEtcd(one, keys))
  )
}

function overlaps({ from, to }: KeyRange, keys: KeyRange): boolean {
  return (
    isInRange(from, keys) ||
    (compareBytes(from, keys.from) < 0 && (to === null || compareBytes(keys.from, to) < 0))
  )
}
