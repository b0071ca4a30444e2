/** The KV service: translates its messages to the store's requests, and the results back. */
import {
  COMPARE_TARGET,
  type Compare,
  type DeleteRangeRequest,
  type KvRequest,
  type KvResponse,
  type Long,
  type PutRequest,
  type RangeRequest,
  type TxnRequest,
} from '../../../protocol/etcd/messages.ts'
import { isReadOnly } from '../../../protocol/etcd/requests.ts'
import { requireRole, type Unary, type UnaryRpc } from './rpc.ts'
import { bigintOf, fieldBytes, keyValueOf, NO_BYTES, numberOf, type Requests } from './schema.ts'
import { KEY_NOT_FOUND, TOO_MANY_OPS } from './status.ts'

/**
 * The deepest nesting of transactions. Each one takes two levels of a protobuf message, and
 * protobuf libraries stop at 100.
 */
const TXN_DEPTH_MAX = 32

/** The field that holds a comparison's numeric operand, indexed by its `target`. */
const OPERANDS = ['version', 'createRevision', 'modRevision', null, 'lease'] as const

const RESPONSE_FIELDS = {
  range: 'responseRange',
  put: 'responsePut',
  deleteRange: 'responseDeleteRange',
  txn: 'responseTxn',
} as const

export const range: Unary<Requests['RangeRequest']> = (rpc, given) => run(rpc, rangeOf(given))

export const put: Unary<Requests['PutRequest']> = (rpc, given) => run(rpc, putOf(given))

export const deleteRange: Unary<Requests['DeleteRangeRequest']> = (rpc, given) =>
  run(rpc, deleteRangeOf(given))

export const txn: Unary<Requests['TxnRequest']> = (rpc, given) => {
  const request = txnOf(given, 1)
  if (!isReadOnly(request)) requireRole(rpc.role, 'write')
  return run(rpc, request)
}

export const compact: Unary<Requests['CompactionRequest']> = async (rpc, given) => {
  const { revision } = await rpc.backend.store.etcd.compact(rpc.call, numberOf(given.revision))
  return rpc.encode({ header: rpc.backend.header(revision) })
}

function run(rpc: UnaryRpc, request: KvRequest): Promise<Uint8Array | null> {
  const { backend } = rpc
  return backend.store.etcd.kv<KvRequest, Uint8Array | null>(
    rpc.call,
    request,
    (result) => rpc.encode(responseOf(result, backend.header(result.revision))),
    (result, job) => rpc.sendLong(responseOf(result, backend.header(result.revision)), job),
  )
}

function rangeOf(given: Requests['RangeRequest']): RangeRequest {
  return {
    type: 'range',
    key: fieldBytes(given.key),
    rangeEnd: fieldBytes(given.rangeEnd),
    limit: numberOf(given.limit),
    revision: numberOf(given.revision),
    sortOrder: given.sortOrder,
    sortTarget: given.sortTarget,
    serializable: given.serializable,
    keysOnly: given.keysOnly,
    countOnly: given.countOnly,
    minModRevision: numberOf(given.minModRevision),
    maxModRevision: numberOf(given.maxModRevision),
    minCreateRevision: numberOf(given.minCreateRevision),
    maxCreateRevision: numberOf(given.maxCreateRevision),
  }
}

function putOf(given: Requests['PutRequest']): PutRequest {
  const { prevKv, ignoreValue, ignoreLease } = given
  const key = fieldBytes(given.key)
  const value = fieldBytes(given.value)
  const lease = bigintOf(given.lease)
  return { type: 'put', key, value, lease, prevKv, ignoreValue, ignoreLease }
}

function deleteRangeOf(given: Requests['DeleteRangeRequest']): DeleteRangeRequest {
  const { key, rangeEnd, prevKv } = given
  return { type: 'deleteRange', key: fieldBytes(key), rangeEnd: fieldBytes(rangeEnd), prevKv }
}

function txnOf(given: Requests['TxnRequest'], depth: number): TxnRequest {
  if (depth > TXN_DEPTH_MAX) throw TOO_MANY_OPS
  return {
    type: 'txn',
    compare: given.compare.map(compareOf),
    success: given.success.map((step) => stepOf(step, depth)),
    failure: given.failure.map((step) => stepOf(step, depth)),
  }
}

/**
 * Converts a comparison. If its operand is for another field than `target`, such as a `version`
 * with the target MOD, it counts as zero or empty.
 */
function compareOf(given: Requests['Compare']): Compare {
  const { result, target, operand } = given
  const field = OPERANDS[target]
  const isValue = target === COMPARE_TARGET.value && operand === 'value'
  return {
    key: fieldBytes(given.key),
    rangeEnd: fieldBytes(given.rangeEnd),
    result,
    target,
    value: isValue ? fieldBytes(given.value) : NO_BYTES,
    number: field && field === operand ? bigintOf(given[field]) : 0n,
  }
}

function stepOf(given: Requests['RequestOp'], depth: number): KvRequest {
  switch (given.step) {
    case 'requestRange':
      return rangeOf(given.requestRange)
    case 'requestPut':
      return putOf(given.requestPut)
    case 'requestDeleteRange':
      return deleteRangeOf(given.requestDeleteRange)
    case 'requestTxn':
      return txnOf(given.requestTxn, depth + 1)
    case undefined:
      throw KEY_NOT_FOUND
  }
}

function responseOf(result: Long<KvResponse>, header: object): object {
  switch (result.type) {
    case 'range':
      return { header, kvs: result.kvs.map(keyValueOf), more: result.more, count: result.count }
    case 'put':
      return { header, prevKv: result.prevKv && keyValueOf(result.prevKv) }
    case 'deleteRange':
      return { header, deleted: result.deleted, prevKvs: result.prevKvs.map(keyValueOf) }
    case 'txn': {
      const responses = result.responses.map((step) => ({
        [RESPONSE_FIELDS[step.type]]: responseOf(step, { revision: step.revision }),
      }))
      return { header, succeeded: result.succeeded, responses }
    }
  }
}
