/**
 * JSON as ASCII bytes, for the rare messages that must stay readable by every later version. Pure
 * code may not use TextEncoder, and needs none here, because non-ASCII characters are written as \u
 * escapes.
 */

export function encodeAsciiJson(value: unknown): Uint8Array {
  const text = JSON.stringify(value)
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    if (code > 0x7f) return encodeEscaped(text)
    bytes[i] = code
  }
  return bytes
}

function encodeEscaped(text: string): Uint8Array {
  let length = text.length
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) > 0x7f) length += 5
  const bytes = new Uint8Array(length)
  for (let i = 0, at = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    bytes[at++] = code > 0x7f ? 0x5c : code
    if (code <= 0x7f) continue
    bytes[at++] = 0x75
    for (let shift = 12; shift >= 0; shift -= 4)
      bytes[at++] = '0123456789abcdef'.charCodeAt((code >> shift) & 15)
  }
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
