/** Guesses which key an encoded request will look up, without decoding it, for `PackedItems.prefetch`. A wrong guess only costs a cache miss. Pure. */
import { OPERATIONS, QUERIES } from '../../../protocol/protocol.ts'
import { headBytesOf } from '../../../protocol/users.ts'
import { hashBytes } from '../hash.ts'

/**
 * Returns the hash of the key of an operation without a condition or attributes (protocol/kv/kv-operations.ts), or of a
 * transaction's first comparison. For any other operation, or a key over 255 bytes, the result is meaningless.
 */
export function hashOfPlainKey(operation: Uint8Array): number {
  const start = headBytesOf(operation)
  const isTransaction = operation[start] === OPERATIONS.transaction.code
  const keyAt = start + (isTransaction ? 1 + 2 + 2 + 4 : 1 + 1 + 4)
  const end = keyAt + (operation[keyAt - 1] ?? 0)
  return operation[start + 1] === 0 && end <= operation.length
    ? hashBytes(operation, keyAt, end).a
    : 0
}

/** Returns the hash of the key of a get, or 0 for any other query. */
export function hashOfGetKey(query: Uint8Array): number {
  const start = headBytesOf(query)
  return query[start] === QUERIES.get.code ? hashBytes(query, start + 1, query.length).a : 0
}
