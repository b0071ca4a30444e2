/**
 * The punched carrier: the WebSocket of a link over a hole-punched UDP stream, which discovery
 * provides. It must never decide whether the other end may have a link.
 *
 * Noise and the topic proof run inside the WebSocket, as on a direct link, so nothing relies on the
 * stream's own encryption. Each stream ends with its link. The link's ping therefore detects a dead
 * stream, and simultaneous dials are settled as for TCP.
 *
 * Unlike TCP, a stream may open and never carry a byte, no kernel sends its last bytes after a
 * close, and it has no receive window. So the upgrade has a time limit, a closed stream lingers for
 * a moment, and a stream with too much unread data is destroyed.
 */
import { createServer } from 'node:http'
import type { Duplex } from 'node:stream'
import type { WebSocket } from 'ws'
import type { PunchEvents } from '../../../discovery/dht.ts'
import type { Channel } from '../../../protocol/secure/channel.ts'
import { type KeyPair, NoiseChannel } from '../../../protocol/secure/noise-channel.ts'
import { type Punch, punchedWebSocket } from '../../../protocol/secure/punched-web-socket.ts'
import { realWs } from '../../../protocol/secure/real-ws.ts'
import {
  MESSAGE_BYTES_MAX,
  WebSocketByteStream,
} from '../../../protocol/secure/web-socket-byte-stream.ts'
import { TRANSPORT_LIMITS } from '../limits.ts'
import type { KeyedNetwork, KeyedNetworkEvents } from './network.ts'

/**
 * The delay before hole punching starts. Within a LAN the direct link is usually up by then, so
 * nothing is punched.
 */
const DIRECT_HEAD_START_MS = 100

/** Adds the punched carrier to the transport, and returns the callbacks for discovery. */
export function addPunchedCarrier(
  transport: { addNetwork(network: KeyedNetwork): KeyedNetworkEvents },
  keyPair: KeyPair,
  punch: Punch,
): PunchEvents {
  const channelOf = (socket: WebSocket, isInitiator: boolean): Channel =>
    new NoiseChannel(new WebSocketByteStream(socket), { isInitiator, keyPair })
  const events = transport.addNetwork({
    carrier: 'punched',
    connect(nodeKey, connected) {
      const socket = punchedWebSocket(nodeKey, punch)
      const failed = (): void => connected(null)
      socket.on('error', () => {}).on('close', failed)
      socket.on('open', () => connected(channelOf(socket.off('close', failed), true)))
      return () => socket.terminate()
    },
    // Discovery owns the UDP sockets, and waits for the last bytes of the streams.
    close: async () => {},
  })
  const webSockets = new (realWs().WebSocketServer)({
    noServer: true,
    clientTracking: false,
    perMessageDeflate: false,
    maxPayload: MESSAGE_BYTES_MAX,
  })
  /** This server listens on no port. It only parses the upgrade requests. */
  const http = createServer((request) => request.socket.destroy())
  const deadlines = new WeakMap<Duplex, NodeJS.Timeout>()
  http.on('upgrade', (request, socket, head) => {
    webSockets.handleUpgrade(request, socket, head, (webSocket) => {
      clearTimeout(deadlines.get(socket))
      events.accept(channelOf(webSocket, false))
    })
  })
  return {
    offer: (nodeKey) => events.offer(nodeKey, DIRECT_HEAD_START_MS),
    withdraw: events.withdraw,
    accept(socket) {
      deadlines.set(
        socket,
        setTimeout(() => socket.destroy(), TRANSPORT_LIMITS.handshakeMs).unref(),
      )
      http.emit('connection', socket)
    },
  }
}
