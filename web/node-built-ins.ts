/**
 * Browser replacements for the Node.js built-ins that the production node uses. build.ts aliases
 * node:crypto and node:zlib to this file, so the build fails when the node imports a name that is
 * not here.
 */
import { hmac } from '@noble/hashes/hmac.js'
import { sha256 } from '@noble/hashes/sha2.js'

type Input = string | Uint8Array

function inputBytes(input: Input): Uint8Array {
  return typeof input === 'string' ? new TextEncoder().encode(input) : input
}

function asNodeHash(
  algorithm: string,
  inner: { update(bytes: Uint8Array): unknown; digest(): Uint8Array },
) {
  if (algorithm !== 'sha256')
    throw new Error(`the browser build has only the hash sha256, not ${algorithm}`)
  return {
    update(input: Input) {
      inner.update(inputBytes(input))
      return this
    },
    digest(encoding?: BufferEncoding) {
      const bytes = Buffer.from(inner.digest())
      return encoding === undefined ? bytes : bytes.toString(encoding)
    },
  }
}

export function createHash(algorithm: string) {
  return asNodeHash(algorithm, sha256.create())
}

export function createHmac(algorithm: string, key: Input) {
  return asNodeHash(algorithm, hmac.create(sha256, inputBytes(key)))
}

export function randomBytes(): never {
  throw new Error(
    'bug: a simulated node must take random numbers from its seed, not from randomBytes',
  )
}

const CRC_TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? 0xedb88320 ^ (crc >>> 1) : crc >>> 1
  return crc
})

export function crc32(input: Input, before = 0): number {
  let crc = ~before
  for (const byte of inputBytes(input)) crc = (CRC_TABLE[(crc ^ byte) & 0xff] ?? 0) ^ (crc >>> 8)
  return ~crc >>> 0
}
