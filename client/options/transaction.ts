/** Checks a transaction as a program wrote it. Nothing in it is ignored: a misspelt guard must not make a write without a condition. */
import { COMPARE_TARGETS, RELATIONS } from '../../protocol/kv/comparisons.ts'
import type {
  Compare,
  ListRange,
  PutAttributes,
  RangeLike,
  Step,
  TransactionParts,
} from '../../protocol/kv/transaction.ts'
import {
  ANY,
  checkFields,
  checkOptions,
  FLAG,
  type Kind,
  MS,
  NUMBER,
  type Rules,
  TEXT,
} from '../../protocol/options/check.ts'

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

/** What stands behind the name of each step. */
const ARGUMENTS: { readonly [Name in Step[0]]: readonly string[] } = {
  put: ['key', 'value', 'attributes'],
  append: ['key', 'value'],
  increment: ['key', 'by'],
  delete: ['key'],
  deleteRange: ['range'],
  get: ['key'],
  list: ['prefix', 'range'],
}

/** Throws TypeError. */
export function checkedTransaction(
  given: TransactionInput<Steps, Steps>,
): TransactionParts<Steps, Steps> {
  checkFields('a transaction', given, PARTS)
  if (Object.values(given).includes(null as never))
    throw new TypeError('a part of a transaction is null')
  if ((given.if && given.compare) || (given.do && given.then)) {
    throw new TypeError('a transaction has "if" or "compare", and "do" or "then", but not both')
  }
  const steps = given.do ?? given.then
  if (!steps && !given.else) throw new TypeError('a transaction needs steps in "do"')
  const parts = { if: given.if ?? given.compare ?? [], do: steps ?? [], else: given.else ?? [] }
  parts.if.forEach(checkComparison)
  parts.do.forEach(checkStep)
  parts.else.forEach(checkStep)
  return parts
}

/** Outside a transaction an unknown name is an error only if it may be meant as the end: without one, all later keys are deleted. */
export function checkRange(range: RangeLike, isStep = false): void {
  if (typeof range !== 'object' || range === null) {
    throw new TypeError('deleteRange takes { prefix } or { from, to }')
  }
  const hasEnd = 'prefix' in range || range.to !== undefined
  const check = hasEnd && !isStep ? checkOptions : checkFields
  check(
    'the range of deleteRange',
    range,
    'prefix' in range ? { prefix: ANY } : { from: ANY, to: ANY },
  )
}

function checkComparison(compare: Compare): void {
  const [, target, relation, , ...rest]: readonly unknown[] = Array.isArray(compare) ? compare : []
  const isRight =
    target === 'exists' || target === 'absent'
      ? compare.slice(2).every((one) => one === undefined)
      : COMPARE_TARGETS.includes(target as never) &&
        RELATIONS.includes(relation as never) &&
        rest.length === 0
  if (isRight) return
  throw new TypeError(
    `a comparison is [key, "exists"], [key, "absent"] or [key, target, relation, operand], with a target of ${COMPARE_TARGETS.join(', ')} and a relation of ${RELATIONS.join(' ')}`,
  )
}

function checkStep(step: Step): void {
  if (!Array.isArray(step) || !Object.hasOwn(ARGUMENTS, step[0])) {
    throw new TypeError(
      `a step is an array that begins with one of ${Object.keys(ARGUMENTS).join(', ')}`,
    )
  }
  const names = ARGUMENTS[step[0]]
  if (step.some((one, at) => at > names.length && one !== undefined)) {
    throw new TypeError(`the step ${step[0]} takes only ${names.join(', ')}`)
  }
  if (step[0] === 'put') checkFields('the step put', step[3], PUT_ATTRIBUTES)
  else if (step[0] === 'list') checkFields('the step list', step[2], LIST_RANGE)
  else if (step[0] === 'deleteRange') checkRange(step[1], true)
}
