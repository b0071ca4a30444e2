/**
 * If the setting `access` is `strict` (protocol/access-setting.ts), only administrators write the
 * keys in which apps are stored. Those of a volume may also be written with a narrow grant.
 * In every mode, the keys that hold a volume's data change only through its primary.
 */

import { advice, onMachine } from '../../../base/pure/advice.ts'
import { FUNCTIONS_PREFIX } from '../../../protocol/app-storage.ts'
import { compareBytes } from '../../../protocol/bytes.ts'
import {
  decodeEtcdRequest,
  type EtcdRequest,
  rangeOfSpan,
} from '../../../protocol/etcd/requests.ts'
import { keyAfter } from '../../../protocol/kv/keys.ts'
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
  VOLUMES_PREFIX,
  volumeKeysOf,
  volumePrefixOf,
  volumeRangeOf,
} from '../../../protocol/volumes.ts'

const APP_KEYS = rangeOf(Buffer.from(FUNCTIONS_PREFIX))
const REFUSAL = errorBody(
  'unauthorised',
  advice`with strict access, a change of keys under functions/ needs the admin token: ${onMachine('a member', 'token --role admin')}`,
)

const VOLUME_KEYS = rangeOf(Buffer.from(VOLUMES_PREFIX))

export interface KeyGuard {
  /** Whether strict access keeps the caller from the keys of apps, and from those of volumes. */
  readonly guardsApps: boolean
  readonly guardsVolumes: boolean
  readonly volumes: () => readonly string[]
}

/**
 * Returns an error if a well-formed operation can change a guarded key, and otherwise null. Both
 * branches of a transaction count.
 */
export function refusalOfGuardedKeys(operation: Uint8Array, guard: KeyGuard): ErrorBody | null {
  const etcd = operation[0] === ETCD_CODE ? decodeEtcdRequest(operation) : null
  const own = etcd === null ? decodeOperation(operation) : null
  const touches = (keys: KeyRange): boolean =>
    own === null ? changesByEtcd(etcd as EtcdRequest, keys) : changes(own, keys)
  if (guard.guardsApps && touches(APP_KEYS)) return REFUSAL
  if (!touches(VOLUME_KEYS)) return null
  for (const name of guard.volumes()) {
    if (!touches(volumeRangeOf(name))) continue
    if (guard.guardsVolumes) return errorBody('unauthorised', guardedVolumeText(name))
    const { base, primary, step } = volumeKeysOf(name)
    // A primary makes each of its transactions conditional on its key (volumes/term.ts).
    if (own?.type === 'transaction' && own.if.some(({ key }) => Buffer.from(primary).equals(key)))
      continue
    const logs = ['log/', 'log-'].map((start) => rangeOf(Buffer.from(volumePrefixOf(name) + start)))
    const keys = [base, primary, step].map((key) => Buffer.from(key))
    if ([...logs, ...keys.map((from) => ({ from, to: keyAfter(from) }))].some(touches))
      return errorBody('bad-request', ownKeysText(name))
  }
  return null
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
