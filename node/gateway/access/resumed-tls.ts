/**
 * Works around Deno, which reports every certificate of a resumed TLS session as authorized, even
 * one that it had refused. So each server remembers whether a certificate was accepted in a full
 * handshake.
 */
import type { Server, Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'

/**
 * The most certificates that are remembered. Any further one is accepted only in a full handshake,
 * and not in a resumed session.
 */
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
    // Once a certificate was refused, that is never overwritten, because the session of the refused
    // handshake can still be resumed.
    if (!isResumed && (earlier ?? verdicts.size < VERDICTS_MAX))
      verdicts.set(fingerprint, socket.authorized)
  })
}

/** Call it when the server's client CAs may have changed. */
export function forgetVerdicts(server: Server): void {
  verdictsOf.get(server)?.clear()
}

export function isAuthorized(socket: Socket): boolean {
  return IS_DENO ? verified.has(socket) : (socket as Partial<TLSSocket>).authorized === true
}
