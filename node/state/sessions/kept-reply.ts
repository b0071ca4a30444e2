/**
 * The in-memory form of the replies that are kept for retries: a *packed* string with one character
 * per byte. A small Uint8Array has 200 bytes of overhead and a small string 20, and there are
 * hundreds of thousands of replies. Keys of Maps are packed in the same way. Pure.
 */

/**
 * A larger reply stays a Uint8Array: packing and hashing a string costs ten times as much per byte.
 */
const SMALL_REPLY_BYTES = 1024

export type KeptReply = string | Uint8Array

/** Returns the form in which to keep a reply. The caller must not change `bytes` afterwards. */
export function keepReply(bytes: Uint8Array): KeptReply {
  return bytes.length > SMALL_REPLY_BYTES ? bytes : packBytes(bytes)
}

export function bytesOfReply(kept: KeptReply): Uint8Array {
  return typeof kept === 'string' ? unpackBytes(kept) : kept
}

/** `String.fromCharCode` takes its characters as arguments, whose number has a limit. */
const CHUNK_BYTES = 4096

export function packBytes(bytes: Uint8Array): string {
  if (bytes.length <= CHUNK_BYTES) return toLatin1(bytes)
  let text = ''
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) {
    text += toLatin1(bytes.subarray(at, at + CHUNK_BYTES))
  }
  return text
}

export function unpackBytes(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i)
  return bytes
}

function toLatin1(bytes: Uint8Array): string {
  return String.fromCharCode.apply(null, bytes as unknown as number[])
}
