/** What the probes that need no token may tell of a node's readiness. */
import type { IncomingMessage } from 'node:http'
import type { Service } from '../../service.ts'

export type Readiness = ReturnType<Service['readiness']>

/**
 * Returns the readiness for an unauthenticated caller. The reason may name members and addresses,
 * so another machine does not get it over IPv6, where the port is often public without its operator
 * having asked for that.
 */
export function openReadiness(
  service: Service,
  { socket }: Pick<IncomingMessage, 'socket'>,
): Readiness {
  const readiness = service.readiness()
  const isFarIPv6 = /^[\da-f]+:/i.test(socket.remoteAddress ?? '')
  return readiness.ready || !isFarIPv6 ? readiness : { ready: false, reason: 'not ready' }
}
