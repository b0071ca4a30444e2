/** Bounds on the JSON of clients, checked before it is parsed. */
import { excessOfJson, JSON_DEPTH_MAX } from '../../../base/json-measure.ts'
import type { GatewayLimits } from '../limits.ts'
import { refuse } from './refusal.ts'

const VALUES_MAX = 50_000
/**
 * The JSON values allowed per unit of `stepsMax`, the limit on the steps of a transaction: enough
 * for a transaction's comparison and one operation in each of its two branches.
 */
const VALUES_PER_STEP = 24

/**
 * Throws a Refusal when the JSON is nested too deeply or has too many values. What passes may still
 * be malformed.
 */
export function requireBoundedJson(
  json: Uint8Array,
  { stepsMax }: Pick<GatewayLimits, 'stepsMax'>,
): void {
  const valuesMax = Math.max(VALUES_MAX, VALUES_PER_STEP * stepsMax)
  const excess = excessOfJson(json, { depthMax: JSON_DEPTH_MAX, valuesMax })
  if (excess === 'depth') {
    throw refuse('too-large', `JSON may be nested at most ${JSON_DEPTH_MAX} levels deep`)
  }
  if (excess === 'values') {
    const steps = `a transaction at most ${stepsMax} comparisons and steps`
    throw refuse('too-large', `JSON may have at most ${valuesMax} values, and ${steps}`)
  }
}
