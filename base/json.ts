/**
 * JSON as UTF-8 bytes. What is decoded here comes from outside: the caller still has to check its
 * shape.
 */

const ENCODER = new TextEncoder()
const DECODER = new TextDecoder('utf-8', { fatal: true })

export function encodeJson(value: unknown): Uint8Array {
  return ENCODER.encode(JSON.stringify(value))
}

/** Returns undefined when the bytes are not UTF-8, or not JSON. */
export function decodeJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(DECODER.decode(bytes))
  } catch {
    return undefined
  }
}

/** Returns null when the bytes are not a JSON object. */
export function decodeJsonObject(bytes: Uint8Array): Record<string, unknown> | null {
  const value = decodeJson(bytes)
  const isObject = typeof value === 'object' && value !== null && !Array.isArray(value)
  return isObject ? (value as Record<string, unknown>) : null
}
