/**
 * Guesses which keys encoded requests will look up, without decoding them, and returns their hashes for `PackedItems.prefetch`. A wrong guess, as for
 * a key over 255 bytes, only costs a cache miss. Pure.
 */
import { OPERATIONS, QUERIES, someStep } from '../../../protocol/protocol.ts'
import { headBytesOf } from '../../../protocol/users.ts'
import { hashBytes } from '../hash.ts'

/** The offset of the key in an operation without a condition or attributes (protocol/kv/kv-operations.ts). */
const PLAIN_KEY_AT = 1 + 1 + 4
/** The offset of the key of a transaction's first comparison. */
const COMPARED_KEY_AT = 1 + 2 + 2 + 4
/** With more steps of each transaction, a group of them would evict its own data from the CPU cache. */
const STEPS_MAX = 4

export function keyHashesOfOperations(operations: readonly Uint8Array[]): number[] {
  const hashes: number[] = []
  const add = (bytes: Uint8Array, keyAt: number): void => {
    const end = keyAt + (bytes[keyAt - 1] ?? 0)
    if (end <= bytes.length) hashes.push(hashBytes(bytes, keyAt, end).a)
  }
  for (const bytes of operations) {
    const start = headBytesOf(bytes)
    if (bytes[start + 1] !== 0) continue
    if (bytes[start] !== OPERATIONS.transaction.code) {
      add(bytes, start + PLAIN_KEY_AT)
      continue
    }
    if (bytes[start + 2] !== 0) add(bytes, start + COMPARED_KEY_AT)
    let left = STEPS_MAX
    someStep(bytes, start, (at) => {
      if (at !== null && bytes[at + 1] === 0) add(bytes, at + PLAIN_KEY_AT)
      return --left === 0
    })
  }
  return hashes
}

export function keyHashesOfQueries(queries: readonly Uint8Array[]): number[] {
  const hashes: number[] = []
  for (const bytes of queries) {
    const start = headBytesOf(bytes)
    if (bytes[start] === QUERIES.get.code) hashes.push(hashBytes(bytes, start + 1, bytes.length).a)
  }
  return hashes
}
