/**
 * Calls of the functions of a state machine that was made with `defineMachine`
 * (node/state/defined/defined-machine.ts). A call is `["name", ...arguments]`, the result
 * `{"value": ...}` or `{"error": "message"}`, as JSON with non-ASCII characters escaped, because
 * the pure state machine has no UTF-8 decoder.
 */

import { decodeJsonObject } from '../base/json.ts'
import { excessOfJson, JSON_DEPTH_MAX } from '../base/json-measure.ts'
import { RaftError } from './errors.ts'

/** The array around the arguments adds one level of nesting. */
const CALL_LIMITS = { depthMax: JSON_DEPTH_MAX + 1, valuesMax: Number.POSITIVE_INFINITY }

export function encodeCall(name: string, args: readonly unknown[]): Uint8Array {
  // Without this check, a string passed as `args` would be spread into its characters.
  if (!Array.isArray(args))
    throw new TypeError(
      `the arguments of "${name}" belong in an array, even if there is only one: pass [value]`,
    )
  const text = JSON.stringify([name, ...args])
  const ascii = text.replace(
    /[\u0080-\uffff]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
  const call = new TextEncoder().encode(ascii)
  if (excessOfJson(call, CALL_LIMITS) === null) return call
  const message = `the arguments of "${name}" may be nested at most ${JSON_DEPTH_MAX} levels deep, but are deeper`
  throw new RaftError({ code: 'too-large', message, retriable: false, maybeApplied: false })
}

/**
 * Throws a RaftError with `command-failed` when the function threw, and with `internal` when the
 * bytes are no such result.
 */
export function readResult(bytes: Uint8Array): unknown {
  const result = decodeJsonObject(bytes)
  if (result !== null && 'value' in result) return result.value
  const isError = typeof result?.error === 'string'
  throw new RaftError({
    code: isError ? 'command-failed' : 'internal',
    message: isError
      ? `${result.error}`
      : 'the state machine of this cluster has no such functions: call and ask need one made with defineMachine',
    retriable: false,
    maybeApplied: false,
  })
}
