/**
 * The conditions of a write, which the state machine checks in the same step as it writes. Pure.
 */
import { type Checked, integer, text } from '../../../base/pure/shapes.ts'
import { list, optional, record } from '../../../protocol/schema.ts'
import type { ObjectSummary } from './records.ts'

/** Accepts ETags without quotes, and '*'. */
const isEtags = list(text(1024), 100)

export const isCondition = record({
  match: [3, optional(isEtags)],
  noneMatch: [3, optional(isEtags)],
  size: [3, optional(integer(0))],
  modifiedMs: [3, optional(integer(0))],
  version: [3, optional(integer(0))],
})
export type Condition = Checked<typeof isCondition>

/** Requires this version of an object, or with 0 that there is none. */
export function versionCondition(version: number | undefined): Condition {
  if (version === undefined) return {}
  return version === 0 ? { noneMatch: ['*'] } : { match: ['*'], version }
}

export function matchesEtag(etags: readonly string[], etag: string): boolean {
  return etags.includes('*') || etags.includes(etag)
}

/** Returns why the condition does not hold for the object, or null if it holds. */
export function failureOf(
  condition: Condition,
  object: ObjectSummary | null,
): 'NoSuchKey' | 'PreconditionFailed' | null {
  const { match, noneMatch = [] } = condition
  if (object === null) return match === undefined ? null : 'NoSuchKey'
  const holds =
    matchesEtag(match ?? ['*'], object.etag) &&
    !matchesEtag(noneMatch, object.etag) &&
    (['size', 'modifiedMs', 'version'] as const).every(
      (name) => (condition[name] ?? object[name]) === object[name],
    )
  return holds ? null : 'PreconditionFailed'
}

export function isEmpty(condition: Condition): boolean {
  return Object.keys(condition).length === 0
}
