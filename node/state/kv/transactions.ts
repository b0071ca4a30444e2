/**
 * Runs a transaction: its comparisons choose the `do` or the `else` steps, and either all of those
 * run, at one revision, or none. Pure.
 */

import { runWhole, type Sliced } from '../../../base/pure/slices.ts'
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

/** The answer of a step that reads, or a function that runs a step that writes. */
type Plan = Uint8Array | (() => Uint8Array | Sliced<Uint8Array>)

interface Planned {
  readonly succeeded: boolean
  /** The revision of the transaction's changes, if it makes any. */
  readonly revision: number
  readonly plans: readonly Plan[]
}

export function* transact(keyspace: Keyspace, transaction: Transaction): Sliced<Uint8Array> {
  const planned = planAll(keyspace, transaction)
  if (typeof planned === 'string') return refusedTransaction(planned)
  const results: Uint8Array[] = []
  for (const plan of planned.plans) {
    const { copiedBytes } = keyspace
    const result = typeof plan === 'function' ? plan() : plan
    results.push(result instanceof Uint8Array ? result : yield* result)
    if (keyspace.pace.isDue(keyspace.copiedBytes - copiedBytes)) yield
  }
  return resultOf(keyspace, planned, results)
}

/** Has the effect and result of `transact`, without the cost of a generator. */
export function transactWhole(keyspace: Keyspace, transaction: Transaction): Uint8Array {
  const planned = planAll(keyspace, transaction)
  if (typeof planned === 'string') return refusedTransaction(planned)
  const results = planned.plans.map((plan) => {
    const result = typeof plan === 'function' ? plan() : plan
    return result instanceof Uint8Array ? result : runWhole(result)
  })
  return resultOf(keyspace, planned, results)
}

/**
 * Checks every step before the first write runs, so that a refused step leaves no partial
 * transaction behind. `get` and `list` steps are answered during that check, so they do not see the
 * transaction's writes.
 */
function planAll(keyspace: Keyspace, transaction: Transaction): Planned | ResultRefusal {
  const succeeded = transaction.if.every((one) => compares(one, keyspace.items.find(one.key).item))
  const revision = keyspace.revision + 1
  const plans: Plan[] = []
  let answerBytes = 0
  /** How many more keys the range deletes may remove. */
  let deletable = DELETED_KEYS_MAX
  const attached = new Map<number, number>()
  for (const step of succeeded ? transaction.do : transaction.else) {
    if (step.type === 'deleteRange') deletable -= deletableIn(keyspace, step, deletable)
    const plan = deletable < 0 ? 'too-many' : planOf(keyspace, step, revision, attached)
    if (typeof plan === 'string') return plan
    if (typeof plan !== 'function') answerBytes += plan.length
    if (answerBytes > TRANSACTION_ANSWER_BYTES_MAX) return 'too-long'
    plans.push(plan)
  }
  return { succeeded, revision, plans }
}

function resultOf(
  keyspace: Keyspace,
  { succeeded, revision }: Planned,
  results: Uint8Array[],
): Uint8Array {
  const changed = keyspace.revision === revision
  return encodeTransactionResult({ succeeded, revision: changed ? revision : 0, results })
}

/** Returns the plan of the step, or the reason for refusing the step. */
function planOf(
  keyspace: Keyspace,
  step: TransactionStep,
  revision: number,
  attached: Map<number, number>,
): Plan | ResultRefusal {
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
      // A put without a lease can be refused only if the present item is a claim. So while there
      // are no claims, the item need not be looked up.
      const isBlind = step.type === 'put' && !step.lease && keyspace.claims.size === 0
      const present = isBlind ? null : keyspace.items.find(step.key).item
      const after = valueAfter(keyspace, step, present, attached)
      if (typeof after === 'string') return after
      return () => {
        const place = keyspace.items.find(step.key)
        return encodeKvResult(writeKey(keyspace, step, { after, place, revision }))
      }
    }
  }
}

/**
 * Whether the value is too large for a transaction's answer. It is checked first, so that a tiny
 * request cannot cause a megabyte of copying.
 */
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
