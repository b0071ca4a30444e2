/**
 * A secret is text or bytes. The record holds both as strings, which is all that a host of version 0.1.0 can load: bytes are base64
 * after a first line that no text has.
 */

/** U+FFFF is a noncharacter. The base64 has a line of its own, so that the log hides it like any line of a secret. */
const BYTES = '\uffff\n'

export function storedSecret(secret: string | Uint8Array): string {
  const isText = typeof secret === 'string' && !secret.startsWith(BYTES)
  return isText ? secret : BYTES + Buffer.from(secret).toString('base64')
}

/** Decodes a stored secret into the text or bytes that the function receives. */
export function secretValue(stored: string): string | Uint8Array {
  return stored.startsWith(BYTES) ? Buffer.from(stored.slice(BYTES.length), 'base64') : stored
}
