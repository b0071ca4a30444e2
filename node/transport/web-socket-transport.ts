/**
 * The Transport over WebSockets: accepts upgrades on the node's one port and dials ws:// and wss://
 * addresses. It must never decide whether the other end may have a link: PeerTransport does.
 */
import { type LookupAddress, lookup } from 'node:dns'
import type { IncomingMessage } from 'node:http'
import { isIPv4, type LookupFunction } from 'node:net'
import type { Duplex } from 'node:stream'
import { WebSocket, WebSocketServer } from 'ws'
import { LOOK_UP_MS_MAX, needsLookUp } from '../../base/pure/look-up.ts'
import { bareHost, sourceAddressTowards, type WorkingAddresses } from '../../discovery/addresses.ts'
import { isAddressHere, namesHere } from '../../discovery/hint-rules.ts'
import { parsePeerUrl } from '../../options/addresses.ts'
import { PEER_PATH } from '../../protocol/protocol.ts'
import type { Channel } from '../../protocol/secure/channel.ts'
import { type ByteStream, type KeyPair, NoiseChannel } from '../../protocol/secure/noise-channel.ts'
import {
  MESSAGE_BYTES_MAX,
  WebSocketByteStream,
} from '../../protocol/secure/web-socket-byte-stream.ts'
import type { DialTarget } from './carriers/dialer.ts'
import type { Network } from './carriers/network.ts'
import { systemClock } from './clock.ts'
import { TRANSPORT_LIMITS } from './limits.ts'
import { dropOldest } from './links/known-starts.ts'
import type { Route } from './links/link-addresses.ts'
import { PeerTransport, type TransportOptions } from './peer-transport.ts'
import type { DialProblem, Transport } from './transport.ts'

export type { TransportOptions } from './peer-transport.ts'

/** How long closing waits for the system to report the end of every socket. */
const CLOSE_MS_MAX = 1000
const FAILURES_REMEMBERED_MAX = 1024
const FAILURE_OF_CODE: Readonly<Record<string, DialProblem>> = {
  ENOTFOUND: 'unresolved',
  EAI_AGAIN: 'unresolved',
  ECONNREFUSED: 'refused',
  EHOSTUNREACH: 'unreachable',
  ENETUNREACH: 'unreachable',
}

export interface WebSocketTransport
  extends Transport,
    Pick<PeerTransport, 'addNetwork' | 'flapping' | 'isLinkWithheld' | 'startForClients'> {
  /**
   * Takes a WebSocket upgrade that the HTTP server received on PEER_PATH. `proved` is called when
   * the peer has proved the topic, or the key of a member.
   */
  handleUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer, proved?: () => void): void
  /**
   * Returns how the last dial of this address failed. Returns null if it succeeded, failed more
   * than `withinMs` ago, or failed in a way that DialProblem does not name.
   */
  dialFailure(url: string, withinMs: number): DialProblem | null
  readonly workingAddresses: WorkingAddresses
  /** The addresses from `--peer`, as long as no node has answered at any of them. */
  readonly silentPeers: readonly string[]
}

export function createTransport(options: TransportOptions): WebSocketTransport {
  const handshakeMs = options.limits?.handshakeMs ?? TRANSPORT_LIMITS.handshakeMs
  const sockets = new WebSocketNetwork(options.keyPair, handshakeMs)
  const transport = new PeerTransport(options, sockets)
  return Object.assign(transport, {
    dialFailure: (url: string, withinMs: number) => sockets.dialFailure(url, withinMs),
    handleUpgrade(
      request: IncomingMessage,
      socket: Duplex,
      head: Buffer,
      proved?: () => void,
    ): void {
      if (!transport.accepts) {
        socket.destroy()
        return
      }
      sockets.upgrade(request, socket, head, (channel) => transport.accept(channel, proved))
    },
  })
}

