/**
 * When one instance connects to another, workerd refuses a peer whose wall clock is over 30 s off,
 * because its handshake signs the time. So the receiving host signs the handshake again, with the
 * time of its own machine. The time guards against a replay, which the encrypted member links
 * prevent already.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'

const PROOF = /(?<=\r\ncf-cluster-auth: )([\da-f]+)\.(\d+)\.([\da-f]+)\.([\da-f]{64})(?=\r\n)/

/** `address` is that of the dialled instance. A head without a valid proof stays as it is. */
export function withLocalTime(head: string, key: string, address: string): string {
  return head.replace(
    PROOF,
    (proof, instance: string, timeMs: string, nonce: string, mac: string) => {
      const macAt = (ms: string): Buffer =>
        createHmac('sha256', key)
          .update(['workerd cluster connect v2', instance, address, ms, nonce].join('\n'))
          .digest()
      if (!timingSafeEqual(macAt(timeMs), Buffer.from(mac, 'hex'))) return proof
      const nowMs = `${Date.now()}`
      return [instance, nowMs, nonce, macAt(nowMs).toString('hex')].join('.')
    },
  )
}
