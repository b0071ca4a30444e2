/**
 * Encrypts values, such as a function's secrets, to hide them from clients that can read every key.
 * Lists, watches, the history and comparisons in transactions all see only the ciphertext. The
 * encryption key is derived from the admin token.
 */
import { createCipheriv, createDecipheriv, createHmac, randomBytes } from 'node:crypto'
import { decodeJson, encodeJson } from '../base/json.ts'

const CIPHER = 'aes-256-gcm'
const NONCE_BYTES = 12
const TAG_BYTES = 16
/** Values are padded to a multiple of this size, to hide the length of a password. */
const BLOCK_BYTES = 256

/**
 * Encrypts a value for `location`, the key under which it is stored. A copy at another location
 * cannot be decrypted.
 */
export function encrypt(value: unknown, location: string, adminToken: string): string {
  const json = encodeJson(value)
  const padded = Buffer.alloc(Math.ceil(json.length / BLOCK_BYTES) * BLOCK_BYTES, ' ')
  padded.set(json)
  const nonce = randomBytes(NONCE_BYTES)
  const cipher = createCipheriv(CIPHER, keyFor(location, adminToken), nonce)
  const parts = [nonce, cipher.update(padded), cipher.final(), cipher.getAuthTag()]
  return Buffer.concat(parts).toString('base64')
}

/** Returns undefined when the text was changed, or was encrypted for another location or token. */
export function decrypt(text: string, location: string, adminToken: string): unknown {
  const bytes = Buffer.from(text, 'base64')
  if (bytes.length < NONCE_BYTES + TAG_BYTES) return undefined
  const cipher = createDecipheriv(
    CIPHER,
    keyFor(location, adminToken),
    bytes.subarray(0, NONCE_BYTES),
  )
  cipher.setAuthTag(bytes.subarray(-TAG_BYTES))
  try {
    const plain = cipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES))
    return decodeJson(Buffer.concat([plain, cipher.final()]))
  } catch {
    return undefined
  }
}

function keyFor(location: string, adminToken: string): Buffer {
  return createHmac('sha256', adminToken).update(`raft-p2p cipher\n${location}`).digest()
}
