/** Authenticates callers of the etcd API by the rules of every other route (access/access.ts). A client certificate also gives the write role. */
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import type { Access, Asking, Caller } from '../access/access.ts'
import { Refusal } from '../requests/refusal.ts'
import { INVALID_TOKEN, NO_CREDENTIALS } from './status.ts'

/** Rejects with a Status or a Refusal. etcd's clients send their token bare, as `token` or `authorization`. */
export async function callerOf(access: Access, asking: Asking): Promise<Caller> {
  const { socket, httpVersion } = asking
  const { token, authorization, ...headers } = asking.headers
  const given = (token || authorization)?.toString().replace(/^Bearer +/i, '')
  // A browser sends its client certificate on behalf of any web page, so certificates count only for other programs.
  const isProgram = headers.origin === undefined && headers['sec-fetch-site'] === undefined
  if (!given && isProgram && hasCertificate(socket)) return { role: 'write', origin: null }
  const shown = given ? { ...headers, authorization: `Bearer ${given}` } : headers
  const caller = await access({ headers: shown, socket, httpVersion })
  if (!(caller instanceof Refusal)) return caller
  if (caller.body.code !== 'unauthorised') throw caller
  throw given ? INVALID_TOKEN : NO_CREDENTIALS
}

/** Returns whether the client showed a certificate that the client CA accepts. A resumed TLS session is `authorized` even with no certificate. */
function hasCertificate(socket: Socket): boolean {
  const secure = socket as Partial<TLSSocket>
  // Deno forgets in a resumed TLS session that the certificate was refused, so there such a session never counts.
  if ('Deno' in globalThis && secure.isSessionReused?.() !== false) return false
  return secure.authorized === true && secure.getPeerCertificate?.()?.raw !== undefined
}
