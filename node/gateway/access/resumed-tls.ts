/**
 * Deno calls every certificate of a resumed TLS session authorized, even one that it had refused.
 * So each server remembers what its full handshakes have said of a certificate.
 */
import type { Server, Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'

/** Further certificates count only after a full handshake. */
const VERDICTS_MAX = 10_000
const IS_DENO = 'Deno' in globalThis

const verdictsOf = new WeakMap<Server, Map<string, boolean>>()
const verified = new WeakSet<Socket>()

export function rememberVerdicts(server: Server): void {
  if (!IS_DENO) return
  const verdicts = new Map<string, boolean>()
  verdictsOf.set(server, verdicts)
  server.prependListener('secureConnection', (socket: TLSSocket) => {
    const fingerprint = socket.getPeerCertificate()?.fingerprint256
    if (!fingerprint) return
    const earlier = verdicts.get(fingerprint)
    const isResumed = socket.isSessionReused()
    if (isResumed ? earlier : socket.authorized) verified.add(socket)
    // A refusal stays, because the session of that handshake can still be resumed.
    if (!isResumed && (earlier ?? verdicts.size < VERDICTS_MAX))
      verdicts.set(fingerprint, socket.authorized)
  })
}

/** Call it when the server's authorities may have changed. */
export function forgetVerdicts(server: Server): void {
  verdictsOf.get(server)?.clear()
}

export function isAuthorized(socket: Socket): boolean {
  return IS_DENO ? verified.has(socket) : (socket as Partial<TLSSocket>).authorized === true
}
