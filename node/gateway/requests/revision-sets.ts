/**
 * A write on one key whose condition names several revisions. A plain operation can name only one,
 * so the write runs inside a transaction.
 */

import { equalBytes } from '../../../protocol/bytes.ts'
import {
  type Comparison,
  decodeKvList,
  decodeKvResult,
  decodeTransactionResult,
  type KvOperation,
  type KvResult,
  type TransactionStep,
} from '../../../protocol/protocol.ts'
import type { Call } from './call.ts'
import { conditionFailed, refuse } from './refusal.ts'
import type { Store } from './store.ts'

/**
 * The condition that the key is at one of these revisions, or at none of them. An absent key is at
 * revision 0.
 */
export interface RevisionSet {
  readonly type: 'oneOf' | 'noneOf'
  readonly revisions: readonly number[]
}

/**
 * Works like `Store.writeKey`, with the set as the condition. The operation must have no condition
 * of its own.
 */
export async function writeKeyAt(
  store: Store,
  call: Call,
  operation: KvOperation,
  { type, revisions }: RevisionSet,
): Promise<KvResult> {
  const { stepsMax } = store.limits
  if (revisions.length > stepsMax) {
    throw refuse(
      'too-large',
      `a condition may name at most ${stepsMax} revisions, but names ${revisions.length}`,
    )
  }
  const { key } = operation
  const isAtNone = revisions.map(
    (operand): Comparison => ({ key, target: 'revision', relation: '!=', operand }),
  )
  // Reads the key's revision with a keys-only list. A `get` would return the value, which may be
  // too large for the result of a transaction.
  const look: TransactionStep = { type: 'list', prefix: key, after: null, limit: 1, keysOnly: true }
  const [atNone, atOne] = type === 'noneOf' ? [operation, look] : [look, operation]
  const { succeeded, results } = await store.writeMultiKey(
    call,
    { type: 'transaction', if: isAtNone, do: [atNone], else: [atOne] },
    decodeTransactionResult,
  )
  const result = results[0] as Uint8Array
  if (succeeded === (type === 'noneOf')) return decodeKvResult(result)
  const [first] = decodeKvList(result).items
  throw conditionFailed(first !== undefined && equalBytes(first.key, key) ? first.revision : 0)
}
