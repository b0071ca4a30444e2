/** Fills the gaps of `http.request`, which workerd builds on `fetch`. */
import http, { type ClientRequest, IncomingMessage } from 'node:http'
import https from 'node:https'
import net, { type Socket } from 'node:net'
import tls from 'node:tls'
import { type Call, define, wrap } from '../patch.ts'
import { streamBody } from './client-body.ts'
import { ClientSocket, reset } from './client-socket.ts'

const HEAD_BYTES_MAX = 64 * 1024
/** The comma in a cookie's date is not followed by a name and `=`. */
const BETWEEN_COOKIES = /, (?=[^\s;,=]+=)/

export function completeClient(): void {
  for (const owner of [http, https]) {
    for (const name of ['request', 'get']) wrap(owner, name, request)
  }
}

function request(call: Call, args: unknown[]): unknown {
  const options = Object(args.find((one) => typeof one === 'object' && !(one instanceof URL)))
  const isUpgrade = Object.keys(options.headers ?? {}).some((name) => /^upgrade$/i.test(name))
  const accepted = {
    ...options,
    maxHeaderSize: undefined,
    ...(isUpgrade && { createConnection: undefined }),
  }
  let announce = (): unknown => null
  // `get` queues the sending, and a listener must be able to set headers before that.
  queueMicrotask(() => announce())
  const made = call(...args.map((one) => (one === options ? accepted : one))) as ClientRequest
  if (!isUpgrade) {
    streamBody(made)
    const socket = new ClientSocket(made)
    announce = () => made.destroyed || made.emit('socket', socket)
    return made.prependListener('response', completeHeaders)
  }
  // workerd's own listener would call `fetch`, which cannot hand over its connection.
  return made.removeAllListeners('finish').once('finish', () => upgrade(made, options))
}

function completeHeaders(incoming: IncomingMessage): void {
  const { headers } = incoming
  const cookies = headers['set-cookie']
  if (cookies !== undefined) headers['set-cookie'] = `${cookies}`.split(BETWEEN_COOKIES)
  incoming.rawHeaders = Object.entries(headers).flatMap(([name, value = '']) =>
    [value].flat().flatMap((one) => [name, one]),
  )
}

/** Sends the request over a connection of its own, as the client of `ws` needs. */
function upgrade(made: ClientRequest, { timeout }: http.RequestOptions): void {
  if (made.destroyed) return
  const address = { host: made.host, port: Number(Reflect.get(made, 'port')) }
  const socket: Socket = made.protocol === 'https:' ? tls.connect(address) : net.connect(address)
  const lines = Object.entries(made.getHeaders()).map(([name, value]) => `${name}: ${value}\r\n`)
  socket.write(`${made.method} ${made.path} HTTP/1.1\r\n${lines.join('')}\r\n`, 'latin1')
  const fail = (error: Error): unknown => made.destroy(error)
  const hangUp = () => fail(reset('socket hang up'))
  const drop = (): unknown => socket.destroy()
  let bytes = Buffer.alloc(0)
  const take = (piece: Buffer): void => {
    bytes = Buffer.concat([bytes, piece])
    const end = bytes.indexOf('\r\n\r\n')
    if (end === -1) return void (bytes.length > HEAD_BYTES_MAX && hangUp())
    socket.off('data', take).off('error', fail).off('end', hangUp).setTimeout(0)
    made.off('close', drop)
    const incoming = define(incomingOf(bytes.toString('latin1', 0, end), socket), { req: made })
    const rest = bytes.subarray(end + 4)
    // The socket must keep its bytes until the program listens for them.
    Reflect.set(socket, 'readableFlowing', null)
    if (incoming.statusCode === 101 && made.emit('upgrade', incoming, socket, rest)) return
    drop()
    // Of a refusal's body, only what came with the head is passed on.
    incoming.push(rest)
    incoming.push(null)
    made.emit('response', incoming)
  }
  socket.on('data', take).on('error', fail).on('end', hangUp)
  if (timeout) socket.setTimeout(timeout, () => made.emit('timeout'))
  made.once('close', drop)
}

function incomingOf(head: string, socket: Socket): IncomingMessage {
  const [, status, statusMessage] = /^\S+ (\d+) ?(.*)/.exec(head) ?? []
  const headers: Record<string, string> = Object.create(null)
  for (const [, given = '', value = ''] of head.matchAll(/\n([^:\n]+): *(.*)/g)) {
    const name = given.toLowerCase()
    headers[name] = name in headers ? `${headers[name]}, ${value}` : value
  }
  const fields = { statusCode: Number(status), statusMessage, headers, socket }
  const incoming = define(new IncomingMessage(socket), fields)
  completeHeaders(incoming)
  return incoming
}
