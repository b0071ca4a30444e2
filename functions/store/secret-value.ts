/**
 * A function's secret is text or bytes. Both are stored as strings: bytes are base64 after a marker
 * line. A text that happens to begin with the marker is stored as bytes.
 */

/**
 * The marker. U+FFFF is a noncharacter. The base64 has a line of its own, because secrets are
 * redacted from a function's output line by line.
 */
const BYTES = '\uffff\n'

export function storedSecret(secret: string | Uint8Array): string {
  const isText = typeof secret === 'string' && !secret.startsWith(BYTES)
  return isText ? secret : BYTES + Buffer.from(secret).toString('base64')
}

/** Decodes a stored secret into the text or bytes that the function receives. */
export function secretValue(stored: string): string | Uint8Array {
  return stored.startsWith(BYTES) ? Buffer.from(stored.slice(BYTES.length), 'base64') : stored
}
