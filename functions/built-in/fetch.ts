/**
 * `fetch` as in workerd (Cloudflare's runtime), built on the native one. A function can proxy an
 * incoming request and its response unchanged.
 */
import { WebSocket } from 'ws'
import { Body, lengthOf, ofBytes, streamLengths } from './body.ts'
import { decompressed, isKnownEncoding } from './encoding.ts'
import { FRAMING, fromWire, wirePairs } from './headers.ts'
import { WorkerRequest, type WorkerRequestInit } from './request.ts'
import { WorkerResponse } from './response.ts'
import { couple, MESSAGE_BYTES_MAX, WebSocketPair } from './web-socket.ts'

let nativeFetch: (url: string, init: RequestInit) => Promise<Response> = globalThis.fetch

/** Lets a guard replace the native `fetch`, which on Deno and Bun bypasses `node:net`. */
export function fetchWith(replacement: typeof nativeFetch): void {
  nativeFetch = replacement
}

/**
 * The Accept-Encoding that asks for no compression. With a plain `identity`, Deno does not
 * decompress a response that the server compresses anyway.
 */
const IDENTITY = 'Deno' in globalThis ? 'identity;q=1' : 'identity'

/**
 * Keeps each native response alive as long as its body. The runtime cancels a body once its
 * response is garbage-collected.
 */
const owners = new WeakMap<ReadableStream, Response>()

export async function workerFetch(
  input: WorkerRequest | URL | string,
  init?: WorkerRequestInit,
): Promise<WorkerResponse> {
  const request = new WorkerRequest(input, init)
  const { url, method, redirect, signal } = request
  const headers = [...wirePairs(request.headers)].filter(([name]) => isPassedOn(name))
  if (request.headers.get('upgrade')?.toLowerCase() === 'websocket')
    return upgrade(request, headers)
  headers.push(['accept-encoding', acceptedEncodings(request.headers)])
  const content = Body.take(request)
  const isStream = content instanceof ReadableStream
  const length = isStream ? lengthOf(content) : undefined
  if (length) headers.push(['content-length', `${length}`])
  const body = length === 0 ? null : isStream ? withoutCopy(ofBytes(content)) : content
  const options = { ...init, method, headers, redirect, signal, body, duplex: 'half' }
  return received(await nativeFetch(url, options as RequestInit))
}

/**
 * Disables `tee` on the stream. Node's `fetch` tees it and never reads one half, which would hold
 * the whole upload in memory.
 */
function withoutCopy(stream: ReadableStream): ReadableStream {
  return Object.assign(stream, { tee: () => [stream, stream] })
}

function isPassedOn(name: string): boolean {
  return !FRAMING.has(name) && !['host', 'expect', 'accept-encoding'].includes(name)
}

/**
 * Returns the Accept-Encoding to send. By default the runtime would ask for gzip, which the
 * function's caller may not support if the response is proxied to it. zstd is removed, because only
 * some runtimes decompress it.
 */
function acceptedEncodings(headers: Headers): string {
  const asked = headers.get('accept-encoding')?.split(',') ?? []
  return asked.filter((one) => !/zstd/i.test(one)).join() || IDENTITY
}

function received(response: Response): WorkerResponse {
  const { status, statusText, url, redirected, body } = response
  const headers = fromWire([...response.headers].flat())
  if (body !== null) {
    owners.set(body, response)
    const length = headers.get('content-length')
    if (isKnownEncoding(headers.get('content-encoding') ?? '')) decompressed.add(body)
    else if (length !== null && !headers.has('content-encoding')) streamLengths.set(body, +length)
  }
  const made = new WorkerResponse([204, 205, 304].includes(status) ? null : body, { headers })
  // Set the status afterwards, because a server may send one that the constructor refuses, such
  // as 999.
  return Object.assign(made, { status, statusText, url, redirected })
}

/** Resolves with a response that has the `webSocket`, or with the server's refusal. */
function upgrade(request: WorkerRequest, pairs: [string, string][]): Promise<WorkerResponse> {
  const headers = Object.fromEntries(pairs.filter(([name]) => !name.startsWith('sec-websocket-')))
  const protocols = request.headers.get('sec-websocket-protocol')?.split(/ *, */)
  const options = { headers, signal: request.signal, maxPayload: MESSAGE_BYTES_MAX }
  const socket = new WebSocket(request.url.replace(/^http/, 'ws'), protocols, options)
  return new Promise((resolve, reject) => {
    let answer: Headers
    socket.on('error', reject)
    socket.once('upgrade', ({ rawHeaders }) => {
      answer = fromWire(rawHeaders)
    })
    socket.once('open', () => {
      const { 0: webSocket, 1: far } = new WebSocketPair()
      couple(far, socket)
      resolve(new WorkerResponse(null, { status: 101, headers: answer, webSocket }))
    })
    socket.once('unexpected-response', (_, refusal) => {
      const status = refusal.statusCode as number
      const made = new WorkerResponse(refusal, { headers: fromWire(refusal.rawHeaders) })
      resolve(Object.assign(made, { status, statusText: refusal.statusMessage }))
    })
  })
}
