/** Runs a transaction: all steps of one list at one revision, or none of them. Pure. */
import { compareBytes } from '../../../protocol/bytes.ts'
import {
  type Comparison,
  DELETED_KEYS_MAX,
  encodeKvList,
  encodeKvResult,
  encodeTransactionResult,
  type KvItem,
  type ResultRefusal,
  TRANSACTION_ANSWER_BYTES_MAX,
  type Transaction,
  type TransactionStep,
} from '../../../protocol/protocol.ts'
import { valueAfter, writeKey } from './key-operations.ts'
import type { Keyspace } from './keyspace.ts'
import { deletableIn, runMultiKey } from './multi-key.ts'
import { answer, listOf } from './queries.ts'

/** Finds out what each step would do before the first one runs, so that a refused step leaves no half of a transaction behind. */
export function transact(keyspace: Keyspace, transaction: Transaction): Uint8Array {
  const succeeded = transaction.if.every((one) => compares(one, keyspace.items.find(one.key).item))
  const revision = keyspace.revision + 1
  const plans: (Uint8Array | (() => Uint8Array))[] = []
  let answerBytes = 0
  /** All of them are deleted in one turn of every member. */
  let deletable = DELETED_KEYS_MAX
  const attached = new Map<number, number>()
  for (const step of succeeded ? transaction.do : transaction.else) {
    if (step.type === 'deleteRange') deletable -= deletableIn(keyspace, step, deletable)
    const plan = deletable < 0 ? 'too-many' : planOf(keyspace, step, revision, attached)
    if (typeof plan === 'string') return refusedTransaction(plan)
    if (typeof plan !== 'function') answerBytes += plan.length
    if (answerBytes > TRANSACTION_ANSWER_BYTES_MAX) return refusedTransaction('too-long')
    plans.push(plan)
  }
  const results = plans.map((plan) => (typeof plan === 'function' ? plan() : plan))
  const changed = keyspace.revision === revision
  return encodeTransactionResult({ succeeded, revision: changed ? revision : 0, results })
}

/** The answer to a query, or what runs the operation, or why it is refused. */
function planOf(
  keyspace: Keyspace,
  step: TransactionStep,
  revision: number,
  attached: Map<number, number>,
): Uint8Array | (() => Uint8Array) | ResultRefusal {
  switch (step.type) {
    case 'get':
      return isTooLong(keyspace.items.find(step.key).item) ? 'too-long' : answer(keyspace, step)
    case 'list': {
      const list = listOf(keyspace, step, TRANSACTION_ANSWER_BYTES_MAX)
      return isTooLong(list.items[0]) ? 'too-long' : encodeKvList(list)
    }
    case 'deleteRange':
      return () => runMultiKey(keyspace, step, revision)
    default: {
      const after = valueAfter(keyspace, step, keyspace.items.find(step.key).item, attached)
      if (typeof after === 'string') return after
      return () => {
        const place = keyspace.items.find(step.key)
        return encodeKvResult(writeKey(keyspace, step, { after, place, revision }))
      }
    }
  }
}

/** For the answer to a transaction. Checked before a megabyte is copied for a request of a few bytes. */
function isTooLong(item: KvItem | null | undefined): boolean {
  return (item?.value.length ?? 0) > TRANSACTION_ANSWER_BYTES_MAX
}

function refusedTransaction(refused: ResultRefusal): Uint8Array {
  return encodeTransactionResult({ succeeded: false, refused, revision: 0, results: [] })
}

function compares(comparison: Comparison, present: KvItem | null): boolean {
  const { relation } = comparison
  let order: number
  if (comparison.target !== 'value')
    order = (present?.[comparison.target] ?? 0) - comparison.operand
  else if (present === null) return false
  else order = compareBytes(present.value, comparison.operand)
  switch (relation) {
    case '=':
      return order === 0
    case '!=':
      return order !== 0
    case '<':
      return order < 0
    case '>':
      return order > 0
  }
}
