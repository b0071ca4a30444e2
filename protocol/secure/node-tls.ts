/**
 * Opens TLS connections to a node, for Node, Bun and Deno. It decides which certificates are
 * trusted, and explains each rejection. It must never let a request out, and with it a token,
 * before the certificate of the other side was accepted.
 */
import { createHash } from 'node:crypto'
import { isIP } from 'node:net'
import { type ConnectionOptions, checkServerIdentity, connect, type TLSSocket } from 'node:tls'
import { LOOK_UP_MS_MAX, needsLookUp } from '../../base/pure/look-up.ts'
import type { TlsTrust } from './tls-trust.ts'

/**
 * A function for the `createConnection` option of node:http and ws: `done` gets the socket once it
 * is safe to write to.
 */
export type OpenTls = (
  options: ConnectionOptions,
  done: (error: Error | null, socket?: TLSSocket) => void,
) => undefined

const HANDSHAKE_MS_MAX = 5_000

/** The node's certificate is not trusted. `code` is the matching RaftErrorCode. */
class UntrustedError extends Error {
  override readonly name = 'UntrustedError'
  readonly code = 'untrusted'
}

export function openTls({ ca, fingerprints = [] }: TlsTrust): OpenTls {
  const known = new Set([...fingerprints, ...fingerprintsIn(ca ?? '')])
  return (options, done) => {
    const host = String(options.host ?? 'localhost').replace(/^\[|\]$/g, '')
    const socket = connect({
      host,
      port: Number(options.port),
      servername: isIP(host) === 0 ? host : '',
      ...(ca === undefined ? {} : { ca }),
      // With fingerprints or a `ca`, refusalOf checks the certificate instead of Node, before any
      // byte of the request is sent.
      rejectUnauthorized: known.size === 0,
    })
    const failed = (error: Error): void => done(explained(error, host))
    socket.once('error', failed)
    socket.once('lookup', () => socket.setTimeout(HANDSHAKE_MS_MAX))
    socket.setTimeout(HANDSHAKE_MS_MAX + (needsLookUp(host) ? LOOK_UP_MS_MAX : 0), () =>
      socket.destroy(
        new Error(
          `no TLS handshake in time: the server has not finished it within ${HANDSHAKE_MS_MAX} ms. Check the address, and that the node runs with --tls-cert`,
        ),
      ),
    )
    socket.once('secureConnect', () => {
      const refusal = refusalOf(socket, host, known)
      if (refusal === null) {
        socket.off('error', failed)
        socket.setTimeout(0)
        done(null, socket)
      } else socket.destroy(refusal)
    })
    return undefined
  }
}

function refusalOf(socket: TLSSocket, host: string, known: ReadonlySet<string>): Error | null {
  const certificate = socket.getPeerCertificate()
  // Node returns an empty object when there is no certificate.
  if (certificate.raw !== undefined && known.has(sha256(certificate.raw))) return null
  const mismatch = checkServerIdentity(host, certificate)
  if (socket.authorized) return mismatch ?? null
  // `authorizationError` is typed as Error, but is the error code as a string.
  const reason = String(socket.authorizationError)
  if (reason === mismatch?.message || reason.includes('ALTNAME')) return mismatch ?? null
  return Object.assign(new Error(reason), { code: reason })
}

/** Returns the SHA-256 fingerprint, in hex, of each certificate in a PEM text. */
export function fingerprintsIn(pem: string): string[] {
  const blocks = pem.matchAll(/-----BEGIN CERTIFICATE-----([^-]+)-----END CERTIFICATE-----/g)
  return [...blocks].map(([, base64 = '']) => sha256(Buffer.from(base64, 'base64')))
}

function sha256(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}

const REASONS: Readonly<Record<string, string>> = {
  DEPTH_ZERO_SELF_SIGNED_CERT: 'it is self-signed',
  SELF_SIGNED_CERT_IN_CHAIN: 'its authority is not known here',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: 'its authority is not known here',
  UNABLE_TO_GET_ISSUER_CERT: 'its authority is not known here',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: 'its authority is not known here',
  CERT_HAS_EXPIRED: 'it has expired',
  CERT_NOT_YET_VALID: 'it is not valid yet; compare the clocks',
  CERT_REVOKED: 'it was revoked',
}

function explained(error: Error, host: string): Error {
  const { code = '' } = error as NodeJS.ErrnoException
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    const { subjectaltname = '' } = (error as { cert?: { subjectaltname?: string } }).cert ?? {}
    const names = subjectaltname.replaceAll(/DNS:|IP Address:/g, '') || 'another name'
    return new UntrustedError(`its certificate is for ${names} and not for ${host}`)
  }
  const reason = REASONS[code]
  if (reason !== undefined) return new UntrustedError(`its certificate is not trusted: ${reason}`)
  if (code === 'EPROTO' || /wrong version number|packet length too long/i.test(error.message)) {
    return new Error('it does not speak TLS: connect with ws:// in place of wss://')
  }
  return error
}
