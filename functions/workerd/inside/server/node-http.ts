/** Leads requests to the servers of `node:http`, and fills the gaps of workerd's version of it. */
import { httpServerHandler } from 'cloudflare:node'
import http, { type IncomingMessage, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Listeners } from './listeners.ts'
import { socketFieldsOf, upgrade } from './node-upgrade.ts'
import { asksForSocket } from './sockets.ts'

declare const FixedLengthStream: new (bytes: number) => TransformStream

const NativeServer = http.Server
const { listen, emit, close } = NativeServer.prototype
const servers = new Set<Server>()

// Node lets a program call `http.Server(app)` without `new`.
http.Server = new Proxy(NativeServer, { apply: (_, _this, args) => new NativeServer(...args) })
// workerd refuses the options that concern connections, which belong to the host here.
http.createServer = ((...args: unknown[]) => {
  const { IncomingMessage, ServerResponse } = Object(args[0])
  const handler = args.find((one) => typeof one === 'function') as http.RequestListener
  return new NativeServer({ IncomingMessage, ServerResponse }, handler)
}) as typeof http.createServer

NativeServer.prototype.emit = function (this: Server, event: string, ...args: unknown[]): boolean {
  // workerd passes the server and the request in place of a socket.
  const given = event === 'connection' && args[0] === this ? [complete(args[1] as Incoming)] : args
  if (event === 'request') link(args[0] as IncomingMessage, args[1] as http.ServerResponse)
  return Reflect.apply(emit, this, [event, ...given])
}

export function catchListen(listeners: Listeners): void {
  // The servers of an earlier run still hold their ports.
  for (const server of servers) close.call(server.removeAllListeners())
  servers.clear()
  NativeServer.prototype.listen = function (this: Server, ...args: unknown[]): Server {
    Reflect.apply(listen, this, args)
    servers.add(this)
    const { port } = this.address() as AddressInfo
    const handler = httpServerHandler(port)
    const remove = listeners.add(port, async (request) =>
      asksForSocket(request) && this.listenerCount('upgrade') > 0
        ? upgrade(this, request)
        : withLength(await handler.fetch(request, request)),
    )
    return this.once('close', remove)
  }
}

/** The request travels as the `env` of the handler. */
type Incoming = IncomingMessage & { readonly cloudflare: { readonly env: Request } }

/** Returns the request's socket. */
function complete(incoming: Incoming): unknown {
  const { socket, cloudflare } = incoming
  // workerd cuts some headers at their first comma, such as User-Agent and If-Modified-Since.
  const headers = [...(cloudflare.env.headers as unknown as Iterable<[string, string]>)]
  incoming.rawHeaders = headers.flat()
  incoming.headers = Object.fromEntries(headers)
  // Its own `remoteAddress` vanishes when the body has been read.
  for (const [name, value] of Object.entries(socketFieldsOf(cloudflare.env)))
    Object.defineProperty(socket, name, { value, writable: true })
  return socket
}

function link(incoming: IncomingMessage, outgoing: http.ServerResponse): void {
  for (const one of [incoming, outgoing]) Object.assign(one, { setTimeout: () => one })
  // Event streams wait for the request's `close` to learn that their caller has left.
  outgoing.once('close', () => {
    if (!outgoing.writableEnded) incoming.destroy()
    incoming.socket.emit('close')
  })
}

/** workerd drops the Content-Length of an ordinary stream. */
function withLength(response: Response): Response {
  const length = response.headers.get('content-length')
  if (length === null || response.body === null) return response
  return new Response(response.body.pipeThrough(new FixedLengthStream(Number(length))), response)
}
