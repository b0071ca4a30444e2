/**
 * Adapts the runtime's HTTP parser to RFC 9110 and 9112: `Upgrade` headers, absolute-form targets,
 * and requests that do not parse.
 */
import { IncomingMessage } from 'node:http'
import { type Refusal, refuse } from '../../requests/refusal.ts'
import { splitAuthority } from './request-target.ts'

/**
 * Only the upgrade of a GET to WebSocket is taken. A server may ignore other offers, such as the
 * h2c that Java's HttpClient sends with every request.
 */
function wantsWebSocket({ method, headers }: IncomingMessage): boolean {
  return method === 'GET' && /\bwebsocket\b/i.test(headers.upgrade ?? '')
}

/**
 * Hides other upgrade offers from Deno, which ignores `shouldUpgradeCallback`. With
 * `upgrade` false it serves an ordinary request.
 */
class WebSocketUpgradesOnly extends IncomingMessage {
  /** Not private, and without an initial value: the constructor of the base class sets it. */
  declare offersUpgrade: boolean | null

  get upgrade(): boolean {
    return this.offersUpgrade === true && (this.method === 'CONNECT' || wantsWebSocket(this))
  }

  set upgrade(isOffered: boolean | null) {
    this.offersUpgrade = isOffered
  }
}

/**
 * The options of `createServer` that make it ignore offers to upgrade to anything but WebSocket.
 */
export const UPGRADE_SETTINGS = {
  IncomingMessage: WebSocketUpgradesOnly,
  shouldUpgradeCallback: wantsWebSocket,
}

/**
 * The authority of an absolute target replaces `Host` (RFC 9112, 3.2.2), so that the access rules
 * judge the name that the caller used.
 */
export function useOriginForm(request: IncomingMessage): void {
  const absolute = splitAuthority(request.url ?? '')
  if (absolute === null) return
  request.url = absolute.rest
  request.headers.host = absolute.authority
}

/**
 * Returns the size limit of a request head. It fits two percent-encoded keys, as in `prefix` and
 * `after`, and the headers.
 */
export function headBytesMaxFor(keyBytesMax: number): number {
  return Math.max(16 * 1024, 10 * 1024 + 6 * keyBytesMax)
}

/**
 * Returns the refusal and the status for a request that the HTTP parser rejected, or that timed
 * out.
 */
export function refusalOfUnparsed(
  { code }: NodeJS.ErrnoException,
  headBytesMax: number,
): { readonly refusal: Refusal; readonly status: number } {
  if (code === 'HPE_HEADER_OVERFLOW') {
    const message = `the URL and the headers may have at most ${headBytesMax} bytes together`
    return { refusal: refuse('too-large', message), status: 431 }
  }
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT') {
    return {
      refusal: refuse(
        'timeout',
        'the request did not arrive in time: the client has not sent all of its headers and body',
      ),
      status: 408,
    }
  }
  const message =
    code === 'HPE_INVALID_URL'
      ? 'the URL is malformed: spaces and bytes beyond ASCII must be percent-encoded'
      : `the request is not valid HTTP/1.1 (${code})`
  return { refusal: refuse('bad-request', message), status: 400 }
}
