/** Checks a transaction as a program wrote it. Nothing in it is ignored. */

import {
  ANY,
  checkFields,
  FLAG,
  type Kind,
  MS,
  NUMBER,
  type Rules,
  TEXT,
} from '../../base/options/check.ts'
import { COMPARE_TARGETS, RELATIONS } from '../../protocol/kv/comparisons.ts'
import type {
  Compare,
  ListRange,
  PutAttributes,
  RangeLike,
  Step,
  TransactionParts,
} from '../../protocol/kv/transaction.ts'

type Steps = readonly Step[]

/** `compare` and `then`, as in the HTTP API, may stand for `if` and `do`. */
export type TransactionInput<Do extends Steps, Else extends Steps> = Omit<
  TransactionParts<Do, Else>,
  'do'
> & {
  readonly compare?: readonly Compare[]
} & ({ readonly do: Do; readonly then?: never } | { readonly then: Do; readonly do?: never })

export const PUT_ATTRIBUTES: Rules<PutAttributes> = { lease: NUMBER, ttlMs: MS, mediaType: TEXT }
export const LIST_RANGE: Rules<ListRange> = { limit: NUMBER, after: ANY, keysOnly: FLAG }

const LIST: Kind = { wanted: 'an array', fits: Array.isArray }
const PARTS: Rules<TransactionInput<Steps, Steps>> = {
  if: LIST,
  compare: LIST,
  do: LIST,
  // biome-ignore lint/suspicious/noThenProperty: it is the name of a field, and no function.
  then: LIST,
  else: LIST,
}

/** The names of the arguments of each step. */
const ARGUMENTS: { readonly [Name in Step[0]]: readonly string[] } = {
  put: ['key', 'value', 'attributes'],
  append: ['key', 'value'],
  increment: ['key', 'by'],
  delete: ['key'],
  deleteRange: ['range'],
  get: ['key'],
  list: ['prefix', 'range'],
}

/** Validates a transaction, and maps `compare` and `then` to `if` and `do`. Throws TypeError. */
export function checkedTransaction(
  given: TransactionInput<Steps, Steps>,
): TransactionParts<Steps, Steps> {
  checkFields('a transaction', given, PARTS)
  const empty = Object.keys(PARTS).find((name) => given?.[name as 'if'] === null)
  if (empty !== undefined)
    throw new TypeError(`"${empty}" of a transaction must be an array, but is null`)
  if ((given.if && given.compare) || (given.do && given.then)) {
    throw new TypeError(
      'a transaction may have "if" or "compare", and "do" or "then", but not both',
    )
  }
  const steps = given.do ?? given.then
  if (!steps && !given.else) throw new TypeError('a transaction needs steps in "do"')
  const parts = { if: given.if ?? given.compare ?? [], do: steps ?? [], else: given.else ?? [] }
  parts.if.forEach(checkComparison)
  parts.do.forEach(checkStep)
  parts.else.forEach(checkStep)
  return parts
}

export function checkRange(range: RangeLike): void {
  if (typeof range !== 'object' || range === null) {
    throw new TypeError('deleteRange takes { prefix } or { from, to }')
  }
  checkFields(
    'the range of deleteRange',
    range,
    'prefix' in range ? { prefix: ANY } : { from: ANY, to: ANY },
  )
}

function checkComparison(compare: Compare): void {
  const [, target, ...rest]: readonly unknown[] = Array.isArray(compare) ? compare : []
  const isUnary = target === 'exists' || target === 'absent'
  const isRight =
    isUnary || (COMPARE_TARGETS.includes(target as never) && RELATIONS.includes(rest[0] as never))
  if (isRight && areAbsent(rest.slice(isUnary ? 0 : 2))) return
  throw new TypeError(
    `a comparison must be [key, "exists"], [key, "absent"] or [key, target, relation, operand], with a target of ${COMPARE_TARGETS.join(', ')} and a relation of ${RELATIONS.join(' ')}`,
  )
}

function checkStep(step: Step): void {
  if (!Array.isArray(step) || !Object.hasOwn(ARGUMENTS, step[0])) {
    throw new TypeError(
      `a step must be an array that begins with one of ${Object.keys(ARGUMENTS).join(', ')}`,
    )
  }
  const where = `the step ${step[0]}`
  const names = ARGUMENTS[step[0]]
  if (!areAbsent(step.slice(names.length + 1))) {
    throw new TypeError(`${where} takes only ${names.join(', ')}`)
  }
  if (step[0] === 'put') checkFields(where, step[3], PUT_ATTRIBUTES)
  else if (step[0] === 'list') checkFields(where, step[2], LIST_RANGE)
  else if (step[0] === 'deleteRange') checkRange(step[1])
}

const areAbsent = (surplus: readonly unknown[]): boolean =>
  surplus.every((one) => one === undefined)
