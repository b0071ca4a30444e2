/**
 * The dialling end of a link's WebSocket over a hole-punched stream, for nodes and for clients.
 * Browsers cannot load it.
 */
import type { Duplex } from 'node:stream'
import type { WebSocket } from 'ws'
import { PEER_PATH } from '../protocol.ts'
import { realWs } from './real-ws.ts'
import { MESSAGE_BYTES_MAX } from './web-socket-byte-stream.ts'

/**
 * Punches a hole to a node. Calls back once, asynchronously and within its own time limit. Returns
 * a function that cancels.
 */
export type Punch = (nodeKey: string, punched: (socket: Duplex | null) => void) => () => void

/**
 * The time limit for the WebSocket upgrade after the punch. A punched stream may open and yet
 * deliver nothing, which only this timeout detects.
 */
const UPGRADE_MS = 4000

/** Besides the usual events, it emits `punched` when the hole is open and the upgrade begins. */
export function punchedWebSocket(nodeKey: string, punch: Punch): WebSocket {
  let stopWaiting = (): void => {}
  const createConnection = (_: unknown, made: (error: Error | null, socket?: Duplex) => void) => {
    stopWaiting = punch(nodeKey, (stream) => {
      if (stream === null)
        return made(
          new Error(
            'no hole could be punched through the NAT routers to this node: it may be down, or need a forwarded TCP port',
          ),
        )
      if (socket.readyState !== socket.CONNECTING) return void stream.destroy()
      const timer = setTimeout(() => socket.terminate(), UPGRADE_MS)
      stopWaiting = () => clearTimeout(timer)
      socket.emit('punched')
      made(null, stream)
    })
  }
  const socket: WebSocket = new (realWs().WebSocket)(`ws://punched.invalid${PEER_PATH}`, {
    createConnection: createConnection as never,
    perMessageDeflate: false,
    maxPayload: MESSAGE_BYTES_MAX,
    // The WebSocket mask stays zero, which saves a pass over the bytes. They are encrypted already.
    generateMask: () => {},
  })
  return socket.once('open', () => stopWaiting()).once('close', () => stopWaiting())
}
