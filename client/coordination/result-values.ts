/**
 * The result of a `once` function as it is stored, and as every caller gets it, the one that ran
 * the function included.
 */

import { warnOnce } from '../../base/options/check.ts'
import { RaftError } from '../../protocol/errors.ts'
import { ONCE_TYPES, RESULT_BYTES_MAX } from '../../protocol/kv/once-results.ts'
import { decodeUtf8 } from '../../protocol/kv/transaction.ts'
import type { KvItem } from '../../protocol/protocol.ts'

export type Result = Pick<KvItem, 'value' | 'mediaType'>

/**
 * Encodes a result. A value that JSON alters gets only a warning: the function has run, and an
 * error would leave the run unfinished for good. It throws for a result that is too large, or that
 * JSON cannot encode at all, such as a BigInt.
 */
export function encodeResult(value: unknown): Result {
  const isBytes = value instanceof Uint8Array
  // `undefined` is stored as an empty value. Bytes are copied, so that this caller gets a plain
  // Uint8Array like the others, not a Buffer.
  const bytes = isBytes ? new Uint8Array(value) : new TextEncoder().encode(jsonOf(value))
  if (bytes.length <= RESULT_BYTES_MAX) {
    return { value: bytes, mediaType: isBytes ? ONCE_TYPES.bytes : ONCE_TYPES.json }
  }
  const message = `the result of once may have at most ${RESULT_BYTES_MAX} bytes, but has ${bytes.length}: put it under a key of its own`
  throw new RaftError({ code: 'too-large', message, retriable: false, maybeApplied: true })
}

export function decodeResult({ value, mediaType }: Result): unknown {
  if (mediaType === ONCE_TYPES.bytes) return value
  return value.length === 0 ? undefined : JSON.parse(decodeUtf8(value))
}

function jsonOf(result: unknown): string {
  function check(this: Record<string, unknown>, name: string, converted: unknown): unknown {
    const kind = changedKind(this[name], Array.isArray(this))
    if (kind === null) return converted
    const found = name === '' ? 'the result' : `"${name}" in the result`
    warnOnce(
      `once stores its result as JSON, which does not keep ${kind}:`,
      `all callers get something else for ${found}. Return plain JSON data, or one Uint8Array`,
    )
    return converted
  }
  return JSON.stringify(result, check) ?? ''
}

/**
 * Describes a value that JSON silently alters, such as a Date or NaN. Returns null for other
 * values.
 */
function changedKind(value: unknown, isInArray: boolean): string | null {
  if (value === undefined) return isInArray ? 'undefined in an array' : null
  if (typeof value === 'number') return Number.isFinite(value) ? null : `the number ${value}`
  if (typeof value === 'function' || typeof value === 'symbol') return `a ${typeof value}`
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return null
  // Plain objects are recognised by the depth of their prototype chain, because each realm has its
  // own Object.prototype.
  const prototype = Object.getPrototypeOf(value)
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return null
  return `an instance of ${value.constructor?.name || 'a class'}`
}
