/**
 * Connects on Node, Bun and Deno with exactly the addresses and credentials that it is given, and
 * must never read the environment. It uses the WebSocket of the package `ws`,
 * or an encrypted link if the client knows the topic or would else expose its token.
 */

import type { ClientRequest } from 'node:http'
import { hostname } from 'node:os'
import { type ClientOptions, WebSocket } from 'ws'
import { loadNativeCode } from '../base/native-code.ts'
import { ANY, checkOptions, oneOf, type Rules, TEXT } from '../base/options/check.ts'
import { onNode, plain } from '../base/pure/advice.ts'
import { bareToken } from '../base/text/token.ts'
import { useBinaryFrames } from '../protocol/secure/binary-frames.ts'
import { CLIENT_ROLES, type ClientRole } from '../protocol/secure/client-hello.ts'
import { type OpenTls, openTls } from '../protocol/secure/node-tls.ts'
import { type LinkToken, linkTokenOf, roamingTokenOf } from '../protocol/secure/roaming-token.ts'
import type { TlsTrust } from '../protocol/secure/tls-trust.ts'
import {
  Client,
  type ConnectOptions as CommonOptions,
  connect as connectWith,
  type Ticks,
} from './client.ts'
import { isExposed } from './connection/addresses.ts'
import type { Socket, WebSocketConstructor } from './connection/connection.ts'
import { type LocalAccess, localWebSocket, type OpenSocket } from './connection/local-web-socket.ts'
import type { OpenFinder } from './connection/node-finder.ts'
import { utcTicks } from './coordination/cron-expression.ts'
import { CONNECT } from './options/methods.ts'

/**
 * The options of `connect` in Node, Bun and Deno. They include all options of the browser entry,
 * such as `token` and `followLeader`.
 */
export interface ConnectOptions extends CommonOptions {
  /**
   * The certificates to trust for wss:// addresses. The default is the runtime's own list of
   * certificate authorities.
   */
  readonly tls?: TlsTrust | undefined
  /**
   * The cluster's topic, as text or as the bytes of a topic file, or the 32-byte key that is
   * derived from the topic (its *link capability*). Node and client authenticate each other with it
   * and encrypt the connection, without a token or a certificate. It replaces `token`, `tls` and
   * `WebSocket`.
   */
  readonly topic?: string | Uint8Array | undefined
  /**
   * The `host:port` of the bootstrap nodes of a private DHT, like `--bootstrap` of `join`. It is
   * used only with a topic and no addresses.
   */
  readonly bootstrap?: string | readonly string[] | undefined
  /**
   * The role to ask for when connecting with a topic, `write` by default. Without a topic, `admin`
   * uses the admin token of a local node of this user.
   */
  readonly role?: ClientRole | undefined
}

export const CONNECT_IN_NODE: Rules<ConnectOptions> = {
  topic: ANY,
  bootstrap: {
    wanted: 'host:port, or a list of them',
    fits: (value) => [value].flat().every(TEXT.fits),
  },
  role: oneOf(...CLIENT_ROLES),
  tls: ANY,
  ...CONNECT,
}
const TLS: Rules<TlsTrust> = { ca: ANY, fingerprints: ANY }

/** The arguments of `connectTo`. */
export interface Destination {
  readonly urls: readonly string[]
  readonly options: ConnectOptions
  readonly local?: LocalAccess | undefined
  readonly finder?: OpenFinder | undefined
}

/**
 * Connects to the cluster. `local` looks up the tokens of this user's local nodes, and is ignored
 * if the options have a `WebSocket`.
 */
export async function connectTo(
  urls: string | readonly string[],
  all: ConnectOptions = {},
  local?: LocalAccess,
  openFinder?: OpenFinder,
): Promise<Client> {
  checkOptions('connect', all, CONNECT_IN_NODE)
  const { topic: known, role = 'write', tls = {}, bootstrap: _used, ...given } = all
  checkOptions('tls', tls, TLS)
  const options = { ...defaults(), ...given }
  const mayRoam = known === undefined && (openFinder !== undefined || !given.WebSocket)
  const token = mayRoam ? bareToken(given.token ?? '') : ''
  const user = linkTokenFor(token, given.clearText ? { urls: [] } : { urls: [urls].flat(), local })
  const topic = user?.capability ?? known
  if (topic === undefined) {
    const own = tokenWebSocket(tls, local)
    // The token of a local node goes only to that node, at whichever address it listens.
    const clearText = options.clearText || (local !== undefined && !options.WebSocket)
    return connectWith(urls, { ...options, clearText, WebSocket: options.WebSocket ?? own })
  }
  // The topic client is imported lazily, because it needs native code that other clients do not
  // load.
  await loadNativeCode()
  const { connectByFinder, connectByTopic } = await import('./connection/topic-client.ts')
  const { token: _, ...others } = options
  const connect = (WebSocket: WebSocketConstructor) => connectWith(urls, { ...others, WebSocket })
  const access = { role, operator: options.operator, ...(user && { user }) }
  if (openFinder === undefined)
    return connectByTopic(topic, { ...access, named: [urls].flat() }, connect)
  const finder = await openFinder()
  return connectByFinder(finder, () =>
    connectByTopic(topic, { ...access, named: finder.named, finder }, connect),
  )
}

