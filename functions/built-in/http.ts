/**
 * Serves a `fetch` handler over node:http. The adapter @hono/node-server reads and writes the
 * messages; this file adds what Cloudflare's runtime does differently.
 */

import { type IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { getRequestListener } from '@hono/node-server'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import { WebSocketServer } from 'ws'
import type { BodyFilter } from '../../hosting/http/asset-compression.ts'
import { deliveryOf } from '../../hosting/http/asset-delivery.ts'
import { hashOfAsset } from '../bindings/assets.ts'
import type { Handlers } from '../host-link.ts'
import { AdapterResponse } from './adapter.ts'
import { Body, bodyBytes, type Content, lengthOf, ofBytes, streamOf } from './body.ts'
import { encoded, isKnownEncoding } from './encoding.ts'
import { FRAMING, isAscii, toWire, wirePairs } from './headers.ts'
import { logError } from './log-error.ts'
import { Arrival, WorkerRequest } from './request.ts'
import { WorkerResponse } from './response.ts'
import { abandon, couple, MESSAGE_BYTES_MAX, type PairedSocket } from './web-socket.ts'

export type FetchHandler = (request: Request) => unknown

/**
 * The time limit for the handler to return a response. It restarts whenever more bytes of the
 * request arrive.
 */
const ANSWER_SECONDS_MAX = 30

/** The WebSocket upgrade requests, each with the bytes that were already read after its headers. */
const upgrades = new WeakMap<IncomingMessage, Buffer>()

export function httpHandlers(handler: FetchHandler): Pick<Handlers, 'request' | 'upgrade'> {
  const listener = getRequestListener(
    (adapted, { incoming, outgoing }) =>
      answer(handler, adapted, incoming as IncomingMessage, outgoing as ServerResponse),
    // The adapter's own cleanup would close the connection of an upload that takes longer than 500
    // ms.
    { hostname: 'localhost', autoCleanupIncoming: false, overrideGlobalObjects: false },
  )
  const request = (incoming: IncomingMessage, outgoing: ServerResponse): unknown => {
    // Normalize backslashes and encoded dots in the path first. The adapter refuses them, although
    // the URL parser would resolve them.
    if (/^\/[^?]*(\\|%2e)/i.test(incoming.url ?? '')) {
      const { pathname, search } = new URL(`http://host${incoming.url}`)
      incoming.url = pathname + search
    }
    return listener(incoming, outgoing)
  }
  const upgrade = (incoming: IncomingMessage, socket: Duplex, head: Buffer): unknown => {
    const outgoing = new ServerResponse(incoming)
    outgoing.shouldKeepAlive = false
    outgoing.assignSocket(socket.on('error', () => socket.destroy()) as Socket)
    outgoing.once('finish', () => socket.end(() => socket.destroy()))
    upgrades.set(incoming, head)
    return request(incoming, outgoing)
  }
  return { request, upgrade }
}

function answer(
  handler: FetchHandler,
  adapted: Request,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): Response | Promise<Response> {
  const request = new WorkerRequest(new Arrival(adapted, incoming, outgoing))
  const send = (response: unknown): Response => sendable(response, incoming, outgoing)
  try {
    const result = handler(request as unknown as Request)
    if (result instanceof WorkerResponse) return send(result)
    return inTime(Promise.resolve(result), incoming).then(send).catch(failed)
  } catch (error) {
    return failed(error)
  }
}

function failed(error: unknown): Response {
  logError(error)
  return new AdapterResponse('the function failed\n', { status: 500 })
}

/**
 * Answers with 502 if the handler takes too long. It counts timer ticks, so that a suspended
 * machine does not use up the time.
 */
function inTime(result: Promise<unknown>, { socket }: IncomingMessage): Promise<unknown> {
  return new Promise((resolve, reject) => {
    let seconds = 0
    let bytesRead = 0
    const timer = setInterval(() => {
      if (bytesRead !== socket.bytesRead) [seconds, bytesRead] = [0, socket.bytesRead]
      if (++seconds < ANSWER_SECONDS_MAX) return
      clearInterval(timer)
      console.error(`fetch gave no response within ${ANSWER_SECONDS_MAX} s`)
      resolve(new WorkerResponse('the function did not answer\n', { status: 502 }))
    }, 1000)
    result.then(resolve, reject).then(() => clearInterval(timer))
  })
}

function sendable(
  response: unknown,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): Response {
  if (!(response instanceof WorkerResponse) || response.status === 0) {
    throw new TypeError("the function's fetch handler returned no Response")
  }
  const headers: Record<string, string | string[]> = Object.create(null)
  let isPlainHead = isAscii(response.statusText)
  for (const [name, value] of wirePairs(response.headers)) {
    if (FRAMING.has(name)) continue
    headers[name] = name === 'set-cookie' ? [...(headers[name] ?? []), value] : value
    isPlainHead &&= isAscii(value)
  }
  if (response.webSocket !== null) return switchProtocols(response.webSocket, headers, outgoing)
  let { status, statusText } = response
  let content = Body.take(response)
  const encoding = headers['content-encoding'] as string | undefined
  if (encoding && isKnownEncoding(encoding) && !WorkerResponse.encodesItself(response)) {
    content = content === null ? null : encoded(streamOf(content), encoding)
  }
  const length = announcedLength(response, content, incoming)
  // Set the length last: node:http decodes a Content-Disposition that follows it a second time.
  if (length !== undefined) headers['content-length'] = `${length}`
  if (content instanceof ReadableStream && incoming.method === 'HEAD') {
    content.cancel().catch(() => {})
    content = null
  } else if (content instanceof ReadableStream) content = ofBytes(content)
  const header = (name: string) => headers[name] as string | undefined
  const delivery = deliveryOf(outgoing, status, header, () => hashOfAsset(response))
  if (delivery !== null) {
    ;[status, statusText] = [delivery.status, '']
    for (const [name, value] of Object.entries(delivery.headers)) {
      if (value === null) delete headers[name]
      else headers[name] = value
    }
    if (delivery.filter !== null)
      content = status === 304 ? null : filtered(content, delivery.filter)
  }
  if (!isPlainHead) {
    // Send the body as bytes: with a string body, node:http would encode the non-ASCII head as
    // UTF-8 a second time.
    if (typeof content === 'string') content = bodyBytes(content)
    if (!('Bun' in globalThis)) outgoing.flushHeaders = () => outgoing.write('', 'latin1')
  }
  // The adapter would call an untyped body plain text. An empty list sends no header.
  headers['content-type'] ??= []
  outgoing.statusMessage = toWire(statusText)
  return new AdapterResponse(content as BodyInit, { status, headers: headers as never })
}

function filtered(content: Content, filter: BodyFilter): ReadableStream<Uint8Array> {
  const transform = new TransformStream<Uint8Array, Uint8Array>({
    transform(piece, output) {
      const part = filter.take(piece)
      if (part !== undefined) output.enqueue(part)
    },
    async flush(output) {
      const rest = await filter.end()
      if (rest !== undefined) output.enqueue(rest)
    },
  })
  return streamOf(content ?? '').pipeThrough(transform)
}

/**
 * Returns the Content-Length to send. The response's own header is used only for HEAD, because it
 * is often copied from a response with another body.
 */
function announcedLength(
  { status, headers }: WorkerResponse,
  content: Content,
  { method }: IncomingMessage,
): number | string | undefined {
  if (status === 204 || status === 304) return undefined
  if (method !== 'HEAD') return content === null ? 0 : lengthOf(content)
  return (
    (content === null ? undefined : lengthOf(content)) ?? headers.get('content-length') ?? undefined
  )
}

function switchProtocols(
  end: PairedSocket,
  headers: Readonly<Record<string, string | string[]>>,
  outgoing: ServerResponse,
): Response {
  const { req: incoming } = outgoing
  const { socket } = incoming
  const head = upgrades.get(incoming)
  if (head === undefined || socket.destroyed) abandon(end)
  if (head === undefined) {
    throw new TypeError('a response has a webSocket, but its request has no "Upgrade: websocket"')
  }
  outgoing.detachSocket(socket)
  const server = new WebSocketServer({
    noServer: true,
    maxPayload: MESSAGE_BYTES_MAX,
    handleProtocols: () => (headers['sec-websocket-protocol'] as string | undefined) ?? false,
  })
  server.on('headers', (lines) => {
    for (const [name, values] of Object.entries(headers)) {
      if (name.startsWith('sec-websocket-')) continue
      // Decode the value first, because ws encodes header lines as UTF-8.
      for (const value of [values].flat()) lines.push(`${name}: ${Buffer.from(value, 'latin1')}`)
    }
  })
  const refused = (): void => abandon(end)
  socket.once('close', refused)
  server.handleUpgrade(incoming, socket, head, (connection) => {
    socket.off('close', refused)
    couple(end, connection)
  })
  return RESPONSE_ALREADY_SENT
}
