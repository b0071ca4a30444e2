/**
 * Checks a transaction as a program wrote it. An unknown field that looks like a guard (a
 * condition, such as a misspelt `if`) or like steps is refused, because ignoring it would change
 * what is written. Any other unknown field gets one warning.
 */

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
  warnOnce,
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
import { couldBeGuardOrSteps } from './guards.ts'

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

const BOUND = /^(from|to|start|end|after|limit)$/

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
  checkFields('a transaction', given, PARTS, couldBeGuardOrSteps)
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

/**
 * Validates the range of deleteRange. Without `prefix` and `to` an unknown field is an error,
 * because a misspelt `to` would delete all later keys. In a transaction step, a field that looks
 * like a guard or a bound is an error too.
 */
export function checkRange(range: RangeLike, isStep = false): void {
  if (typeof range !== 'object' || range === null) {
    throw new TypeError('deleteRange takes { prefix } or { from, to }')
  }
  const where = 'the range of deleteRange'
  const rules = 'prefix' in range ? { prefix: ANY } : { from: ANY, to: ANY }
  if (!('prefix' in range) && range.to === undefined) checkFields(where, range, rules)
  else if (isStep) checkFields(where, range, rules, couldNarrowRange)
  else checkOptions(where, range, rules)
}

function couldNarrowRange(name: string, value: unknown): boolean {
  return BOUND.test(name) || couldBeGuardOrSteps(name, value)
}

function checkComparison(compare: Compare): void {
  const [, target, ...rest]: readonly unknown[] = Array.isArray(compare) ? compare : []
  const isUnary = target === 'exists' || target === 'absent'
  // A third element after `exists` or `absent` is ignored, so one that looks meant to change the
  // test (a falsy value or a relation) is refused. Otherwise `[key, 'exists', false]` would
  // silently test that the key exists.
  const isRight = isUnary
    ? rest[0] === undefined || (Boolean(rest[0]) && !RELATIONS.includes(rest[0] as never))
    : COMPARE_TARGETS.includes(target as never) && RELATIONS.includes(rest[0] as never)
  if (isRight && isHarmless('a comparison', rest.slice(isUnary ? 0 : 2))) return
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
  if (!isHarmless(where, step.slice(names.length + 1))) {
    throw new TypeError(`${where} takes only ${names.join(', ')}`)
  }
  if (step[0] === 'put') checkStepOptions(where, step[3], PUT_ATTRIBUTES)
  else if (step[0] === 'list') checkStepOptions(where, step[2], LIST_RANGE)
  else if (step[0] === 'deleteRange') checkRange(step[1], true)
}

function checkStepOptions(where: string, options: unknown, rules: Record<string, Kind>): void {
  if (typeof options !== 'object') checkOptions(where, options, rules)
  else if (couldBeGuardOrSteps('', options)) {
    throw new TypeError(
      `${where} takes options, but got a comparison or a step: give each its own element of "if" or "do"`,
    )
  } else checkFields(where, options, rules, couldBeGuardOrSteps)
}

/**
 * Returns false when a surplus element of a comparison or a step could be a guard or a step. Other
 * surplus elements get a warning.
 */
function isHarmless(where: string, surplus: readonly unknown[]): boolean {
  if (surplus.every((one) => one === undefined)) return true
  const fields = surplus.flatMap((one) => (one?.constructor === Object ? Object.entries(one) : []))
  const suspects = [['', surplus] as const, ...surplus.map((one) => ['', one] as const), ...fields]
  if (suspects.some(([name, value]) => couldBeGuardOrSteps(name, value))) return false
  warnOnce(where, 'ignores its surplus elements')
  return true
}
