/**
 * JSON as ASCII bytes, for the rare messages that must stay readable by every later version. Pure
 * code may not use TextEncoder, and needs none here, because non-ASCII characters are written as \u
 * escapes.
 */

export function encodeAsciiJson(value: unknown): Uint8Array {
  const text = JSON.stringify(value).replace(
    /[\x80-\uffff]/g,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
  const bytes = new Uint8Array(text.length)
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at)
  return bytes
}

/**
 * Returns undefined when the bytes are not ASCII or not JSON. The caller still has to validate the
 * shape.
 */
export function decodeAsciiJson(bytes: Uint8Array): unknown {
  for (let at = 0; at < bytes.length; at++) if ((bytes[at] as number) > 0x7f) return undefined
  let text = ''
  // The bytes are converted in chunks, because the number of arguments of a call is limited.
  for (let at = 0; at < bytes.length; at += 8192) {
    text += String.fromCharCode.apply(null, bytes.subarray(at, at + 8192) as unknown as number[])
  }
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
