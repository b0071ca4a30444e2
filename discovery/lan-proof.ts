/**
 * Lets an mDNS answer show that its node knows the topic. A stranger on the LAN can copy the
 * service name from a question, but cannot make a proof, and a replayed one expires within half an
 * hour.
 * Only the founding rule F11 uses the proof: a blank node waits longer for a node that has given
 * one. A link still proves the topic in its own handshake.
 */
import { createHmac } from 'node:crypto'

/** The periods before and after the present one count too, because wall clocks differ. */
const PERIOD_MS = 10 * 60_000

export function lanProof(secret: Uint8Array, nodeKey: string, wallMs = Date.now()): string {
  const text = `raft-p2p lan proof ${nodeKey} ${Math.floor(wallMs / PERIOD_MS)}`
  return createHmac('sha256', secret).update(text).digest('hex').slice(0, 32)
}

export function isLanProof(proof: string, secret: Uint8Array, nodeKey: string): boolean {
  return [0, -PERIOD_MS, PERIOD_MS].some(
    (ms) => proof === lanProof(secret, nodeKey, Date.now() + ms),
  )
}
