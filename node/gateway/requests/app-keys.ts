/**
 * If the setting `access` is `strict` (protocol/access-setting.ts), only administrators write the
 * keys in which apps are stored.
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

const APP_KEYS = rangeOf(Buffer.from(FUNCTIONS_PREFIX))
const REFUSAL = errorBody(
  'unauthorised',
  advice`with strict access, a change of keys under functions/ needs the admin token: ${onMachine('a member', 'token --role admin')}`,
)

/**
 * Returns an error if a well-formed operation can change a key of apps, and otherwise null. Both
 * branches of a transaction count.
 */
export function refusalOfAppKeys(operation: Uint8Array): ErrorBody | null {
  const isRefused =
    operation[0] === ETCD_CODE
      ? changesByEtcd(decodeEtcdRequest(operation))
      : changes(decodeOperation(operation))
  return isRefused ? REFUSAL : null
}

function changes(request: Operation | KvQuery): boolean {
  switch (request.type) {
    case 'put':
    case 'delete':
    case 'append':
    case 'increment':
      return isInRange(request.key, APP_KEYS)
    case 'deleteRange':
      return overlaps(request)
    case 'claim':
      return overlaps(rangeOf(request.queue))
    case 'transaction':
      return request.do.some(changes) || request.else.some(changes)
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

function changesByEtcd(request: EtcdRequest): boolean {
  if (request.type === 'put') return isInRange(request.key, APP_KEYS)
  if (request.type === 'deleteRange') return overlaps(rangeOfSpan(request))
  return request.type === 'txn' && [...request.success, ...request.failure].some(changesByEtcd)
}

function overlaps({ from, to }: KeyRange): boolean {
  return (
    isInRange(from, APP_KEYS) ||
    (compareBytes(from, APP_KEYS.from) < 0 && (to === null || compareBytes(APP_KEYS.from, to) < 0))
  )
}
