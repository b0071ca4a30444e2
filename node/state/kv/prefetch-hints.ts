/**
 * Guesses which key an encoded request will look up, without decoding it, for
 * `PackedItems.prefetch`. A wrong guess only costs a cache miss. Pure.
 */
import { firstKeyAt } from '../../../protocol/etcd/requests.ts'
import { ETCD_CODE, OPERATIONS, QUERIES } from '../../../protocol/protocol.ts'
import { headBytesOf } from '../../../protocol/users.ts'
import { hashBytes } from '../hash.ts'

/**
 * Returns the hash of the key of an operation without a condition or attributes
 * (protocol/kv/kv-operations.ts), of a transaction's first comparison, or of an etcd request's
 * first key. For any other operation, or a key over 255 bytes, the result is meaningless.
 */
export function hashOfPlainKey(operation: Uint8Array): number {
  const start = headBytesOf(operation)
  if (operation[start] === ETCD_CODE) return hashOfKeyAt(operation, firstKeyAt(operation, start))
  const isTransaction = operation[start] === OPERATIONS.transaction.code
  const keyAt = start + (isTransaction ? 1 + 2 + 2 + 4 : 1 + 1 + 4)
  return operation[start + 1] === 0 ? hashOfKeyAt(operation, keyAt) : 0
}

/**
 * Returns the hash of the key of a get or of an etcd request's first key, or 0 for any other query.
 */
export function hashOfGetKey(query: Uint8Array): number {
  const start = headBytesOf(query)
  if (query[start] === ETCD_CODE) return hashOfKeyAt(query, firstKeyAt(query, start))
  return query[start] === QUERIES.get.code ? hashBytes(query, start + 1, query.length).a : 0
}

/**
 * Takes the byte before the key as its length. Returns 0 if there is no such byte, or the key would
 * end after the input.
 */
function hashOfKeyAt(bytes: Uint8Array, keyAt: number): number {
  if (keyAt === 0 || keyAt > bytes.length) return 0
  const end = keyAt + (bytes[keyAt - 1] as number)
  return end <= bytes.length ? hashBytes(bytes, keyAt, end).a : 0
}
