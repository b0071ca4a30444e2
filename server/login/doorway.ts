/**
 * Serves the connections of private domains. It checks each request, and passes it on over
 * connections of the visitor's own, which take the way that a public domain's would.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { type Duplex, duplexPair } from 'node:stream'
import { listenOnLoopback } from '../../base/streams.ts'
import { without } from '../../hosting/http/caller.ts'
import { type Extras, Forwarder } from '../../hosting/http/forward.ts'
import { HttpServer, refuseOn } from '../../hosting/http/http-server.ts'
import { MIRRORED, refuse } from '../../hosting/http/pass-back.ts'
import type { Account } from '../../node/service.ts'
import { hostNameOf } from '../../objects/s3/host-style.ts'
import type { Domain } from '../../protocol/domains.ts'
import { toBytes } from '../../protocol/kv/transaction.ts'
import {
  isExempt,
  LOGIN_PATH,
  type Login,
  TOKEN_HEADER,
  USER_HEADER,
} from '../../protocol/logins.ts'
import {
  type Credential,
  isCrossOrigin,
  isPassedOn,
  namesOtherPath,
  ownPath,
  takeCredential,
} from './credentials.ts'
import { CROSS_ORIGIN, OwnPaths, type OwnPathsParts, UNSURE } from './own-paths.ts'
import { forbiddenPage, type Page, send, signInPage } from './pages.ts'
import type { Place } from './sessions.ts'

export interface PrivateVisit {
  readonly host: string
  readonly domain: Domain
  readonly login: Login
  /** Leads a connection to what the domain serves. */
  readonly lead: (connection: Duplex) => void
}

/** What a credential has proved. A connection keeps it for its next requests. */
interface Pass extends Credential {
  readonly account: Account
  readonly mayOpen: boolean
  /** It ends with any change of the users, and a session also with its key. */
  readonly serial: number | undefined
  readonly key: Uint8Array | null
  readonly untilMs: number
}

interface Connection extends PrivateVisit {
  readonly place: Place
  readonly forwarder: Forwarder
  /** The last one that was proved, and the one by which the last request was passed on. */
  pass: Pass | null
  admitted: Pass | null
}

/** A refusal has a text for programs, and a page for browsers. */
type Refused = { readonly page: Page; readonly text: string }

const UNFRAMED: Extras = {
  editHeaders: (headers) => [...headers, 'content-security-policy', "frame-ancestors 'self'"],
}
const MISDIRECTED = 'Host must be the domain for which this connection was opened'

export class Doorway {
  readonly #parts: OwnPathsParts
  readonly #ownPaths: OwnPaths
  readonly #connections = new Map<Duplex, Connection>()
  readonly #http = new HttpServer({
    request: (incoming, outgoing) => orCut(incoming, () => this.#request(incoming, outgoing)),
    upgrade: (incoming, socket, head) =>
      orCut(incoming, () => this.#upgrade(incoming, socket, head)),
    pipelinedMax: 16,
    handOverFor: () => null,
  })

