/**
 * The replies that the cluster keeps for repeats, as they lie in memory: text with one character for each byte. A small Uint8Array takes
 * 200 bytes more than its content, a small text 20, and there are hundreds of thousands of them. Keys that are looked up in a Map are
 * packed in the same way. Pure.
 */

/** Above this a reply stays as it came: packing and hashing a text costs ten times as much a byte. */
const SMALL_REPLY_BYTES = 1024

export type KeptReply = string | Uint8Array

/** The bytes must not change any more. */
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
