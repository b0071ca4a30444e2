/**
 * Tells whether an unknown field of a transaction could be a guard (a condition for its writes) or
 * a list of steps. Ignoring those would write without the condition, or leave out a write. Anything
 * else, such as a label, is harmless.
 */
import { COMPARE_TARGETS } from '../../protocol/kv/comparisons.ts'
import { STEP_TYPES } from '../../protocol/kv/operation-table.ts'

/**
 * A field whose name contains one of these words, such as `ifRevision: 7`, counts as a guard unless
 * its value is null.
 */
const GUARD_WORD =
  /^(if|unless|guards?|(pre)?cond(itions?)?|compar(es?|isons?)|expect(s|ed)?|dry(run)?|nx|xx|absent|exists)$/
/**
 * With one of these words a field counts as a guard too, unless its value is a string, a number or
 * a date. So `when: new Date()` is harmless.
 */
const WEAK_GUARD_WORD = /^(when|where|checks?|requires?|asserts?|match)$/
const TARGETS: readonly unknown[] = [...COMPARE_TARGETS, 'exists', 'absent']

export function couldBeGuardOrSteps(name: string, value: unknown): boolean {
  if (value === null) return false
  const words = name.split(/[^a-zA-Z]+|(?<=[a-z])(?=[A-Z])/).map((word) => word.toLowerCase())
  if (words.some((word) => GUARD_WORD.test(word))) return true
  const isPlain = typeof value === 'string' || typeof value === 'number' || value instanceof Date
  if (!isPlain && words.some((word) => WEAK_GUARD_WORD.test(word))) return true
  const list = value instanceof Set ? [...value] : value
  return isComparisonOrStep(list) || (Array.isArray(list) && list.some(isComparisonOrStep))
}

/**
 * Recognises a comparison or a step in the library's array form, and in the object forms of the
 * HTTP API and of etcd.
 */
function isComparisonOrStep(value: unknown): boolean {
  if (Array.isArray(value)) {
    return value.length > 1 && (STEP_TYPES.includes(value[0]) || TARGETS.includes(value[1]))
  }
  if (typeof value !== 'object' || value === null) return false
  const names = Object.keys(value)
  if (names.some((name) => /^request_?(put|range|delete)/i.test(name))) return true
  return (
    names.some((name) => /^(key|prefix|from)$/.test(name)) && ('op' in value || 'target' in value)
  )
}
