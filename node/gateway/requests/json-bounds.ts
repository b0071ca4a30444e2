/**
 * Bounds on the JSON of clients, checked before it is parsed. `JSON.parse` cannot be interrupted, and its time and memory grow with the number
 * of values far more than with their bytes.
 */
import type { GatewayLimits } from '../limits.ts'
import { refuse } from './refusal.ts'

export const JSON_DEPTH_MAX = 64
const VALUES_MAX = 50_000
/** A comparison and two steps, with all their fields. */
const VALUES_PER_STEP = 24

const [QUOTE, BACKSLASH, COMMA, LIST, LIST_END, OBJECT, OBJECT_END] = Uint8Array.from(
  '"\\,[]{}',
  (char) => char.charCodeAt(0),
)

/** Throws a Refusal. What passes may still be malformed. */
export function requireBoundedJson(
  json: Uint8Array,
  { stepsMax }: Pick<GatewayLimits, 'stepsMax'>,
): void {
  const valuesMax = Math.max(VALUES_MAX, VALUES_PER_STEP * stepsMax)
  let depth = 0
  let values = 1
  for (let at = 0; at < json.length && depth <= JSON_DEPTH_MAX && values <= valuesMax; at++) {
    const byte = json[at]
    if (byte === QUOTE) {
      for (at++; at < json.length && json[at] !== QUOTE; at++) if (json[at] === BACKSLASH) at++
    } else if (byte === COMMA) values++
    else if (byte === LIST_END || byte === OBJECT_END) depth--
    else if (byte === LIST || byte === OBJECT) {
      depth++
      values++
    }
  }
  if (depth > JSON_DEPTH_MAX) {
    throw refuse('too-large', `JSON is nested at most ${JSON_DEPTH_MAX} levels deep`)
  }
  if (values > valuesMax) {
    const steps = `a transaction at most ${stepsMax} comparisons and steps`
    throw refuse('too-large', `JSON has at most ${valuesMax} values, and ${steps}`)
  }
}
