/**
 * A new Ed25519 key pair, made without loading a native package, so that quick commands stay quick.
 */
import { generateKeyPairSync } from 'node:crypto'

/** The byte offsets of the raw 32-byte keys in their DER encodings (RFC 8410, sections 4 and 7). */
const PUBLIC_KEY_AT = 12
const SEED_AT = 16
const KEY_BYTES = 32

/**
 * libsodium's layout: a public key of 32 bytes, and a secret key that is the seed and then the
 * public key.
 */
export function newKeyPair(): { publicKey: Uint8Array; secretKey: Uint8Array } {
  // Ask for encoded keys rather than KeyObjects. Node can deadlock if the key generation job is
  // garbage-collected while one of its KeyObjects is exported as a JWK.
  const der = generateKeyPairSync('ed25519', {
    publicKeyEncoding: { type: 'spki', format: 'der' },
    privateKeyEncoding: { type: 'pkcs8', format: 'der' },
  })
  const publicKey = Buffer.from(der.publicKey.subarray(PUBLIC_KEY_AT, PUBLIC_KEY_AT + KEY_BYTES))
  const seed = der.privateKey.subarray(SEED_AT, SEED_AT + KEY_BYTES)
  return { publicKey, secretKey: Buffer.concat([seed, publicKey]) }
}