/** Returns null unless the token roams, or a plain WebSocket to these nodes would expose it. */
export function linkTokenFor(
  token: string | null,
  { urls, local }: Pick<Destination, 'urls' | 'local'>,
): LinkToken | null {
  if (!token) return null
  return roamingTokenOf(token) ?? (!local && urls.some(isExposed) ? linkTokenOf(token) : null)
}

/**
 * Like `connectTo` with a token, but returns without waiting for a node. The first call waits
 * instead. It loads no native code, so the caller must check that the addresses are safe.
 * `wrap` may replace the WebSocket class.
 */
export function openClient(
  urls: readonly string[],
  { token, tls }: { readonly token: string; readonly tls: TlsTrust },
  wrap = (WebSocket: WebSocketConstructor): WebSocketConstructor => WebSocket,
): Client {
  return new Client(urls, {
    ...defaults(),
    token,
    clearText: true,
    WebSocket: wrap(webSocketWith(tls)),
  })
}

/** Returns the WebSocket class of a client without the topic. */
export function tokenWebSocket(tls: TlsTrust, local?: LocalAccess): WebSocketConstructor {
  return local === undefined ? webSocketWith(tls) : localWebSocket(openerWith(tls), local)
}

function defaults(): CommonOptions {
  return { cron: readCron, pid: process.pid, caller: callerName() }
}

function callerName(): string {
  // Deno would ask the user for the permission to read the name of the host.
  return 'Deno' in globalThis ? `pid ${process.pid}` : `${hostname()}, pid ${process.pid}`
}

/** Parses a cron expression in UTC, because the ticks must be the same on all machines. */
async function readCron(expression: string): Promise<Ticks> {
  const { Cron } = await import('croner')
  return utcTicks(Cron, expression)
}

/**
 * Matches loopback URLs. WebSocket masking protects proxies from cache poisoning (RFC 6455, 10.3),
 * and costs both ends a pass over each byte. There is no proxy on loopback, so the mask is zero
 * there.
 */
const NEEDS_NO_MASK = /^wss?:\/\/(127\.0\.0\.1|localhost|\[::1\])(:\d+)?(\/|$)/

/** The default `maxPayload` of the package `ws`. */
const WS_PAYLOAD_BYTES_MAX = 100 * 1024 * 1024

function openerWith(trust: TlsTrust): OpenSocket {
  return (url, protocols, shown) => {
    const fingerprint = shown?.fingerprint
    const known = fingerprint === undefined ? trust : { fingerprints: [fingerprint] }
    // Before a local node's token is sent, `isStillThere` checks that this node still owns the
    // port. The check is skipped with TLS, where the certificate proves it, and on Bun and Deno,
    // which do not report when the socket is connected.
    const mayAsk = url.startsWith('ws:') && !('Bun' in globalThis || 'Deno' in globalThis)
    const more = shown && mayAsk ? { finishRequest: sendingIf(shown.isStillThere) } : {}
    return new NodeWebSocket(openTls(known), more, url, protocols) as unknown as Socket
  }
}

/**
 * Holds the WebSocket handshake back until the socket is connected. Then it is sent if `isWanted`
 * returns true, and fails otherwise.
 */
function sendingIf(isWanted: () => Promise<boolean>): (request: ClientRequest) => void {
  return (request) => {
    const decide = async (): Promise<void> => {
      if (await isWanted()) request.end()
      else
        request.destroy(
          new Error(
            `no node of this user listens there any more, so its token was not sent: check that the local node still runs, with ${plain(onNode('status'))}`,
          ),
        )
    }
    request.once('socket', (socket) => socket.once('connect', decide))
  }
}

function webSocketWith(trust: TlsTrust): WebSocketConstructor {
  return NodeWebSocket.bind(null, openTls(trust), {})
}

/**
 * All connections share this class. With a class per connection, V8 could not optimise the code
 * that they share.
 */
class NodeWebSocket extends WebSocket {
  constructor(open: OpenTls, more: ClientOptions, url: string, protocols: string[] = []) {
    const encryption = url.startsWith('wss:') ? { createConnection: open as never } : {}
    const needsMask = !NEEDS_NO_MASK.test(url)
    const mask = needsMask ? {} : { generateMask: () => {} }
    // Small frames, compressed one by one, cost more than they save.
    super(url, protocols, { perMessageDeflate: false, ...encryption, ...mask, ...more })
    this.once('open', () => useBinaryFrames(this, { bytesMax: WS_PAYLOAD_BYTES_MAX, needsMask }))
  }
}