  constructor(parts: OwnPathsParts) {
    this.#parts = parts
    this.#ownPaths = new OwnPaths(parts)
    // Only a server that listens times slow requests out, and on Deno keeps connections alive. It
    // takes no caller there.
    const { server } = this.#http
    server.on('connection', (socket) => this.#connections.has(socket) || socket.destroy())
    listenOnLoopback(server).catch(() => {})
  }

  close(): void {
    this.#http.server.close()
  }

  /** Takes a paused socket. */
  accept(socket: Socket, visit: PrivateVisit): void {
    const hops = new Set<Duplex>()
    const open = (): Duplex => {
      const [hop, far] = duplexPair()
      hops.add(hop.once('close', () => hops.delete(hop) && far.destroy()))
      // After an orderly end, the rest of the answer must still be read.
      far.on('error', () => {}).once('close', () => far.writableEnded || hop.destroy())
      hop.on('error', () => {}).once('end', () => hop.destroy())
      visit.lead(far)
      return hop
    }
    const added = (): string[] =>
      connection.admitted ? [USER_HEADER, encodeURI(connection.admitted.account.name)] : []
    const connection: Connection = {
      ...visit,
      place: { host: visit.host, loginId: visit.login.id },
      forwarder: new Forwarder({ target: { open }, added }),
      pass: null,
      admitted: null,
    }
    this.#connections.set(socket, connection)
    MIRRORED.add(socket)
    socket.once('close', () => {
      this.#connections.delete(socket)
      for (const hop of hops) hop.destroy()
    })
    setImmediate(() => {
      if (socket.destroyed) return
      // The parser must get the bytes that have arrived as one chunk (node/gateway/port.ts).
      socket.unshift(socket.read(socket.readableLength))
      this.#http.adopt(socket)
    })
  }

  /** Cuts the connections whose user has lost the access, or cannot be checked any more. */
  tick(): void {
    for (const [socket, connection] of this.#connections) {
      const { admitted } = connection
      if (admitted === null) continue
      if (!this.#parts.state.keepsConnections || !this.#passOf(connection, admitted)?.mayOpen)
        socket.destroy()
    }
  }

  #request(incoming: IncomingMessage, outgoing: ServerResponse): void {
    const connection = this.#connections.get(incoming.socket)
    if (connection === undefined) return
    const credential = takeCredential(incoming)
    if (isMisdirected(incoming, connection)) return refuse(outgoing, 421, MISDIRECTED)
    if (incoming.url?.startsWith(LOGIN_PATH)) {
      connection.admitted = null
      return void this.#ownPaths.serve(incoming, outgoing, connection.place, credential)
    }
    this.#admit(incoming, connection, credential, (refused) => {
      if (refused === null)
        return connection.forwarder.request(
          incoming,
          outgoing,
          () => {},
          isPassedOn(incoming.headers) ? UNFRAMED : {},
        )
      if (incoming.headers.accept?.includes('text/html')) return send(outgoing, refused.page)
      refuse(outgoing.setHeader('cache-control', 'no-store'), refused.page.status, refused.text)
    })
  }

  #upgrade(incoming: IncomingMessage, socket: Duplex, head: Buffer): void {
    const connection = this.#connections.get(incoming.socket)
    if (connection === undefined) return
    const credential = takeCredential(incoming)
    if (isMisdirected(incoming, connection)) return refuseOn(socket, 421, MISDIRECTED)
    this.#admit(incoming, connection, credential, (refused) => {
      if (refused === null) connection.forwarder.upgrade(incoming, socket, head, () => {})
      else refuseOn(socket, refused.page.status, refused.text)
    })
  }

  /** Calls `decided` at once if this node's own state admits the request. */
  #admit(
    incoming: IncomingMessage,
    connection: Connection,
    credential: Credential | null,
    decided: (refused: Refused | null) => void,
  ): void {
    const { state } = this.#parts
    const isForeign = credential?.kind === 'session' && isCrossOrigin(incoming)
    const own = isForeign ? null : credential
    const decide = (isSure: boolean): void => {
      if (incoming.socket.destroyed) return
      const pass = isSure && own !== null ? this.#passOf(connection, own) : null
      connection.admitted = pass?.mayOpen ? pass : null
      if (connection.admitted !== null) return decided(null)
      if (
        isSure &&
        isExempt(connection.login, `${incoming.url}`) &&
        !namesOtherPath(incoming.headers)
      )
        return decided(null)
      decided(
        refusalOf(incoming, connection.host, !isSure ? 'unsure' : isForeign ? 'foreign' : pass),
      )
    }
    // The session or the grant may be so new that this node lacks it.
    if (state.isFresh && (own === null || this.#passOf(connection, own)?.mayOpen)) decide(true)
    else void state.catchUp().then((isSure) => orCut(incoming, () => decide(isSure)))
  }

  /** Returns null if the credential is not valid. */
  #passOf(connection: Connection, { kind, secret }: Credential): Pass | null {
    const { state, sessions } = this.#parts
    const known = connection.pass
    const serial = state.usersSerial
    const isKnown = known?.secret === secret && known.kind === kind && known.serial === serial
    if (isKnown && (known.key === null || state.has(known.key)) && Date.now() < known.untilMs)
      return known
    const session = kind === 'session' ? sessions.find(secret, kind, connection.place) : null
    const account = kind === 'token' ? state.holderOf(secret) : (session?.account ?? null)
    if (session !== null) sessions.touch(session)
    connection.pass = account && {
      ...{ kind, secret, account, serial },
      mayOpen: state.mayOpen(account, connection.domain),
      key: session && toBytes(session.key),
      untilMs: session?.entry.untilMs ?? Number.POSITIVE_INFINITY,
    }
    return connection.pass
  }
}

/** Node's HTTP client throws at some heads that its server accepts. That must not end the node. */
function orCut({ socket }: IncomingMessage, serve: () => void): void {
  try {
    serve()
  } catch {
    socket.destroy()
  }
}

/** With a second `Host`, the app might read another one than the login. */
function isMisdirected({ headers, rawHeaders }: IncomingMessage, { host }: Connection): boolean {
  const count = (rawHeaders.length - without(rawHeaders, ['host']).length) / 2
  return count > 1 || hostNameOf(headers.host) !== host
}

function refusalOf(
  { method, url = '/' }: IncomingMessage,
  host: string,
  why: Pass | 'unsure' | 'foreign' | null,
): Refused {
  if (why === 'unsure') return { page: UNSURE, text: 'this node cannot look up users now' }
  if (why === 'foreign')
    return { page: CROSS_ORIGIN, text: 'a web page of another origin has sent this request' }
  if (why !== null)
    return {
      page: forbiddenPage(host, why.account.name),
      text: `this user has no grant for ${host}`,
    }
  const page = signInPage(host, { next: method === 'GET' ? ownPath(url) : '/' })
  return {
    page,
    text: `sign in at ${LOGIN_PATH}, or send a user's token in the header ${TOKEN_HEADER}`,
  }
}
