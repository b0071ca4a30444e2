/**
 * The checks of etcd's requests before they are encoded, in etcd's order and with its messages
 * where it has some. Each throws a Refusal.
 */
import {
  COMPARE_RESULT,
  COMPARE_TARGET,
  type EtcdReason,
  type KvRequest,
  SORT_ORDER,
  SORT_TARGET,
  type Span,
  type TxnRequest,
} from '../../../../protocol/etcd/messages.ts'
import { rangeOfSpan, TXN_DEPTH_MAX } from '../../../../protocol/etcd/requests.ts'
import {
  type ErrorCode,
  errorBody,
  errorOfRefusal,
  isInRange,
  type KeyRange,
} from '../../../../protocol/protocol.ts'
import { Refusal, refuse } from '../refusal.ts'
import { requireKey, requireSize, type SizeLimits } from '../request-checks.ts'

/**
 * The most comparisons and steps (operations) of a transaction, over all nesting levels. Three
 * times `stepsMax` applies if that is more.
 */
const NESTED_STEPS_MAX = 4096

/**
 * The error code and message of each reason. etcd's clients recognise errors by the texts, so those
 * without `raft-p2p:` are etcd's own.
 */
const REASONS: Readonly<Record<EtcdReason, readonly [code: ErrorCode, message: string]>> = {
  'empty-key': ['bad-request', 'etcdserver: key is not provided'],
  'key-not-found': ['not-found', 'etcdserver: key not found'],
  'value-provided': ['bad-request', 'etcdserver: value is provided'],
  'lease-provided': ['bad-request', 'etcdserver: lease is provided'],
  'too-many-ops': ['too-large', 'etcdserver: too many operations in txn request'],
  'duplicate-key': ['bad-request', 'etcdserver: duplicate key given in txn request'],
  'invalid-sort': ['bad-request', 'etcdserver: invalid sort option'],
  compacted: ['compacted', 'etcdserver: mvcc: required revision has been compacted'],
  'future-revision': ['bad-request', 'etcdserver: mvcc: required revision is a future revision'],
  'lease-not-found': ['not-found', 'etcdserver: requested lease not found'],
  'lease-exists': ['bad-request', 'etcdserver: lease already exists'],
  'lease-ttl-too-large': ['too-large', 'etcdserver: too large lease TTL'],
  'empty-watch-range': ['bad-request', 'mvcc: watcher range is empty'],
  'too-many-leases': ['too-large', 'raft-p2p: there are 131,072 leases, which is the limit'],
  claimed: ['bad-request', `raft-p2p: ${errorOfRefusal('claimed').message}`],
  'answer-too-large': [
    'too-large',
    'raft-p2p: the answer would pass 128 MiB, or 8 MiB for a request that writes; set a limit, or leave out prev_kv',
  ],
  'too-much-work': [
    'too-large',
    'raft-p2p: the request would look at millions of keys; use smaller ranges',
  ],
}

export function refuseEtcd(reason: EtcdReason): Refusal {
  return new Refusal(errorBody(...REASONS[reason]), { etcd: reason })
}

export function requireKvRequest(request: KvRequest, limits: SizeLimits): void {
  const count = requireStep(request, limits, limits.stepsMax, 1)
  if (request.type !== 'txn') return
  if (count > Math.max(NESTED_STEPS_MAX, 3 * limits.stepsMax)) throw refuseEtcd('too-many-ops')
  writesOf(request.success)
  writesOf(request.failure)
}

/**
 * Checks a range. A bound may be one byte longer than a key, because a client continues a list from
 * the last key plus a zero byte.
 */
export function requireSpan({ key, rangeEnd }: Span, limits: SizeLimits): void {
  if (key.length === 0) throw refuseEtcd('empty-key')
  requireSize('a bound of a range', key, limits.keyBytesMax + 1)
  requireSize('a bound of a range', rangeEnd, limits.keyBytesMax + 1)
}

/** Checks one request, and returns the number of comparisons and steps nested in it. */
function requireStep(
  request: KvRequest,
  limits: SizeLimits,
  stepsMax: number,
  depth: number,
): number {
  if (request.type === 'txn') return requireTxn(request, limits, stepsMax, depth)
  if (request.type === 'put') {
    if (request.key.length === 0) throw refuseEtcd('empty-key')
    if (request.ignoreValue && request.value.length > 0) throw refuseEtcd('value-provided')
    if (request.ignoreLease && request.lease !== 0n) throw refuseEtcd('lease-provided')
    requireKey(request.key, limits)
    requireSize('a value', request.value, limits.valueBytesMax)
    return 0
  }
  requireSpan(request, limits)
  if (request.type === 'deleteRange') return 0
  if (
    isUpTo(request.sortOrder, SORT_ORDER.descend) &&
    isUpTo(request.sortTarget, SORT_TARGET.value)
  )
    return 0
  throw refuseEtcd('invalid-sort')
}

/**
 * Checks a transaction. A nested one gets its parent's `stepsMax` minus the length of the parent's
 * longest list.
 */
function requireTxn(
  { compare, success, failure }: TxnRequest,
  limits: SizeLimits,
  stepsMax: number,
  depth: number,
): number {
  const longest = Math.max(compare.length, success.length, failure.length)
  if (longest > stepsMax || depth > TXN_DEPTH_MAX) throw refuseEtcd('too-many-ops')
  for (const one of compare) {
    requireSpan(one, limits)
    if (!isUpTo(one.result, COMPARE_RESULT.notEqual) || !isUpTo(one.target, COMPARE_TARGET.lease)) {
      throw refuse(
        'bad-request',
        `a comparison must have a "result" of 0 to ${COMPARE_RESULT.notEqual} and a "target" of 0 to ${COMPARE_TARGET.lease}, but has ${one.result} and ${one.target}`,
      )
    }
  }
  let count = compare.length
  for (const step of [...success, ...failure]) {
    count += 1 + requireStep(step, limits, stepsMax - longest, depth + 1)
  }
  return count
}

function isUpTo(code: number, last: number): boolean {
  return code >= 0 && code <= last
}

interface Writes {
  /** The keys that are put, indexed by their bytes joined into a string. */
  readonly puts: Map<string, Uint8Array>
  readonly deletes: KeyRange[]
}

/**
 * Collects the writes of the steps, and refuses a put of a key that another step may put or delete.
 * As in etcd, a put does not conflict with a delete that has no upper bound, nor a put in a nested
 * transaction with a delete in a later nested one. Such steps run in their order.
 */
function writesOf(steps: readonly KvRequest[]): Writes {
  const all: Writes = { puts: new Map(), deletes: [] }
  const add = (text: string, key: Uint8Array): void => {
    const isDeleted = all.deletes.some((range) => range.to !== null && isInRange(key, range))
    if (isDeleted || all.puts.has(text)) throw refuseEtcd('duplicate-key')
    all.puts.set(text, key)
  }
  for (const step of steps) if (step.type === 'deleteRange') all.deletes.push(rangeOfSpan(step))
  for (const step of steps) {
    if (step.type !== 'txn') continue
    const success = writesOf(step.success)
    const failure = writesOf(step.failure)
    for (const [text, key] of new Map([...success.puts, ...failure.puts])) add(text, key)
    all.deletes.push(...success.deletes, ...failure.deletes)
  }
  for (const step of steps) if (step.type === 'put') add(step.key.join(), step.key)
  return all
}
