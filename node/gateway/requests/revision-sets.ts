/** A write on one key that is guarded by several revisions. The operation has room for one, so it runs inside a transaction. */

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

/** The key is at one of these revisions, or at none of them. An absent key is at revision 0. */
export interface RevisionSet {
  readonly type: 'oneOf' | 'noneOf'
  readonly revisions: readonly number[]
}

/** As `Store.writeKey`, for an operation without a condition of its own. */
export async function writeKeyAt(
  store: Store,
  call: Call,
  operation: KvOperation,
  { type, revisions }: RevisionSet,
): Promise<KvResult> {
  const { stepsMax } = store.limits
  if (revisions.length > stepsMax) {
    throw refuse('too-large', `a condition names at most ${stepsMax} revisions`)
  }
  const { key } = operation
  const isAtNone = revisions.map(
    (operand): Comparison => ({ key, target: 'revision', relation: '!=', operand }),
  )
  // Not a `get`, whose value may be too large for the result of a transaction.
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
