/**
 * Proves to a peer that this node knows the members' secret, on a link that has authenticated both
 * node keys. A proof is an HMAC of the ids of both ends under the secret, so that another node
 * cannot use it.
 */
import { createHash, createHmac } from 'node:crypto'
import type { AccessRecord, PeerId } from '../raft/types.ts'

export const PROOF_BYTES = 32

/**
 * Returns one proof for the current secret and each earlier one in `access`, because a receiver
 * that was away knows only an earlier one.
 */
export function memberProofs(access: AccessRecord, from: PeerId, to: PeerId): Uint8Array {
  const secrets = [access.secret, ...access.earlier]
  const proofs = new Uint8Array(secrets.length * PROOF_BYTES)
  for (const [i, secret] of secrets.entries())
    proofs.set(proofOf(secret, from, to), i * PROOF_BYTES)
  return proofs
}

/** Returns whether one of the proofs matches the newest secret that this node knows. */
export function provesMember(
  proofs: Uint8Array,
  access: AccessRecord,
  from: PeerId,
  to: PeerId,
): boolean {
  const wanted = proofOf(access.secret, from, to)
  for (let at = 0; at + PROOF_BYTES <= proofs.length; at += PROOF_BYTES) {
    let difference = 0
    for (const [i, byte] of wanted.entries()) difference |= byte ^ (proofs[at + i] as number)
    if (difference === 0) return true
  }
  return false
}

function proofOf(secret: string, from: PeerId, to: PeerId): Uint8Array {
  return createHmac('sha256', secret).update(`raft-p2p/v1/member/${from}/${to}`).digest()
}

/** Returns the hash under which the replicated state stores an invitation. */
export function hashOfInvitation(key: string): string {
  return createHash('sha256').update(`raft-p2p/v1/invitation/${key}`).digest('hex')
}
