/**
 * Decides which callers may use the node, and in which role. With `access=open`, a local program of
 * the node's own user may read and write without a token. Only the kernel can tell that. The
 * request itself can only disqualify its caller: Origin and Sec-Fetch-Site reveal a web page in a
 * local browser, Host reveals DNS rebinding, and forwarding headers reveal a proxy. Nothing here
 * may look at the path or log a token.
 */

import { hash, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { advice, onCluster, onMachine, plain } from '../../../base/pure/advice.ts'
import { isLoopbackHost } from '../../../base/pure/loopback.ts'
import { type ErrorBody, errorBody, TOKEN_SUBPROTOCOL_PREFIX } from '../../../protocol/protocol.ts'
import { CLIENT_ROLES, type ClientRole } from '../../../protocol/secure/client-hello.ts'
import { NO_SUCH_TOKEN } from '../../../protocol/secure/roaming-token.ts'
import { Refusal, refuse } from '../requests/refusal.ts'
import type { User } from '../requests/users/user-service.ts'
import type { TokenEpochs, Tokens } from './client-tokens.ts'
import type { IsSameUser } from './same-user.ts'

export interface AccessOptions extends TokenEpochs {
  /** Whether local programs of the node's own user need a token too. */
  readonly requireToken: boolean
  /**
   * Names under which this node is addressed besides the loopback ones: its bound and advertised
   * hosts.
   */
  readonly hosts?: readonly string[]
  /** Called with the first request of each connection that is admitted without a token. */
  readonly onTokenless?: ((request: Asking) => void) | undefined
}

export interface Caller {
  readonly role: ClientRole
  /** The named user, whose grants narrow the role. */
  readonly user?: User
  /** The Origin to name in CORS headers, or null when the request has none. */
  readonly origin: string | null
  /**
   * The epoch of the caller's token or ticket. Absent when it sent neither, or the accepted tokens
   * were configured without an epoch.
   */
  readonly epoch?: number
  /**
   * Set when the caller sent no token and runs as the node's user, so it could read the admin token
   * in the data directory.
   */
  readonly isSameUser?: true
  /**
   * Set when the caller watches with a *ticket*, a signed expiry time that stands in for a token.
   * Returns a signed extension of the ticket's lifetime, to append to the id of each server-sent
   * event. The browser sends the last id back when it reconnects (tickets.ts).
   */
  readonly idSuffix?: () => string
}

/** The parts of a request that the access rules look at. */
export type Asking = Pick<IncomingMessage, 'headers' | 'socket' | 'httpVersion' | 'method'>

/** Resolves with the caller, or with the refusal to answer with. */
export type Access = (request: Asking) => Caller | Refusal | Promise<Caller | Refusal>

/**
 * The caller, judged by the request alone. `proved` means that it sent a valid token. Otherwise the
 * kernel must confirm that it runs as the node's OS user.
 */
export type ClaimedCaller = { readonly caller: Caller; readonly proved: boolean }

export const TOKEN_EXPIRED =
  'this token is not valid any more: the secret of the cluster was renewed'

export const USER_REVOKED =
  'this user was revoked or removed, or its token, password or role has changed'

export const NO_SUCH_NAME = plain(
  advice`no user has the common name of this client certificate. To add one: ${onCluster('user add NAME --write PREFIX')}`,
)

export const ACCESS_CLOSED = 'this cluster now needs a token of local programs too'

/** Returns why a caller that was admitted earlier is not valid any more, or null if it is. */
export function whyExpired(
  caller: Pick<Caller, 'role' | 'epoch' | 'user' | 'isSameUser'> | null,
  valid: TokenEpochs,
): string | null {
  if (caller === null) return null
  if (isLockedOut(caller)) return USER_REVOKED
  if (caller.isSameUser && valid.access !== 'open') return ACCESS_CLOSED
  const { epoch } = caller
  if (epoch === undefined || valid.epoch === undefined) return null
  return epoch === valid.epoch || epoch === valid.earlier?.epoch ? null : TOKEN_EXPIRED
}

/**
 * Whether the caller is a user that has lost its credentials, or the root role by which it was
 * admitted as an administrator.
 */
export function isLockedOut({
  role,
  user,
}: {
  readonly role: ClientRole
  readonly user?: User | undefined
}): boolean {
  return user !== undefined && (role === 'admin' ? user.rank !== 'root' : user.rank === null)
}

function permits(role: ClientRole, wanted: ClientRole): boolean {
  return CLIENT_ROLES.indexOf(role) >= CLIENT_ROLES.indexOf(wanted)
}

/** Returns null when `role` is at least `wanted`, and otherwise the error. */
export function refusalWithout(role: ClientRole, wanted: ClientRole): ErrorBody | null {
  if (permits(role, wanted)) return null
  const how = advice`get it beside a node with ${onMachine('a member', `token --role ${wanted}`)}. A program beside a node passes role: '${wanted}'`
  const rotated = wanted === 'admin' ? '. After a rotation, only a new token administers' : ''
  return errorBody(
    'unauthorised',
    advice`this needs the ${wanted} token, not the ${role} one: ${how}${rotated}`,
  )
}

export function createAccess(options: AccessOptions, isSameUser: IsSameUser): Access {
  const claimOf = createClaims(options)
  /**
   * Sockets known to belong to the node's user. The owner of a connection never changes, so the
   * result is cached.
   */
  const ofSameUser = new WeakSet<Asking['socket']>()
  return (request) => {
    const claim = claimOf(request)
    if (claim instanceof Refusal) return claim
    if (claim.proved) return claim.caller
    const { socket } = request
    const caller: Caller = {
      role: claim.caller.role,
      origin: claim.caller.origin,
      isSameUser: true,
    }
    if (ofSameUser.has(socket)) return caller
    return isSameUser(socket).then((isSame) => {
      if (!isSame) return tokenNeeded('the caller is not known to run as the same user as the node')
      ofSameUser.add(socket)
      options.onTokenless?.(request)
      return caller
    })
  }
}

export function createClaims(options: AccessOptions): (request: Asking) => ClaimedCaller | Refusal {
  const find = createFindToken(options)
  const whyForeignPage = createWhyForeignPage(options.hosts ?? [])

  return (request) => {
    const origin = request.headers.origin ?? null
    const token = tokenOf(request)
    if (token !== null) {
      const found = find(token)
      if (found === null) return refuse('unauthorised', NO_SUCH_TOKEN)
      return { caller: callerOf(found, origin), proved: true }
    }
    const reason = options.requireToken ? 'this node has --require-token' : whyNotLocal(request)
    if (reason !== null) return tokenNeeded(reason)
    if (options.access !== 'open') return refuse('unauthorised', LOCAL_TOKEN_NEEDED)
    const foreign = whyForeignPage(request)
    if (foreign !== null) return refuse('forbidden-origin', foreign)
    return { caller: { role: 'write', origin }, proved: false }
  }
}

export function callerByRoleToken(valid: TokenEpochs, token: string): Caller | null {
  const found = createFindToken(valid)(token)
  return found && callerOf(found, null)
}

function callerOf({ role, epoch }: KnownToken, origin: string | null): Caller {
  return { role, origin, ...(epoch === undefined ? {} : { epoch }) }
}

function createFindToken(valid: TokenEpochs): (token: string) => KnownToken | null {
  const { tokens, epoch, earlier = null } = valid
  const known = knownTokens(tokens, epoch)
  if (earlier !== null) {
    for (const { role, ...more } of knownTokens(earlier.tokens, earlier.epoch)) {
      known.push({ role: withoutAdmin(role), ...more })
    }
  }
  return (token) => {
    const digest = sha256(token)
    let found: KnownToken | null = null
    // To take constant time, every token is compared, by digests of equal length.
    for (const one of known) if (timingSafeEqual(one.digest, digest)) found = one
    return found
  }
}

interface KnownToken {
  readonly role: ClientRole
  readonly epoch: number | undefined
  readonly digest: Buffer
}

function knownTokens(tokens: Tokens, epoch: number | undefined): KnownToken[] {
  const given = CLIENT_ROLES.filter((role) => tokens[role] !== '')
  return given.map((role) => ({ role, epoch, digest: sha256(tokens[role]) }))
}

/**
 * Lowers `admin` to `write`, which is the most that a token of the previous epoch allows during its
 * grace period.
 */
export function withoutAdmin(role: ClientRole): ClientRole {
  return role === 'admin' ? 'write' : role
}

const SEND_TOKEN = advice`send "Authorization: Bearer <token>"; \`${onMachine('a member', 'token')}\` prints it`
const LOCAL_TOKEN_NEEDED = advice`a token is needed, also of local programs: ${SEND_TOKEN}. To admit the programs of the node's OS user without one: ${onCluster('config set access=open')}`

export function tokenNeeded(reason: string): Refusal {
  return refuse('unauthorised', advice`a token is needed, because ${reason}: ${SEND_TOKEN}`)
}

/**
 * The token that a request carries, or null. A malformed Authorization header gives '', which is
 * then refused as a wrong token.
 */
export function tokenOf(request: Asking): string | null {
  const { authorization } = request.headers
  if (authorization !== undefined) return /^Bearer +(\S+) *$/i.exec(authorization)?.[1] ?? ''
  if (request.headers.upgrade === undefined) return null
  const token = subprotocolsOf(request).find((one) => one.startsWith(TOKEN_SUBPROTOCOL_PREFIX))
  return token === undefined ? null : token.slice(TOKEN_SUBPROTOCOL_PREFIX.length)
}

export function subprotocolsOf(request: Asking): string[] {
  return (request.headers['sec-websocket-protocol'] ?? '').split(',').map((one) => one.trim())
}

/**
 * Returns why a request looks remote or proxied. Returns null if it came over loopback, with
 * HTTP/1.1 and without forwarding headers.
 */
export function whyNotLocal(request: Asking): string | null {
  if (!isLoopbackAddress(request.socket.remoteAddress)) return 'the caller is on another machine'
  // Any version but HTTP/1.1 counts as proxied: nginx before 1.29.7 proxies with HTTP/1.0 by
  // default, which hardly any client uses. A later nginx that runs as the node's user is not
  // detected: it looks like any local program.
  if (request.httpVersion !== '1.1') return `it is sent with HTTP/${request.httpVersion}`
  return Object.keys(request.headers).some(isOfProxy) ? 'a proxy has passed the request on' : null
}

export function isOfProxy(name: string): boolean {
  return (
    name === 'forwarded' ||
    name === 'via' ||
    name === 'x-real-ip' ||
    name.startsWith('x-forwarded-')
  )
}

export function isLoopbackAddress(address: string | undefined): boolean {
  if (address === '127.0.0.1') return true
  return address !== undefined && /^(::ffff:)?127\.\d+\.\d+\.\d+$|^::1$/i.test(address)
}

const FOREIGN_PAGE = 'a web page of another origin may not call this node without a token'

/**
 * Creates a function that returns why a request without a token may come from a foreign web page,
 * or null.
 */
function createWhyForeignPage(ownHosts: readonly string[]): (request: Asking) => string | null {
  const hosts = new Set(ownHosts.map((host) => hostnameOf(host) ?? host))
  const isOwn = (url: URL): boolean => isLoopbackHost(nameIn(url)) || hosts.has(nameIn(url))
  /**
   * Caches the last Host header that named this node, because parsing a URL costs more than all
   * other checks together.
   */
  let last: { readonly header: string; readonly url: URL } | null = null
  return (request) => {
    const header = request.headers.host ?? ''
    if (header !== last?.header) {
      const url = urlOfHost(header)
      if (url === null || !isOwn(url)) {
        return 'the Host header names another machine: use localhost or 127.0.0.1, or send a token'
      }
      last = { header, url }
    }
    // Only browsers send this header, even when they omit Origin. `none` means that a person typed
    // the address.
    const from = request.headers['sec-fetch-site'] ?? 'none'
    const { origin } = request.headers
    if (from !== 'none' && from !== 'same-origin') return FOREIGN_PAGE
    if (origin === undefined) return null
    const page = urlOfOrigin(origin)
    const encrypted = 'encrypted' in request.socket
    if (page === null || !isOwn(page) || portOf(page) !== portOf(last.url, encrypted)) {
      return FOREIGN_PAGE
    }
    return null
  }
}

export function hostnameOf(host: string): string | null {
  const url = urlOfHost(host.includes(':') && !/^\[|^[^:]*:\d*$/.test(host) ? `[${host}]` : host)
  return url === null ? null : nameIn(url)
}

function urlOfHost(host: string): URL | null {
  return /^[\w.-]+(:\d{1,5})?$|^\[[\da-f:.]+\](:\d{1,5})?$/i.test(host)
    ? urlOf(`http://${host}`)
    : null
}

function urlOfOrigin(origin: string): URL | null {
  const url = urlOf(origin)
  return url !== null && url.origin === origin.toLowerCase() && /^https?:$/.test(url.protocol)
    ? url
    : null
}

export function urlOf(text: string): URL | null {
  return URL.canParse(text) ? new URL(text) : null
}

function nameIn(url: URL): string {
  return url.hostname.replace(/\.$/, '')
}

function portOf(url: URL, encrypted = url.protocol === 'https:'): string {
  return url.port === '' ? (encrypted ? '443' : '80') : url.port
}

function sha256(text: string): Buffer {
  return hash('sha256', text, 'buffer')
}
