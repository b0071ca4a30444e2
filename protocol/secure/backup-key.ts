/**
 * The keys that `backup init` makes: 64 hex digits, of which the last eight are a checksum.
 * `deploy` uses the checksum to tell such a key from an ordinary hash.
 */

import { hash, randomBytes } from 'node:crypto'

const RANDOM_BYTES = 28

export function newBackupKey(): string {
  return withChecksum(randomBytes(RANDOM_BYTES).toString('hex'))
}

export function hasBackupKey(text: string): boolean {
  const words = text.match(/\b[\da-f]{64}\b/g) ?? []
  return words.some((word) => word === withChecksum(word.slice(0, 2 * RANDOM_BYTES)))
}

function withChecksum(digits: string): string {
  return digits + hash('sha256', `raft-p2p backup key ${digits}`).slice(0, 8)
}
