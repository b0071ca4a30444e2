/**
 * Estimates what an operation would cost if it ran now: its growth in bytes towards `max-state`,
 * and its extra work in single-key writes. Pure.
 */
import {
  ETCD_CODE,
  ITEM_HEADER_BYTES,
  mayTakeLong,
  OPERATIONS,
  type Operation,
  type OperationType,
  type OperationTypeWith,
  rangeOf,
  someStep,
  TRANSACTION_ANSWER_BYTES_MAX,
  type TransactionStep,
} from '../../../protocol/protocol.ts'
import { extraWorkOfKey, growthOfKey } from './key-operations.ts'
import type { Keyspace } from './keyspace.ts'
import { extraWorkOfMultiKey, growthOfMultiKey } from './multi-key.ts'

/**
 * The most items that a list in a transaction can return, and how many listed items take as long as
 * one write.
 */
const LISTED_MAX = TRANSACTION_ANSWER_BYTES_MAX / ITEM_HEADER_BYTES
const LISTED_PER_WRITE = 8
/**
 * The limits of a short transaction. The size limit bounds the number of its comparisons. Its steps
 * are counted, because each may replace a large value.
 */
const SHORT_BYTES_MAX = 4096
const SHORT_STEPS_MAX = 4

export function growthOf(keyspace: Keyspace, operation: Operation | TransactionStep): number {
  if (!mayGrow(operation)) return 0
  if ('condition' in operation) return growthOfKey(keyspace, operation)
  if (operation.type !== 'transaction') return growthOfMultiKey(keyspace, operation)
  const growths = [operation.do, operation.else].map((steps) => {
    return steps.reduce((sum, step) => sum + growthOf(keyspace, step), 0)
  })
  return Math.max(...growths)
}

/**
 * Returns false if the encoded operation at `start` certainly has no extra work. Most writes have
 * none, and need not be decoded.
 */
export function mayHaveExtraWork(bytes: Uint8Array, start: number): boolean {
  const code = bytes[start] ?? 0
  if (code !== OPERATIONS.transaction.code) return code === ETCD_CODE || mayTakeLong(code)
  return someStep(bytes, start, (at) => mayStepTakeLong(bytes, at))
}

/**
 * Whether the encoded operation is a transaction that takes no longer than a few single-key writes,
 * so that slicing it would not pay.
 */
export function isShortTransaction(bytes: Uint8Array): boolean {
  if (bytes[0] !== OPERATIONS.transaction.code || bytes.length > SHORT_BYTES_MAX) return false
  let steps = 0
  return !someStep(bytes, 0, (at) => ++steps > SHORT_STEPS_MAX || mayStepTakeLong(bytes, at))
}

function mayStepTakeLong(bytes: Uint8Array, operationAt: number | null): boolean {
  return operationAt === null || mayTakeLong(bytes[operationAt] ?? 0)
}

export function extraWorkOf(keyspace: Keyspace, operation: Operation | TransactionStep): number {
  if ('condition' in operation) return extraWorkOfKey(keyspace, operation)
  switch (operation.type) {
    case 'transaction': {
      const steps = [...operation.do, ...operation.else]
      return steps.reduce((sum, step) => sum + extraWorkOf(keyspace, step), 0)
    }
    case 'get':
      return 0
    case 'list': {
      const limit = Math.min(operation.limit, LISTED_MAX)
      return (
        Math.min(limit, keyspace.items.count(rangeOf(operation.prefix), limit)) / LISTED_PER_WRITE
      )
    }
    default:
      return extraWorkOfMultiKey(keyspace, operation)
  }
}

function mayGrow(
  operation: Operation | TransactionStep,
): operation is Operation & { readonly type: OperationTypeWith<{ growth: 'plain' | 'dense' }> } {
  const { type } = operation
  return type in OPERATIONS && OPERATIONS[type as OperationType].growth !== 'none'
}
