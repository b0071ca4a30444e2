/** Leads requests to the servers of `node:http`, and fills the gaps of workerd's version of it. */
import { httpServerHandler } from 'cloudflare:node'
import http, { type IncomingMessage, type Server } from 'node:http'
import https from 'node:https'
import type { AddressInfo } from 'node:net'
import type { Listeners } from '../listeners.ts'
import { define } from '../patch.ts'
import { asksForSocket } from '../sockets.ts'
import { socketFieldsOf, upgrade } from './upgrade.ts'

declare const FixedLengthStream: new (bytes: number) => TransformStream

const NativeServer = http.Server
const { listen, emit, close } = NativeServer.prototype
const servers = new Set<Server>()

for (const owner of [http, https]) {
  const Native: typeof NativeServer = owner.Server as never
  const createServer = (...args: unknown[]): Server => Reflect.construct(Native, accepted(args))
  const Server = new Proxy(Native, {
    // Node lets a program call `http.Server(app)` without `new`.
    apply: (_, _this, args) => createServer(...args),
    construct: (_, args, target) => Reflect.construct(Native, accepted(args), target),
  })
  define(owner, { createServer, Server })
}
define(NativeServer.prototype, { maxConnections: undefined })

/** workerd refuses the options that concern connections, which belong to the host here. */
function accepted(args: readonly unknown[]): unknown[] {
  const { IncomingMessage, ServerResponse } = Object(args[0])
  return [{ IncomingMessage, ServerResponse }, args.find((one) => typeof one === 'function')]
}

const { writeHead } = http.ServerResponse.prototype
define(http.ServerResponse.prototype, {
  writeHead(this: http.ServerResponse, status: number, ...rest: unknown[]): unknown {
    if (status === 205) define(this, { _hasBody: false })
    // workerd skips a header whose value is 0 or empty.
    const headers = rest.find((one) => typeof one === 'object' && !Array.isArray(one))
    for (const [name, value] of Object.entries(headers ?? {})) {
      if (value === 0 || value === '') this.setHeader(name, value)
    }
    return Reflect.apply(writeHead, this, [status, ...rest])
  },
  // Like any proxy, the host may drop interim answers.
  writeEarlyHints: skipInterim,
  writeContinue: skipInterim,
  writeProcessing: skipInterim,
})

function skipInterim(...args: unknown[]): void {
  const done = args.at(-1)
  if (typeof done === 'function') process.nextTick(done)
}

NativeServer.prototype.emit = function (this: Server, event: string, ...args: unknown[]): boolean {
  // workerd passes the server and the request in place of a socket.
  const given =
    event === 'connection' && args[0] === this ? [complete(this, args[1] as Incoming)] : args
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
function complete(server: Server, incoming: Incoming): unknown {
  const { socket, cloudflare } = incoming
  // workerd cuts some headers at their first comma, such as User-Agent and If-Modified-Since.
  const headers = [...(cloudflare.env.headers as unknown as Iterable<[string, string]>)]
  incoming.rawHeaders = headers.flat()
  incoming.headers = Object.fromEntries(headers)
  // The `remoteAddress` of workerd's socket vanishes when the body has been read, so it is
  // replaced.
  define(socket, socketFieldsOf(cloudflare.env))
  for (const name of ['cork', 'uncork', 'pause', 'resume']) Reflect.set(socket, name, () => socket)
  const address = (): unknown => server.address()
  return define(socket, {
    server,
    address,
    localAddress: '127.0.0.1',
    writable: true,
    destroyed: false,
  })
}

function link(incoming: IncomingMessage, outgoing: http.ServerResponse): void {
  for (const one of [incoming, outgoing]) Object.assign(one, { setTimeout: () => one })
  const { socket } = incoming
  const end = (): unknown => outgoing.writableEnded || outgoing.destroy()
  define(socket, { end, destroySoon: end })
  define(outgoing, { socket, connection: socket })
  // Event streams wait for the request's `close` to learn that their caller has left.
  outgoing.once('close', () => {
    if (!outgoing.writableEnded) incoming.destroy()
    Object.assign(socket, { writable: false, destroyed: true }).emit('close')
  })
}

/** workerd drops the Content-Length of an ordinary stream. */
function withLength(response: Response): Response {
  const length = response.headers.get('content-length')
  if (length === null || response.body === null) return response
  return new Response(response.body.pipeThrough(new FixedLengthStream(Number(length))), response)
}
