/**
 * Refuses a client's WebSocket so that the client learns why. A browser hides the HTTP status of a
 * failed upgrade from the page, but shows the code of a close. So a page without a valid token, or
 * at a full node, gets a WebSocket that is closed at once. Nothing reads the messages of that
 * WebSocket.
 */
import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { WebSocketServer } from 'ws'
import { SUBPROTOCOL } from '../../../protocol/protocol.ts'
import { type ProblemOptions, problemOf } from '../http/wire/problem.ts'
import type { Refusal } from '../requests/refusal.ts'

const CLOSE_TRY_LATER = 1013
const CLOSE_UNAUTHORISED = 4401
const REASON = 'this page needs a valid token: `raft-p2p token` prints one'
/**
 * The browser has this long to answer the close. An immediate TCP reset could discard the close
 * code.
 */
const CLOSE_MS = 1_000

const refusing = new WebSocketServer({
  noServer: true,
  clientTracking: false,
  // The page sends its first request before it sees the close, so the size limit must let that
  // request through.
  maxPayload: 125,
  handleProtocols: (offered) => (offered.has(SUBPROTOCOL) ? SUBPROTOCOL : false),
})

export function refuseUpgrade(request: IncomingMessage, socket: Duplex, refusal: Refusal): void {
  const isPage = request.headers.origin !== undefined
  // Node's own WebSocket hides the status as a browser's does. It sends no Origin, so it is
  // recognised by `sec-fetch-mode`.
  const hidesStatus = isPage || request.headers['sec-fetch-mode'] === 'websocket'
  const { code, message } = refusal.body
  if (isPage && code === 'unauthorised') closeAtOnce(request, socket, CLOSE_UNAUTHORISED, REASON)
  else if (hidesStatus && code === 'overloaded')
    closeAtOnce(request, socket, CLOSE_TRY_LATER, message)
  else answerProblem(socket, refusal)
}

function closeAtOnce(request: IncomingMessage, socket: Duplex, code: number, reason: string): void {
  refusing.handleUpgrade(request, socket, Buffer.alloc(0), (webSocket) => {
    const timer = setTimeout(() => socket.destroy(), CLOSE_MS)
    webSocket.on('close', () => clearTimeout(timer))
    webSocket.on('error', () => socket.destroy())
    webSocket.close(code, reason)
  })
}

/** Writes an error response to a raw socket that the HTTP server has let go of, and closes it. */
export function answerProblem(socket: Duplex, refusal: Refusal, options?: ProblemOptions): void {
  const { status, headers, text } = problemOf(refusal, options)
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}`)
  socket.end(
    [
      `HTTP/1.1 ${status} ${refusal.body.code}`,
      ...lines,
      `content-length: ${Buffer.byteLength(text)}`,
      'connection: close',
      '',
      text,
    ].join('\r\n'),
    () => socket.destroy(),
  )
}
