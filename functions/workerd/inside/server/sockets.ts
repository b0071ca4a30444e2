/**
 * Accepts a WebSocket in workerd's way, when a deployed Node, Deno or Bun server upgrades a
 * request.
 */

declare const WebSocketPair: new () => Record<0 | 1, WebSocket & { accept(): void }>

export interface Accepted {
  readonly socket: WebSocket
  readonly response: Response
}

export function asksForSocket({ headers }: Request): boolean {
  return headers.get('upgrade')?.toLowerCase() === 'websocket'
}

export function acceptSocket(headers: HeadersInit): Accepted {
  const { 0: webSocket, 1: socket } = new WebSocketPair()
  socket.binaryType = 'arraybuffer'
  socket.accept()
  // workerd throws for a closed socket, which would end a broadcast at the first one.
  const send = socket.send.bind(socket)
  socket.send = (message) => {
    if (socket.readyState === WebSocket.OPEN) send(message)
  }
  const init = { status: 101, headers, webSocket }
  return { socket, response: new Response(null, init) }
}