class WebSocketNetwork implements Network {
  readonly clock = systemClock
  readonly #keyPair: KeyPair
  readonly #handshakeMs: number
  readonly #server = new WebSocketServer({
    noServer: true,
    clientTracking: false,
    perMessageDeflate: false,
    maxPayload: MESSAGE_BYTES_MAX,
  })
  readonly #open = new Set<WebSocket>()
  readonly #failures = new Map<string, { readonly failure: DialProblem; readonly atMs: number }>()
  readonly #routes = new WeakMap<Channel, Route>()
  #allClosed: (() => void) | null = null

  constructor(keyPair: KeyPair, handshakeMs: number) {
    this.#keyPair = keyPair
    this.#handshakeMs = handshakeMs
  }

  upgrade(
    request: IncomingMessage,
    socket: Duplex,
    head: Buffer,
    accepted: (channel: Channel) => void,
  ): void {
    this.#server.handleUpgrade(request, socket, head, (webSocket) => {
      this.#track(webSocket)
      accepted(this.#channel(webSocket, false, routeAt(request.socket)))
    })
  }

  connect(
    { url, isTrusted }: DialTarget,
    connected: (channel: Channel | null) => void,
  ): () => void {
    let socket: WebSocket | null = null
    let ended = false
    let failure: DialProblem | null = null
    /**
     * The failure to report if the dial times out at this stage. It stays null on Bun, which does
     * not expose its sockets.
     */
    let ifLate: DialProblem | null = null
    let route: Route | null = null
    const end = (channel: Channel | null): void => {
      if (ended) return
      ended = true
      cancel()
      this.#noteDial(url, failure)
      if (channel === null) socket?.terminate()
      connected(channel)
    }
    const giveUp = (): void => {
      failure = ifLate
      end(null)
    }
    // The handshake timeout of `ws` would include the look-up, and is not implemented on Bun.
    const isNamed = needsLookUp(bareHost(url))
    let cancel = this.clock.later(this.#handshakeMs + (isNamed ? LOOK_UP_MS_MAX : 0), giveUp)
    try {
      socket = new WebSocket(`${url}${PEER_PATH}`, {
        perMessageDeflate: false,
        maxPayload: MESSAGE_BYTES_MAX,
        // The certificate is not checked, because the other end proves its key and the topic inside
        // the TLS connection.
        rejectUnauthorized: false,
        ...(isTrusted ? {} : { lookup: lookupElsewhere }),
        // The WebSocket mask stays zero, which saves a pass over the bytes. Masks keep scripts from
        // choosing the bytes on the wire, but these are encrypted.
        generateMask: () => {},
        finishRequest: (request) => {
          request.on('socket', (tcp) => {
            ifLate = isNamed ? 'unresolved' : 'unreachable'
            tcp.once('lookup', () => {
              if (ended) return
              ifLate = 'unreachable'
              cancel()
              cancel = this.clock.later(this.#handshakeMs, giveUp)
            })
            tcp.once('connect', () => {
              ifLate = 'silent'
              route = routeAt(tcp)
            })
          })
          request.end()
        },
      })
    } catch {
      // The WebSocket constructor has rejected the address. Report the failure asynchronously, like
      // any other.
      queueMicrotask(() => end(null))
      return () => end(null)
    }
    const dialled = socket
    this.#track(dialled)
    dialled.on('open', () => {
      if (!ended) end(this.#channel(dialled, true, route ?? routeTowards(url)))
    })
    dialled.on('error', ({ code = '' }: NodeJS.ErrnoException) => {
      // Bun reports an unreachable machine as ECONNREFUSED, which would wrongly suggest that the
      // machine runs.
      const isUnsure = 'Bun' in globalThis && code === 'ECONNREFUSED' && !namesHere(url)
      failure = isUnsure ? null : (FAILURE_OF_CODE[code] ?? null)
    })
    dialled.on('close', () => end(null))
    return () => end(null)
  }

  secure(bytes: ByteStream, isInitiator: boolean): Channel {
    return new NoiseChannel(bytes, { isInitiator, keyPair: this.#keyPair })
  }

  routeOf(channel: Channel): Route | undefined {
    return this.#routes.get(channel)
  }

  close(): Promise<void> {
    this.#server.close()
    if (this.#open.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      const cancel = this.clock.later(CLOSE_MS_MAX, resolve)
      this.#allClosed = () => {
        cancel()
        resolve()
      }
    })
  }

  dialFailure(url: string, withinMs: number): DialProblem | null {
    const last = this.#failures.get(parsePeerUrl(url) ?? url)
    return last !== undefined && this.clock.nowMs() - last.atMs <= withinMs ? last.failure : null
  }

  #noteDial(url: string, failure: DialProblem | null): void {
    this.#failures.delete(url)
    if (failure !== null) this.#failures.set(url, { failure, atMs: this.clock.nowMs() })
    dropOldest(this.#failures, FAILURES_REMEMBERED_MAX)
  }

  #channel(socket: WebSocket, isInitiator: boolean, route: Route): Channel {
    const channel = this.secure(new WebSocketByteStream(socket), isInitiator)
    this.#routes.set(channel, route)
    return channel
  }

  #track(socket: WebSocket): void {
    this.#open.add(socket)
    socket.on('close', () => {
      this.#open.delete(socket)
      if (this.#open.size === 0) this.#allClosed?.()
    })
  }
}

function routeAt({ localAddress, remoteAddress }: Route): Route {
  return { localAddress, remoteAddress }
}

/**
 * Builds a connection's route (its local and remote address) where the runtime does not expose its
 * sockets. For an IPv4 host the local address is filled in later, from the kernel's routing table.
 */
function routeTowards(url: string): Route {
  const { hostname, port } = new URL(url)
  const route: Route = { remoteAddress: bareHost(url) }
  if (isIPv4(hostname)) {
    void sourceAddressTowards({ host: hostname, port: Number(port || 80) }).then((address) => {
      route.localAddress = address ?? undefined
    })
  }
  return route
}

/**
 * Resolves a host name that came from another node or from discovery. Refuses a name that resolves
 * to this machine.
 */
export const lookupElsewhere: LookupFunction = (hostname, options, done) => {
  lookup(hostname, options, (error, found: string | LookupAddress[], family?: number) => {
    const addresses = typeof found === 'string' ? [found] : (found ?? []).map((one) => one.address)
    if (error === null && addresses.some(isAddressHere)) {
      const refusal = new Error(
        `${hostname} is not dialled: it leads to this machine, and came from another node or from discovery, not from --peer. If a node does run there, name it with --peer`,
      )
      return done(Object.assign(refusal, { code: 'EACCES' }), '', 0)
    }
    done(error, found, family)
  })
}
