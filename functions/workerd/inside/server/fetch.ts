/** Lets `fetch`, and with it `http.request`, reach the program's own servers and files. */
import fs from 'node:fs'
import { Duplex } from 'node:stream'
import zlib from 'node:zlib'
import type { Runtime } from '../../server-program.ts'
import type { Handler, Listeners } from './listeners.ts'

const OWN_PORT = /^http:\/\/(?:localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1?\])(?::(\d+))?(?:[/?#]|$)/
const REDIRECTS = [301, 302, 303, 307, 308]
const REDIRECTS_MAX = 20
const OF_THE_BODY = ['type', 'length', 'encoding', 'language', 'location']
const DECODERS = new Map<string | null, () => Duplex>([
  ['gzip', zlib.createGunzip],
  ['deflate', zlib.createInflate],
  ['br', zlib.createBrotliDecompress],
])

let outside: typeof fetch

export function completeFetch(runtime: Runtime, listeners: Listeners): void {
  outside ??= fetch.bind(globalThis)

  async function send(input: RequestInfo | URL, init?: RequestInit, hops = 0): Promise<Response> {
    const url = input instanceof Request ? input.url : `${input}`
    if (runtime !== 'Node' && url.startsWith('file:'))
      return new Response(fs.readFileSync(new URL(url)))
    const own = OWN_PORT.exec(url)
    const handler = own && listeners.on(Number(own[1] ?? 80))
    if (!handler) return outside(input, init)
    const request = new Request(input, init)
    // The operator may have allowed a real service on the same port, so that is tried first. The
    // program's own server gets the request only if the address is not allowed.
    return outside(request.clone()).catch(async (error) => {
      if (!/not allowed/.test(error.message)) throw error
      const response = await unlessAborted(request.signal, askItself(handler, request, hops))
      // `http.request` asks for the bytes as they were sent.
      return Object(init).encodeResponseBody === 'manual' ? response : decoded(response)
    })
  }

  async function askItself(handler: Handler, request: Request, hops: number): Promise<Response> {
    const { host, origin } = new URL(request.url)
    const asked = request.clone()
    asked.headers.set('host', host)
    const response = await handler(asked)
    const location = REDIRECTS.includes(response.status) && response.headers.get('location')
    if (!location || request.redirect === 'manual') return response
    if (request.redirect === 'error' || hops === REDIRECTS_MAX)
      throw new TypeError(
        `fetch failed: no further redirect is allowed, but got one to ${location}`,
      )
    const next = new URL(location, request.url)
    const { method, body, signal } = request
    const headers = new Headers(next.origin === origin ? request.headers : [])
    const becomesGet =
      response.status === 303 ? method !== 'HEAD' : response.status < 303 && method === 'POST'
    if (!becomesGet) return send(next, { signal, headers, method, body }, hops + 1)
    for (const name of OF_THE_BODY) headers.delete(`content-${name}`)
    return send(next, { signal, headers }, hops + 1)
  }

  // None of the three runtimes has a cache, and workerd refuses these modes.
  globalThis.fetch = (input, init) => {
    if (!/^(default|force-cache|reload)$/.test(`${init?.cache}`)) return send(input, init)
    const { cache: _, ...rest } = init as RequestInit
    return send(input, rest)
  }
}

function unlessAborted(signal: AbortSignal, answer: Promise<Response>): Promise<Response> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason)
    signal.addEventListener('abort', abort)
    answer.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort))
  })
}

/**
 * Decompresses an answer of the program's own server. An answer that has a URL comes from workerd's
 * `fetch`, which has decompressed it already.
 */
function decoded(response: Response): Response {
  const { body, status, statusText, url } = response
  const decoder = DECODERS.get(response.headers.get('content-encoding'))
  if (!decoder || !body || url !== '') return response
  // The program may pass this answer on, so its headers must describe the new bytes.
  const headers = new Headers(response.headers)
  for (const name of ['content-encoding', 'content-length']) headers.delete(name)
  const pair = Duplex.toWeb(decoder()) as unknown as ReadableWritablePair
  return new Response(body.pipeThrough(pair), { status, statusText, headers })
}
