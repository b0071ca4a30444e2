/**
 * The client key. Once the cluster has rotated its secret, a client needs this key besides the
 * topic. A node sends the key to the clients that are connected during the rotation. The key is
 * derived from the new secret, which the members hold, and does not reveal it.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'

export const CLIENT_KEY_BYTES = 32

/** Derives the client key from an epoch's secret, which is given as 64 hex digits. */
export function clientKeyOf(secret: string): Uint8Array {
  return createHmac('sha256', secret).update('raft-p2p/v1/client').digest()
}

/**
 * Returns a proof of the key, in 64 hex digits. It is bound to one connection, so that the node
 * cannot replay it elsewhere.
 */
export function clientProof(key: Uint8Array, handshakeHash: Uint8Array): string {
  return createHmac('sha256', key).update(handshakeHash).digest('hex')
}

export function provesKey(
  proofs: readonly string[],
  key: Uint8Array,
  handshakeHash: Uint8Array,
): boolean {
  const wanted = Buffer.from(clientProof(key, handshakeHash))
  return proofs.some((proof) => timingSafeEqual(Buffer.from(proof), wanted))
}
